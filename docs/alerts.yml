# Alert rules for Varve itself, in Prometheus's notation. The node stores its own
# metrics as job varve, so that whatever evaluates rules against it can watch it.
# VarveDown, VarveDiskFull and VarveSelfScrapeFails belong where somebody else scrapes
# the node, which cannot store its own metrics in these cases. After a change, run
# go test ./docs -rewrite, which generates the table in reference/FINDINGS.md.
#
# A restart or a change of leader fails some requests. So a rule on such failures has a
# range well below its "for": one burst then pages nobody.
#
# Prometheus and Alertmanager have some metrics of the same names. A rule on these joins
# varve_build_info, so that a scraped or imported Prometheus does not page as Varve.
#
# Another cluster may forward its metrics here, with the same job and instance. So each "by"
# and "on" names the label cluster. Arithmetic joins on all labels, or it would fail for a
# second server that differs in some other label.
#
# A member that is killed, stopped or drained writes no stale markers, so its last samples stay visible
# for five minutes. A rule on what a member says of others, or says as a leader, therefore drops samples
# that are older than 45 s, with "unless (timestamp(...". It does so only while a node of that cluster
# has reported twice in those 45 s. A long scrape interval or late forwarding thus loses no alert.
#
# Each runbook_url opens the manual that Varve serves. If a Prometheus evaluates these
# rules, put the address of a Varve in place of the template at the start of each URL.
groups:
  - name: varve
    rules:
      - alert: VarveDown
        expr: absent(varve_build_info) or (up == 0 and on (cluster, job, instance) last_over_time(varve_build_info[1w]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No node reports, or a scraped node does not respond
          action: Start the node. The last lines of its log say why it stopped.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-server-does-not-start'
      # It has no "for", and looks back, because the node is down most of the time.
      - alert: VarveCrashLoop
        expr: max by (cluster, instance) (max_over_time(varve_server_recent_crashes[10m])) >= 3
        labels: {severity: critical}
        annotations:
          summary: A node has crashed at least three times in 15 minutes
          action: Read its log before each start, and ask its supervisor why it ended.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-server-keeps-crashing'
      # Varve sends this alert without a rule. Its own metrics have no series up, so the rule does not page again.
      - alert: VarveDiskFull
        expr: (varve_kv_free_bytes >= 0) < varve_kv_reserve_bytes and up
        labels: {severity: critical}
        annotations:
          summary: The disk reserve is reached, and writes get 503 unless most replicas have space
          action: Make space as `varve status` advises; senders keep their samples, and writing goes on by itself.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full'
      # One import bends the trend for hours. So the space must also be falling now, or have fallen at half
      # that pace in each of the last two periods of compaction.
      - alert: VarveDiskFillsSoon
        expr: |-
          predict_linear(varve_kv_free_bytes[6h], 86400) < varve_kv_reserve_bytes and varve_kv_free_bytes >= 0
          and (
            varve_kv_free_bytes + 96 * (min_over_time(varve_kv_free_bytes[15m]) - min_over_time(varve_kv_free_bytes[15m] offset 15m)) < varve_kv_reserve_bytes
            or varve_kv_free_bytes + 24 * delta(varve_kv_free_bytes[2h]) < varve_kv_reserve_bytes
            and varve_kv_free_bytes + 24 * delta(varve_kv_free_bytes[2h] offset 2h) < varve_kv_reserve_bytes
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At this rate the disk reserve is reached within a day
          action: Enlarge the disk, delete other files, or bound the data with `retention.size` or `retention.time`. The Cardinality page shows what grows.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full'
      - alert: VarveDamagedData
        expr: varve_mend_pending > 0 or varve_kv_set_aside_bytes > 0 or increase(varve_space_damaged_rows_total[1h]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A node has damaged data that is not repaired
          action: Run `varve scrub --wait`, and check the disk. The status page says what is damaged, and why it is not repaired.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=data-is-damaged'
      - alert: VarveDamageRepaired
        expr: increase(varve_mend_repairs_total[6h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A node has repaired damaged data from another replica
          action: Check the node's disk (`dmesg`, SMART). If it is faulty, replace the node.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=data-is-damaged'
      - alert: VarveCheckpointsFail
        expr: increase(varve_space_checkpoint_failures_total[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Checkpoints of Redis keys fail, and writes are refused once their log is full
          action: The server's log says why.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=compaction-or-other-background-work-fails'
      - alert: VarveStoreNotRestored
        expr: varve_backup_unrestored_stores > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The store started empty, and the repository has backups of another store, as after a lost disk
          action: "`varve status` prints the commands. Restore a backup, or retire those backups to go on without that data."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/BACKUP-FAILURES&section=backups-of-several-stores'
      - alert: VarveBackupOverdue
        expr: varve_backup_overdue_seconds > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup is due, and no good one has been made since
          action: Run `varve backup` to see the error, or read the Storage page or the log. If a backup takes longer than this alert waits, raise `for`.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/BACKUP-FAILURES&section=a-backup-fails'
      - alert: VarveBackupsUnreadable
        expr: varve_backup_repository_unreadable > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node cannot read the backup repository, so it makes no backups and does not know the last one
          action: The Storage page and the log of that node say why. Check `backup.to` and the keys for S3.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/BACKUP-FAILURES&section=a-backup-fails'
      - alert: VarveBackupsBroken
        expr: varve_backup_broken > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A stored backup cannot be restored, because its files are missing or archived
          action: "`varve backup --list` marks it. Check the lifecycle rules of the bucket."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/BACKUP-FAILURES&section=a-backup-is-broken'
      - alert: VarveBackupsFail
        expr: increase(varve_backup_failures_total[1h]) > 0
        labels: {severity: info}
        annotations:
          summary: A backup has failed, or older ones could not be removed
          action: The Storage page and the log of that node say why. The backup is tried again.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/BACKUP-FAILURES&section=a-backup-fails'
      - alert: VarveArchiveLost
        expr: max by (cluster) (max_over_time(varve_archive_days{state="lost"}[10m])) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Archived days cannot be read, so queries that need them fail
          action: Restore the objects in the bucket, or accept the loss with `varve archive forget`.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/ARCHIVE-FAILURES&section=archived-days-are-lost'
      - alert: VarveArchiveUnreachable
        expr: avg_over_time(varve_archive_unreachable[5m]) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A node cannot read the archive, so its queries of archived days fail
          action: Check the S3 server, `archive.to`, `archive.s3.*` and the keys. For a directory, check its mount.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/ARCHIVE-FAILURES&section=the-archive-is-unreachable'
      - alert: VarveArchiveExpiring
        expr: max by (cluster) (max_over_time(varve_archive_expiring_folders[10m])) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: A lifecycle rule of the bucket removes days that the retention keeps
          action: Give the bucket the rules that `varve archive list` prints.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/ARCHIVE-FAILURES&section=a-lifecycle-rule-is-too-short'
      - alert: VarveArchiveUnlisted
        expr: max by (cluster) (max_over_time(varve_archive_days{state="unlisted"}[10m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The bucket has days that this store does not read
          action: After a restore or a loss, run `varve archive attach`. Give any other store its own prefix.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/ARCHIVE-FAILURES&section=days-are-unlisted'
      - alert: VarveArchiveWaiting
        expr: varve_archive_days{state="waiting"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Days have waited over 24 hours to be archived
          action: Remove the cause that `varve status` names.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/ARCHIVE-FAILURES&section=days-wait'
      - alert: VarveRequestsFail
        expr: sum by (cluster, instance, route) (rate(varve_server_requests_total{code=~"5.."}[2m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Requests fail with 5xx
          action: The responses and the log say why. 503 means overload, a timeout, a full disk, or a node that is starting.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=requests-fail'
      - alert: VarvePanics
        expr: increase(varve_server_panics_total[1h]) > 0 or increase(varve_query_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A handler panicked
          action: This is a bug. Report it with the stack trace from the log. The node keeps running.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-request-panics'
      - alert: VarveWritesRefused
        expr: sum by (cluster, instance, reason) (rate(varve_ingest_refused_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Samples are refused because they are invalid or exceed a limit
          action: Find the sender and the reason at `/api/v1/status/refused`. Fix the sender, or raise the limit.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=samples-are-refused'
      - alert: VarveOverloaded
        expr: rate(varve_ingest_overloaded_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Write requests are refused because too much data is in flight
          action: Check the duration of fsyncs, and the CPU usage. Senders retry refused requests.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=the-disk-is-slow'
      - alert: VarveScrapesLost
        expr: rate(varve_scrape_commits_total{outcome="failure"}[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Scrapes are lost because storage does not accept them
          action: The log says why, mostly a full disk or a limit.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full'
      - alert: VarveScrapeJobFails
        expr: |-
          (varve_scrape_failed_jobs unless (timestamp(varve_scrape_failed_jobs) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A scrape job cannot be built, has an invalid target, or its discovery fails
          action: The missing targets have no series `up`. The Targets page and `varve status` name the job and the reason.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=a-target-is-down-or-missing'
      - alert: VarveFlushesLag
        expr: varve_tsdb_frozen_epochs > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Flushes do not keep up, and writes get 503 once more than 4 epochs wait
          action: The disk or the CPU is too slow for the ingestion rate. Check the duration of fsyncs, the CPU usage, and the log for failed flushes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=the-disk-is-slow'
      - alert: VarveSealsFail
        expr: increase(varve_tsdb_seal_failures_total[3h]) > 0
        labels: {severity: warning}
        annotations:
          summary: The compaction of a partition has failed
          action: The log names the partition and the cause. The partition stays readable, but uses more space. Varve retries after an hour.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=compaction-or-other-background-work-fails'
      - alert: VarveSlowDisk
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(varve_kv_fsync_seconds_bucket[5m]))) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One fsync in a hundred takes more than 200 ms, and every write waits for it
          action: Find what else uses the disk, or use a faster one. `storage.sync=interval:100ms` is faster, but a crash can lose the last interval.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=the-disk-is-slow'
      - alert: VarveStoreFails
        expr: increase(varve_kv_background_errors_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Flushes or compactions fail in Pebble, the embedded store
          action: Look at the disk (`dmesg`, SMART) and the log.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=compaction-or-other-background-work-fails'
      - alert: VarveRetentionFails
        expr: increase(varve_retention_failed_steps_total[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: Expired data is not dropped and the disk fills
          action: The log names the partition and the cause.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=compaction-or-other-background-work-fails'
      - alert: VarveRetentionWillDrop
        expr: |-
          (varve_retention_grace_partitions unless (timestamp(varve_retention_grace_partitions) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        labels: {severity: critical}
        annotations:
          summary: History will be dropped when `retention.grace` ends, because the retention was shortened or the data has outgrown `retention.size`
          action: The Storage page and `varve retention --dry-run` say what will be dropped, and when. To keep it, raise the retention, or delete the series that have grown. If the drop is intended, wait or set `retention.grace` to 0.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=undo-a-shorter-retention'
      - alert: VarveRetentionDropped
        expr: varve_retention_forced_partitions > 0
        labels: {severity: critical}
        annotations:
          summary: The disk was nearly full, so `retention.size` has dropped history without waiting for `retention.grace`
          action: The Storage page and `varve status` name the dropped days. Stop the growth or enlarge the disk, and import those days from a backup. The alert resolves after a day.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=an-unusually-large-drop'
      - alert: VarveClockAhead
        expr: varve_retention_clock_ahead_seconds > 0 unless varve_retention_clock_held_partitions == 0
        labels: {severity: warning}
        annotations:
          summary: The clock jumped ahead, and samples will expire once retention trusts it
          action: Fix the clock within a day; a clock that is right now needs nothing.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-clock-is-wrong-clock-skew'
      - alert: VarveMemory
        expr: (varve_server_anonymous_memory_bytes or process_resident_memory_bytes) / varve_server_memory_limit_bytes > 0.95
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Memory is nearly used up
          action: Lower `query.max-samples` or `query.max-concurrency`, send fewer series, or add memory.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-server-runs-out-of-memory-oom'
      # The first load of a large metric looks like an explosion. So stored series must still grow after five minutes.
      - alert: VarveSeriesExplode
        expr: |-
          max by (cluster, tenant, metric, label, culprit_job, rule) (
            max_over_time(varve_tenant_culprit_refused[2m]) > 0
            or max_over_time(varve_tenant_culprit_refused[2m]) and on (cluster, tenant, metric, label, culprit_job) (
              max_over_time(varve_tenant_culprit_series_per_second[2m]) > 0.1 * max_over_time(varve_tenant_culprit_series_per_second[15m])
              and on (cluster, tenant, metric, label, culprit_job) varve_tenant_culprit_refused offset 5m
            )
          )
        labels: {severity: warning}
        annotations:
          summary: A metric or a label brings many new series
          description: >-
            Series grow fast{{ with $labels.metric }} in the metric {{ . }}{{ end }}
            {{- with $labels.culprit_job }} of the job {{ . }}{{ end }}
            {{- with $labels.label }} by the label {{ . }}{{ end }}.
            The new series are {{ if not $value }}stored.{{ else }}refused.
            {{ with $labels.rule }}Add to metric_relabel_configs: {{ . }}{{ else }}Drop them at their sender.{{ end }}{{ end }}
          action: Run `varve status`. A first load of series that you expect needs nothing.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/CARDINALITY&section=end-an-explosion'
      - alert: VarveSeriesLackMemory
        expr: varve_series_memory_short > 0 unless ignoring (tenant, metric, label, culprit_job, rule) varve_tenant_culprit_refused
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The memory limit is too low for the series, and no metric or label is to blame
          action: Add memory, or send fewer series; `varve status` names the limit and the smallest member.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-server-runs-out-of-memory-oom'
      - alert: VarveQueriesRejected
        expr: sum by (cluster, instance, reason) (rate(varve_query_rejected_total{reason!="canceled"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Queries are rejected because too many run at once
          action: The page Query load names the expensive queries. Narrow them. For the reason no_turn add cores, and otherwise raise `query.max-concurrency`.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=requests-fail'
      - alert: VarveDeniedRequests
        expr: sum by (cluster, instance, reason) (rate(varve_server_denied_requests_total[15m])) > 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Many requests fail authentication or lack a permission
          action: A client has an old password or token, or somebody is guessing. Give the client valid credentials. For admin requests, the log lines `admin call` have the addresses.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=logins-fail'
      - alert: VarveCertificateEnds
        expr: varve_certificate_due_timestamp_seconds < time()
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A certificate expires soon, or has expired
          action: Renew the certificate that the labels `setting` and `file` name; `varve status` has the date.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-certificate-in-varves-configuration-expires'
      - alert: VarveReloadFailed
        expr: varve_server_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The configuration or a rule file has a mistake; its old version stays in force
          action: Correct the line that the log names, and reload.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CONFIGURATION&section=reload'
      - alert: VarveRestartNeeded
        expr: varve_server_settings_awaiting_restart > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A changed setting is not in force, because a reload cannot apply it
          action: "`varve status` names the setting. Restart the node, or put the earlier value back and reload."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CONFIGURATION&section=reload'
      - alert: VarveSelfScrapeFails
        expr: increase(varve_server_failed_self_scrapes_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node cannot store even its own samples
          action: The log says why, mostly a full disk or a limit.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=the-disk-is-full'
      - alert: VarveHAPairsSwitchOften
        expr: increase(varve_ha_switches_total[1h]) > 5 * clamp_min(varve_ha_pairs, 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: HA pairs keep switching between their replicas
          action: "`/api/v1/status/ha` names the pairs. Raise `ha.failover` above their scrape interval, or look at their network."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
      - alert: VarveHABufferFull
        expr: increase(varve_ha_overflow_samples_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The buffer for standbys of HA pairs is full, so a switch would leave a gap
          action: Give the node more memory, or lower `ha.failover`.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
      - alert: VarveHASamplesUnfilled
        expr: increase(varve_ha_unfilled_samples_total[15m]) > 0 and ignoring (tenant, pair, cause) varve_ha_uncertain_to_timestamp_seconds{cause="unfilled"}
        labels: {severity: warning}
        annotations:
          summary: Samples of a standby were dropped although they might have filled holes in an HA pair's series
          action: Look at the log and at `varve_ha_overflow_samples_total`.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
      - alert: VarveHAReplicaLags
        expr: |-
          (varve_ha_lag_seconds unless (timestamp(varve_ha_lag_seconds) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica of an HA pair sends old samples, so it could not replace the other replica
          action: "`/api/v1/status/ha` names the replica. Look at its remote write queue and its clock."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
      - alert: VarveHASendersDiffer
        expr: |-
          (varve_ha_foreign_senders unless (timestamp(varve_ha_foreign_senders) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Senders share an HA pair but send different series, which are stored late
          action: "`/api/v1/status/ha` names the senders. Tell them apart by a label in `ha.pair-labels`, or look at the elected replica's targets."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
      # The range bridges a change of leader.
      - alert: VarveHATimeUncertain
        expr: max by (cluster, tenant, pair, cause) (max_over_time(varve_ha_uncertain_to_timestamp_seconds[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A buffer of an HA pair was lost, or samples were not deduplicated, so series may have holes or duplicated samples
          action: "`/api/v1/status/ha` names the pair and the time. After a lost buffer, the storage of the standby has the missing samples."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/HA&section=an-ha-pair-has-a-fault'
  # Of a cluster. Without a leader nothing can be stored, so the rules VarveNoLeader and
  # VarveNodeWaits need somebody else who scrapes the nodes. Voters also send VarveNoLeader without a rule.
      - alert: VarveSamplesLost
        expr: |-
          max by (cluster, cause) (varve_gaps_recent_losses{cause=~"cut|refill|refused"} unless (timestamp(varve_gaps_recent_losses{cause=~"cut|refill|refused"}) < time() - 45
            and ignoring (instance, cause) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        labels: {severity: warning}
        annotations:
          summary: Samples of another region will not arrive
          action: Run `varve gaps`, and follow its advice. The alert ends an hour after the loss.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/GAPS&section=a-gap-is-lost'
      - alert: VarveTakeoverWaits
        expr: varve_takeover_waiting > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The takeover of Prometheus's history cannot go on
          action: Remove the cause that `/api/v1/status/takeover` names; the takeover then resumes by itself.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/OPERATOR&section=the-takeover-waits'
      - alert: VarveTakeoverLostData
        expr: varve_takeover_losses > 0
        labels: {severity: info}
        annotations:
          summary: A part of Prometheus's history was not copied
          action: Keep Prometheus's data directory, and read the losses at `/api/v1/status/takeover`. The alert ends at a restart without Prometheus's files.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/GAPS&section=a-gap-is-lost'
  # Mixed samples cannot be separated later, so this group runs more often than the others.
  - name: varve-opentelemetry
    interval: 10s
    rules:
      - alert: VarveResourcesMixed
        expr: group by (cluster, tenant, sender_job) (varve_tenant_mixed_resources)
        labels: {severity: warning}
        annotations:
          summary: Several OpenTelemetry resources write the same series
          description: >-
            Resources{{ with $labels.sender_job }} of the job {{ . }}{{ end }} write the same series,
            and their samples cannot be separated later.
          action: Give each sender its own `service.instance.id`, or follow the advice of `varve status`.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/OPENTELEMETRY&section=mixed-resources'
  - name: varve-notifications
    rules:
      - alert: VarveNotificationsFail
        expr: sum by (cluster, instance, integration) (increase(alertmanager_notifications_failed_total[15m]) and on (cluster, job, instance) varve_build_info) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: A receiver does not accept notifications
          action: The log names the receiver and its response. Route this alert to a second receiver.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/ALERTS&section=an-alert-does-not-arrive'
      - alert: VarveAlertsNotDelivered
        expr: increase(prometheus_notifications_dropped_total[5m]) > 0 and on (cluster, job, instance) varve_build_info or increase(varve_alertmanager_refused_alerts_total[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: An Alertmanager is unreachable or refuses alerts
          action: The log names the address or the limit.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/ALERTS&section=an-alert-does-not-arrive'
  - name: varve-cluster
    rules:
      # These two have no "for", which would take short faults in successive evaluations for one long fault.
      - alert: VarveNoLeader
        expr: |-
          max by (cluster) (min_over_time(varve_cluster_leaderless_groups[1m]) and varve_cluster_leaderless_groups offset 1m > 0
            and (varve_cluster_leaderless_groups unless (timestamp(varve_cluster_leaderless_groups) < time() - 45
              and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1))) > 0
        labels: {severity: critical}
        annotations:
          summary: No majority of the nodes reach each other, and writes get 503
          action: Start the nodes that are down, or repair the network. `varve cluster status` names them. Reset the cluster only if most nodes are gone for good.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=the-cluster-has-no-leader'
      - alert: VarveNodeDown
        expr: |-
          max by (cluster) (min_over_time(varve_cluster_members{state="down"}[2m]) and varve_cluster_members{state="down"} offset 2m > 0
            and (varve_cluster_members{state="down"} unless (timestamp(varve_cluster_members{state="down"}) < time() - 45
              and ignoring (instance, state) count_over_time(varve_cluster_ready[45s]) > 1))) > 0
        labels: {severity: warning}
        annotations:
          summary: A node of the cluster has been unreachable for two and a half minutes
          description: 'Down:{{ range printf "group by (node) (last_over_time(varve_cluster_member_down{cluster=%q}[1m]))" $labels.cluster | query | sortByLabel "node" }} {{ .Labels.node }}{{ end }}'
          action: Start or replace the node that `varve cluster status` names, and stop no other node. If its replacement is copying the data, wait for the copy.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-is-down'
      - alert: VarveNodeBehind
        expr: |-
          max by (cluster, node) (varve_cluster_lag_entries unless (timestamp(varve_cluster_lag_entries) < time() - 45
            and ignoring (instance, node) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica lags behind the leader and does not catch up
          action: Watch the lag in `varve cluster status`. Check the replica's log, disk and CPU.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-is-behind'
      - alert: VarveNodeStopped
        expr: max by (cluster, instance, group) (varve_log_failed) > 0
        labels: {severity: critical}
        annotations:
          summary: A node has stopped replicating, because it could not apply a log entry as the others did
          action: The log names the cause. Stop the node, move its data directory aside, and start it with an empty one. It then copies the data of another node.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-is-down'
      - alert: VarveNodesDiffer
        expr: |-
          max by (cluster, node) (varve_compare_differing_partitions unless (timestamp(varve_compare_differing_partitions) < time() - 45
            and ignoring (instance, node) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
          or max by (cluster, node) (varve_cluster_problem{kind="keys"} unless (timestamp(varve_cluster_problem{kind="keys"}) < time() - 45
            and ignoring (instance, node, kind) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The samples or keys of a node differ from those of the other nodes
          action: Run `varve cluster compare`. A node that differs from the majority repairs itself. Without a majority, nothing changes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=nodes-have-different-data'
      - alert: VarveKeysInQuarantine
        expr: |-
          max by (cluster, node) (varve_cluster_problem{kind="quarantine"} unless (timestamp(varve_cluster_problem{kind="quarantine"}) < time() - 45
            and ignoring (instance, node, kind) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A shard has returned with an older store, and refuses some keys
          action: Keep or delete the keys that `varve cluster status` names.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/SHARD-FAILURES&section=keys-in-quarantine'
      - alert: VarveSettingsOverruled
        expr: varve_server_overruled_settings > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The cluster overrides a node's settings for which data to keep
          action: Run `varve cluster settings`. Correct the node's flags, or apply them to all nodes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-CHANGES&section=settings-that-differ'
      - alert: VarveSettingsDiffer
        expr: |-
          max by (cluster, node) (varve_cluster_problem{kind="settings"} unless (timestamp(varve_cluster_problem{kind="settings"}) < time() - 45
            and ignoring (instance, node, kind) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The settings, rules or users of a node differ from those of its cluster
          action: Run `varve cluster settings`, and remove the difference before that node becomes the leader.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-CHANGES&section=settings-that-differ'
      - alert: VarveNodeNotReady
        expr: |-
          max by (cluster, node) (varve_cluster_problem{kind="unready"} unless (timestamp(varve_cluster_problem{kind="unready"}) < time() - 45
            and ignoring (instance, node, kind) count_over_time(varve_cluster_ready[45s]) > 1)) > 0 or varve_cluster_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node of the cluster cannot serve requests
          action: "`varve cluster status` has the reason."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-does-not-serve'
      - alert: VarveNodeWaits
        expr: varve_cluster_waiting > 0 and (varve_cluster_copy_bytes == 0 or changes(varve_cluster_copied_bytes[10m]) == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node cannot join its cluster, or its copy of the data is stuck
          action: Run `varve cluster status` at that node to see what it waits for.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-does-not-serve'
      - alert: VarveClocksDiffer
        expr: |-
          max by (cluster, node) (abs(varve_cluster_clock_ahead_seconds unless (timestamp(varve_cluster_clock_ahead_seconds) < time() - 45
            and ignoring (instance, node) count_over_time(varve_cluster_ready[45s]) > 1))) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of two nodes are more than ten seconds apart
          action: Synchronize the clocks with NTP. The leader's clock decides which samples are too old or too far ahead.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-clock-is-wrong-clock-skew'
      # Nodes of release 0.9.0 name no shard. The second half adds their elections to those of each shard.
      - alert: VarveManyElections
        expr: |-
          max by (cluster, shard) (sum by (cluster, shard, group) (increase(varve_log_failovers_total[1h])) > 7
            or sum by (cluster, shard, group) (increase(varve_log_failovers_total{shard=""}[1h])) + on (cluster, group)
              max by (cluster, group) (sum by (cluster, shard, group) (increase(varve_log_failovers_total{shard!=""}[1h])) <= 7) > 7)
        labels: {severity: warning}
        annotations:
          summary: The nodes of a cluster, or of one shard, elect leaders again and again, and writes pause each time
          action: Look for slow fsyncs (`varve_kv_fsync_seconds`) and a network that loses packets.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=the-disk-is-slow'
      - alert: VarveCopyBehind
        expr: |-
          max by (cluster, keyspace, node) (varve_copies_lag_seconds unless (timestamp(varve_copies_lag_seconds) < time() - 45
            and ignoring (instance, keyspace, node) count_over_time(varve_cluster_ready[45s]) > 1)) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node of a keyspace is not in sync with the other copies, so writes have fewer copies
          action: Bring the node back or replace it. `/kv/repair/KEYSPACE` has the error.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-node-is-down'
      - alert: VarveKeyspaceLost
        expr: |-
          max by (cluster, keyspace) (varve_copies_lost unless (timestamp(varve_copies_lost) < time() - 45
            and ignoring (instance, keyspace) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        labels: {severity: critical}
        annotations:
          summary: A keyspace has lost as many copies as a write needs, and may lack keys
          action: Import its keys. Then run `varve cluster accept-loss keyspace/NAME`, which ends this alert.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/QUORUMS&section=lost-copies'
      - alert: VarveCopiesWithoutPolicy
        expr: |-
          max by (cluster, keyspace) (varve_copies_without_policy unless (timestamp(varve_copies_without_policy) < time() - 45
            and ignoring (instance, keyspace) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Nodes keep copies of a keyspace that has lost its policy, so requests do not see these keys
          action: Declare the keyspace again, or drop the copies with `DELETE /kv/repair/KEYSPACE`.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=copies-have-no-policy'
  # Only the leader of shard 1 has these metrics, once the cluster has grown. An absent shard
  # holds some of these series. So Varve also sends VarveShardWithoutMajority without any rule,
  # for shard 1 too. VarveShardOnDetour is sure to come in time only from somebody else who
  # scrapes the nodes. In these two rules the newest sample decides, which is that of the present leader.
  - name: varve-shards
    rules:
      - alert: VarveShardWithoutMajority
        expr: |-
          max by (cluster, shard) (varve_cluster_shard_leaderless
            and topk without (instance) (1, timestamp(varve_cluster_shard_leaderless))) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A shard has no majority, and queries that need its samples fail
          action: Start its nodes, or repair the network; `varve cluster status` names them.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/SHARD-FAILURES&section=bring-a-shard-back'
      - alert: VarveTransactionPrepared
        expr: |-
          (varve_commit_prepared_age_seconds unless (timestamp(varve_commit_prepared_age_seconds) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 60
        labels: {severity: critical}
        annotations:
          summary: A transaction over shards has locked keys for more than a minute
          action: Bring back the shard that decides the transaction. `varve cluster status` names that shard and the keyspaces.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/SHARD-FAILURES&section=bring-a-shard-back'
      - alert: VarveCommitWaitRefused
        expr: varve_commit_clock_offset_ratio > 0.4 and on (cluster) max by (cluster) (varve_commit_timed_total) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of a node is too far from the others for commit_wait
          action: Synchronize the clocks with NTP, or raise `cluster.clock-offset-max` on all nodes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-clock-is-wrong-clock-skew'
      - alert: VarveShardOnDetour
        expr: |-
          max by (cluster, shard) (varve_cluster_shard_detour
            and topk without (instance) (1, timestamp(varve_cluster_shard_detour))) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A shard is or was down or full, so the other shards receive its new samples
          action: Start a majority of the shard's nodes, and free disk space. The shard gets its writes back once it has been healthy for five minutes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/SHARD-FAILURES&section=detours'
      - alert: VarveMoveStalled
        expr: |-
          max by (cluster, shard) (varve_cluster_shard_move_idle_seconds unless (timestamp(varve_cluster_shard_move_idle_seconds) < time() - 45
            and ignoring (instance, shard) count_over_time(varve_cluster_ready[45s]) > 1)) > 3600
        labels: {severity: warning}
        annotations:
          summary: A shard has made no progress in moving or erasing history for an hour
          action: "`varve cluster status` says what the move waits for. A move needs all nodes of both shards."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-move-or-a-replacement-waits'
      - alert: VarveKeyMoveStalled
        expr: |-
          max by (cluster) (varve_cluster_key_move_idle_seconds unless (timestamp(varve_cluster_key_move_idle_seconds) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 900
        labels: {severity: warning}
        annotations:
          summary: A move of keys between shards has made no progress for 15 minutes
          action: "`varve cluster status` says what the move waits for. A move needs a majority of both shards, and disk space on the target."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-move-or-a-replacement-waits'
      - alert: VarveDeletionStalled
        expr: |-
          max by (cluster, shard) (varve_deletion_waiting_seconds unless (timestamp(varve_deletion_waiting_seconds) < time() - 45
            and ignoring (instance, shard) count_over_time(varve_cluster_ready[45s]) > 1)) > 3600
        labels: {severity: warning}
        annotations:
          summary: A shard has not carried out a deletion for an hour
          action: The Storage page says why. Start a majority of the shard's nodes, and free disk space. The deletion then resumes.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/SHARD-FAILURES&section=detours'
      - alert: VarveReplacementBlocked
        expr: |-
          max by (cluster) (varve_cluster_replacements{state="blocked"} unless (timestamp(varve_cluster_replacements{state="blocked"}) < time() - 45
            and ignoring (instance, state) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node is down or drained, and no spare can replace it
          action: Start the node, or a spare; `varve cluster status` says what the replacement waits for.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-move-or-a-replacement-waits'
      - alert: VarveShardInOneZone
        expr: |-
          max by (cluster, shard) (varve_cluster_shard_majority_in_one_zone unless (timestamp(varve_cluster_shard_majority_in_one_zone) < time() - 45
            and ignoring (instance, shard) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: One zone has a majority of a shard's nodes, so the shard fails with that zone
          action: Replace one of these nodes with a spare in another zone. `varve cluster status` names the zone.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/CLUSTER-FAILURES&section=a-shard-has-too-few-nodes-or-zones'
  - name: varve-forwarding
    rules:
      - alert: VarveForwardingBehind
        expr: |-
          max by (cluster, remote_name) (varve_forward_delay_seconds unless (timestamp(varve_forward_delay_seconds) < time() - 45
            and ignoring (instance, remote_name, url) count_over_time(varve_cluster_ready[45s]) > 1)) > 120
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Samples wait for a destination of remote_write
          action: Read the last error at `/api/v1/status/forward`, and repair the destination. The samples stay queued.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/FORWARDING&section=forwarding-is-behind'
      - alert: VarveForwardingQueueFilling
        expr: |-
          max by (cluster, remote_name) ((varve_forward_queue_bytes unless (timestamp(varve_forward_queue_bytes) < time() - 45
            and ignoring (instance, remote_name, url) count_over_time(varve_cluster_ready[45s]) > 1)) / varve_forward_queue_max_bytes) > 0.8
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The queue of a destination is almost full, and its oldest samples will not be sent
          action: Bring the destination back, or raise `forward.max-queue-bytes` and reload.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/FORWARDING&section=forwarding-is-behind'
      - alert: VarveForwardingGap
        expr: time() - max by (cluster, remote_name) (varve_forward_last_gap_timestamp_seconds) < 3600
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A destination has missed samples
          action: "`/api/v1/status/forward` has the times and the cause. Export that range, and import it there."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/FORWARDING&section=a-destination-lacks-samples'
      # Any restart or change of leader may lose one response.
      - alert: VarveForwardingUnconfirmed
        expr: time() - max by (cluster, remote_name) (varve_forward_last_inferred_timestamp_seconds) < 240
        for: 30m
        labels: {severity: info}
        annotations:
          summary: Responses of a destination keep getting lost, so it probably has some samples but has not confirmed them
          action: "`/api/v1/status/forward` has the times in `lastInferred`. Compare that range if every sample counts."
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/FORWARDING&section=a-destination-lacks-samples'
      - alert: VarveForwardingRefused
        expr: sum by (cluster, remote_name) (increase(prometheus_remote_storage_samples_failed_total[5m]) and on (cluster, job, instance) varve_build_info) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A destination refuses samples, which are not sent again
          action: Read its last refusal at `/api/v1/status/forward`.
          runbook_url: '{{ $externalURL }}/#/manual?page=metrics/FORWARDING&section=a-destination-lacks-samples'
  - name: varve-regions
    rules:
      - alert: VarveRegionUnreachable
        expr: max by (cluster, instance, peer) (varve_region_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node does not reach another region, so samples and keys wait
          action: "`varve region status` has the last error. Check the network, `region.peers` and the secret."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=a-region-is-unreachable-or-behind'
      - alert: VarveRegionBehind
        expr: max by (cluster, instance, peer, kind) (varve_region_lag_seconds) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: This region lacks more than a minute of another region's samples or keys
          action: Run `varve region status` in both regions. Check the link's bandwidth, and this region's disks.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=a-region-is-unreachable-or-behind'
      - alert: VarveReplicatedRowsLost
        expr: increase(varve_crdt_checksum_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A scan found rows of a replicated keyspace missing, and this region fetches them from its peers
          action: Run `varve scrub --wait`, and check the disk.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=data-is-damaged'
      - alert: VarveManyLives
        expr: max by (cluster, instance, keyspace) (varve_crdt_lives) >= 256
        labels: {severity: warning}
        annotations:
          summary: A region has often restarted while cut off from its peers, which slows the replication of a keyspace
          action: Stop the restarts. To make the keyspace fast again, export it and import it under a new name.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=restarts-slow-a-replicated-keyspace'
      - alert: VarveRegionClockOffset
        expr: max by (cluster, instance, peer) (abs(varve_region_clock_offset_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of two regions differ, so one wins conflicts and expires keys early
          action: Synchronize the clocks with NTP.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-clock-is-wrong-clock-skew'
      - alert: VarveRegionGapOpen
        expr: |-
          max by (cluster, peer) (varve_region_open_gaps unless (timestamp(varve_region_open_gaps) < time() - 45
            and ignoring (instance, peer) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Samples of another region are missing, and are still being copied
          action: Read the progress and the last error in `varve region status`.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=a-gap-is-filling'
      - alert: VarveRegionDeletionPending
        expr: |-
          max by (cluster, peer) (varve_region_pending_deletions unless (timestamp(varve_region_pending_deletions) < time() - 45
            and ignoring (instance, peer) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Another region may still have samples that were deleted
          action: Bring that region back, or run `varve region status` there.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=a-region-is-unreachable-or-behind'
      - alert: VarveRegionRulesDiffer
        expr: max by (cluster, instance, keyspace) (varve_crdt_rules_differ) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Two regions declare a keyspace differently, so keys may not flow and writes may be refused
          action: "`varve region status` says what differs. Declare the keyspace alike in all regions."
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/YOUNG&section=a-region-is-unreachable-or-behind'
  # Only the leader has the metrics of topics.
  - name: varve-data
    rules:
      - alert: VarveTopicGroupBehind
        expr: |-
          max by (cluster, topic, group) (varve_topics_oldest_age_seconds unless (timestamp(varve_topics_oldest_age_seconds) < time() - 45
            and ignoring (instance, topic, group) count_over_time(varve_cluster_ready[45s]) > 1)) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A group has not acknowledged a message that is more than ten minutes old
          action: The Topics page shows its consumers and pending messages. Start or add consumers, or delete a group that nobody reads.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=consumers-fall-behind'
      - alert: VarveTopicLagGrows
        expr: |-
          max by (cluster, topic, group) (varve_topics_lag_messages unless (timestamp(varve_topics_lag_messages) < time() - 45
            and ignoring (instance, topic, group) count_over_time(varve_cluster_ready[45s]) > 1)) > 1000
          and max by (cluster, topic, group) (deriv(varve_topics_lag_messages[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A group gets messages more slowly than they are published
          action: Add consumers, or raise `max_pending`, before retention removes unread messages or the memory is full.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=consumers-fall-behind'
      - alert: VarveTopicDeadLetters
        expr: sum by (cluster, topic, group) (increase(varve_topics_dead_letters_total[1h])) > 0 or sum by (cluster, topic, group) (varve_topics_dead_letters_total unless varve_topics_dead_letters_total offset 1h) > 0
        labels: {severity: warning}
        annotations:
          summary: A consumer group has moved messages to its dead letters after `max_deliveries`
          action: Read the dead letters on the Topics page, repair the consumer, and publish them again.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=consumers-fall-behind'
      - alert: VarveTopicMessagesMissed
        expr: sum by (cluster, topic, group) (increase(varve_topics_missed_messages_total[1h])) > 0 or sum by (cluster, topic, group) (varve_topics_missed_messages_total unless varve_topics_missed_messages_total offset 1h) > 0
        labels: {severity: warning}
        annotations:
          summary: Retention or a trim has removed messages before a group acknowledged them
          action: Add consumers, or raise `max_length` and `max_age`. Have the publishers send the lost messages again.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=consumers-fall-behind'
      - alert: VarveTopicGroupsOmitted
        expr: |-
          max by (cluster) (varve_topics_omitted_groups unless (timestamp(varve_topics_omitted_groups) < time() - 45
            and ignoring (instance) count_over_time(varve_cluster_ready[45s]) > 1)) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: Some groups have no metrics, and so no alerts
          action: Delete the groups that nobody reads. The 1,000 that are furthest behind have metrics.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=consumers-fall-behind'
      - alert: VarveDocumentsOrEtcdDamaged
        expr: increase(varve_document_damaged_rows_total[1h]) > 0 or increase(varve_etcd_damaged_rows_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Reads have skipped damaged rows of documents or of etcd's keys
          action: Run `varve scrub --wait`, and check the disk.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=data-is-damaged'
      - alert: VarveDocumentUpkeepFails
        expr: increase(varve_document_background_failures_total[10m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Background work on documents keeps failing, so indexes may not be built and documents may not expire
          action: The log names the step and the cause.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=compaction-or-other-background-work-fails'
      - alert: VarveDocumentQueriesSlow
        expr: rate(varve_document_slow_queries_total[5m]) > 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: More than one query of documents per second is slow
          action: The Documents page lists them with their plans. Add an index.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=queries-of-documents-are-slow'
      - alert: VarveMongoLoginsFail
        expr: rate(varve_mongo_login_failures_total[15m]) > 0.1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Logins of MongoDB clients keep failing
          action: A client has an old password, or somebody is guessing. Find that client.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/NODE-FAILURES&section=logins-fail'
      - alert: VarveEtcdCallsFail
        expr: sum by (cluster, instance) (rate(varve_etcd_calls_total{code=~"Internal|DataLoss|Unavailable|ResourceExhausted|DeadlineExceeded"}[5m])) / sum by (cluster, instance) (rate(varve_etcd_calls_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of the calls of etcd's clients fail
          action: Split `varve_etcd_calls_total` by `code`. For `Unavailable`, check the leader. For `ResourceExhausted`, free disk space or read smaller ranges.
          runbook_url: '{{ $externalURL }}/#/manual?page=keys/FAILURES&section=calls-of-etcd-clients-fail'
  - name: varve-rules
    rules:
      - alert: VarveRulesNotLoaded
        expr: varve_rules_source_errors > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A rule file or a stored group cannot be loaded
          action: Correct what the Rules page names. After a change of a file, reload.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=rules-fail-or-are-late'
      - alert: VarveRulesFailing
        expr: increase(varve_rules_evaluation_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Rules fail, so results and alerts may be missing
          action: Read their errors on the Rules page.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=rules-fail-or-are-late'
      - alert: VarveRulesLate
        expr: increase(varve_rules_group_iterations_missed_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A rule group takes longer than its interval
          action: Split the group, or raise its interval. The Rules page names its slowest rule.
          runbook_url: '{{ $externalURL }}/#/manual?page=operating/TROUBLESHOOTING&section=rules-fail-or-are-late'
