# Alert rules for Varve itself, in Prometheus's notation. The node stores its own
# metrics as job varve, so that whatever evaluates rules against it can watch it.
# VarveDown, VarveDiskFull and VarveSelfScrapeFails belong where somebody else scrapes
# the node: it stores nothing then, its own metrics neither. A test evaluates every
# expression and writes the table in reference/METRICS.md.
groups:
  - name: varve
    rules:
      - alert: VarveDown
        expr: absent(varve_build_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No node reports
          action: Start it; the last line of its log says why it ended. See TROUBLESHOOTING, *The server does not start*.
      - alert: VarveDiskFull
        expr: rate(varve_kv_full_refusals_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk reserve is reached and writes get 503
          action: Make space, or lower `retention.size`; senders keep their samples, and writing goes on by itself.
      - alert: VarveDiskFillsSoon
        expr: predict_linear(varve_kv_free_bytes[6h], 86400) < varve_kv_reserve_bytes and varve_kv_free_bytes >= 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At this rate the disk reserve is reached within a day
          action: Enlarge the disk, or bound the data with `retention.size` or `retention.time`; the cardinality page shows what grows.
      - alert: VarveDamagedData
        expr: varve_mend_pending > 0 or varve_kv_set_aside_bytes > 0 or increase(varve_space_damaged_rows_total[1h]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A node has damaged data that is not repaired
          action: The status page says what is damaged, and why it stays. See DAMAGE.
      - alert: VarveDamageRepaired
        expr: increase(varve_mend_repairs_total[6h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A node has repaired damaged data from another replica
          action: Look at its disk. See DAMAGE.
      - alert: VarveCheckpointsFail
        expr: increase(varve_space_checkpoint_failures_total[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Checkpoints of Redis keys fail, and writes are refused once their log is full
          action: The server's log says why; see IN-MEMORY.
      - alert: VarveBackupOverdue
        expr: varve_backup_overdue_seconds > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup is due, and no good one has been made since
          action: The Storage page and the log say why. If a backup takes longer than this alert waits, raise `for`.
      - alert: VarveBackupsUnreadable
        expr: varve_backup_repository_unreadable > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node cannot read the repository of backups, so it makes none and does not know the last one
          action: The Storage page and the log of that node say why. Check `backup.to` and the keys for S3.
      - alert: VarveBackupsFail
        expr: increase(varve_backup_failures_total[1h]) > 0
        labels: {severity: info}
        annotations:
          summary: A backup has failed, or older ones could not be removed
          action: The Storage page and the log of that node say why. The backup is tried again.
      - alert: VarveRequestsFail
        expr: sum by (instance, route) (rate(varve_server_requests_total{code=~"5.."}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Requests fail with 5xx
          action: The responses and the log say why; 503 is overload, a deadline, a full disk or a start.
      - alert: VarvePanics
        expr: increase(varve_server_panics_total[1h]) > 0 or increase(varve_query_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A handler panicked
          action: This is a bug; report it with the stack from the log. The node goes on.
      - alert: VarveWritesRefused
        expr: sum by (instance, reason) (rate(varve_ingest_refused_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Samples break a rule and are refused
          action: Fix the sender, or raise the limit that the response and the log name.
      - alert: VarveOverloaded
        expr: rate(varve_ingest_overloaded_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Write requests are turned away because too much is in flight
          action: Look at the duration of fsyncs and at CPU usage; senders retry refused requests.
      - alert: VarveScrapesLost
        expr: rate(varve_scrape_commits_total{outcome="failure"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Scrapes are lost because storage does not take them
          action: The log says why, mostly a full disk or a limit.
      - alert: VarveScrapeJobFails
        expr: varve_scrape_failed_jobs > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A scrape job cannot be built, has an invalid target, or its discovery fails
          action: The missing targets have no series `up`. The Targets page names the job and the reason, and so does `varve check-config`.
      - alert: VarveFlushesLag
        expr: varve_tsdb_frozen_epochs > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Flushes do not keep up; beyond 4 waiting epochs writes get 503
          action: The disk or the CPU is too slow for the ingestion rate; look for flush failures in the log.
      - alert: VarveSealsFail
        expr: increase(varve_tsdb_seal_failures_total[3h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A partition could not be sealed
          action: The log names it and the cause. It stays readable, takes more space, and is tried again after an hour.
      - alert: VarveSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(varve_kv_fsync_seconds_bucket[5m]))) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One fsync in a hundred takes more than 200 ms, and every write waits for it
          action: Find what else uses the disk, or take a faster one; `storage.sync=interval:100ms` trades the last interval for speed.
      - alert: VarveStoreFails
        expr: increase(varve_kv_background_errors_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Flushes or compactions of the store fail
          action: Look at the disk (`dmesg`, SMART) and the log.
      - alert: VarveRetentionFails
        expr: increase(varve_retention_failed_steps_total[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: Expired data is not dropped and the disk fills
          action: The log names the partition and the cause.
      - alert: VarveRetentionWillDrop
        expr: varve_retention_grace_partitions > 0
        labels: {severity: critical}
        annotations:
          summary: A change of the retention settings gives up stored data, which is dropped when `retention.grace` ends
          action: The Storage page, the log and `/api/v1/status/retention` say what goes and when. Put the earlier settings back to keep it. If the change is meant, wait or set `retention.grace` to 0.
      - alert: VarveClockAhead
        expr: varve_retention_clock_ahead_seconds > 0
        labels: {severity: warning}
        annotations:
          summary: The clock jumped ahead, and retention waits
          action: Fix the clock within a day; a clock that is right now needs nothing.
      - alert: VarveMemory
        expr: process_resident_memory_bytes / on (instance, job) varve_server_memory_limit_bytes > 0.95
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Memory is nearly used up
          action: Smaller queries (`query.max-samples`, `query.max-concurrency`), fewer series, or more memory.
      - alert: VarveQueriesRejected
        expr: sum by (instance, reason) (rate(varve_query_rejected_total{reason!="canceled"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Queries get no slot
          action: The queries page names the costly ones; narrow them, or raise `query.max-concurrency`.
      - alert: VarveDeniedRequests
        expr: sum by (instance, reason) (rate(varve_server_denied_requests_total[15m])) > 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Many requests are denied for who sends them
          action: A sender has an old password or token, or somebody tries some; `admin call` in the log has addresses of those to administration.
      - alert: VarveReloadFailed
        expr: increase(varve_server_reloads_total{outcome="failure"}[1h]) > 0
        labels: {severity: info}
        annotations:
          summary: The configuration or a rule file has a mistake; its old version stays in force
          action: The log names the line.
      - alert: VarveSelfScrapeFails
        expr: increase(varve_server_failed_self_scrapes_total[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: The node cannot store even its own samples
          action: See the log; this is mostly a full disk.
  # Of a cluster. Without a leader nothing can be stored, so VarveNoLeader and
  # VarveNodeWaits, too, need somebody else who scrapes the nodes.
  - name: varve-notifications
    rules:
      - alert: VarveNotificationsFail
        expr: sum by (instance, integration) (increase(alertmanager_notifications_failed_total[15m])) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: A receiver does not take notifications
          action: The log names the receiver and its response. Route this alert to a second receiver.
      - alert: VarveAlertsNotDelivered
        expr: increase(prometheus_notifications_dropped_total[5m]) > 0 or increase(varve_alertmanager_refused_alerts_total[5m]) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: An Alertmanager is unreachable or refuses alerts
          action: The log names the address or the limit.
  - name: varve-cluster
    rules:
      - alert: VarveNoLeader
        expr: max(varve_cluster_leaderless_groups) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No majority of the nodes reach each other, and writes get 503
          action: Start the nodes that are down, or repair the network between them; `varve cluster status` names them. See CLUSTER-FAILURES, *A node is down*.
      - alert: VarveNodeDown
        expr: max(varve_cluster_members{state="down"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node of the cluster has not been heard for half a minute
          action: Start it, or replace it before another one fails; `varve cluster status` names it.
      - alert: VarveNodeBehind
        expr: max by (node) (varve_cluster_lag_entries) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica lags behind the leader and does not catch up
          action: Look at its log, its disk and its CPU.
      - alert: VarveNodeStopped
        expr: max by (instance, group) (varve_log_failed) > 0
        labels: {severity: critical}
        annotations:
          summary: A node has stopped to take what the others store, because it could not apply an entry as they did
          action: The log names the cause. Stop the node, move its data folder away, and start it with an empty one, so that it copies that of another node.
      - alert: VarveNodesDiffer
        expr: max by (node) (varve_compare_differing_partitions) > 0 or max by (node) (varve_cluster_problem{kind="keys"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A node of the cluster has other samples or keys than the others
          action: A node that is outvoted repairs itself; without a majority nothing changes. See CLUSTER-FAILURES, *Nodes have different data*.
      - alert: VarveSettingsOverruled
        expr: varve_server_overruled_settings > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A node is configured to keep other data than its cluster does
          action: Look at `varve cluster settings`, and correct the node's flags or apply them to all.
      - alert: VarveSettingsDiffer
        expr: max by (node) (varve_cluster_problem{kind="settings"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A node has other settings, rules or users than its cluster
          action: Look at `varve cluster settings`, and make the nodes equal before that one becomes the leader. See CLUSTER-CHANGES, *Settings that differ*.
      - alert: VarveNodeNotReady
        expr: max by (node) (varve_cluster_problem{kind="unready"}) > 0 or varve_cluster_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Requests do not work on a node of the cluster
          action: "`varve cluster status` has the reason. See CLUSTER, *Readiness*."
      - alert: VarveNodeWaits
        expr: varve_cluster_waiting > 0 and (varve_cluster_copy_bytes == 0 or changes(varve_cluster_copied_bytes[10m]) == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node does not get into its cluster, or its copy of the data is stuck
          action: "`varve cluster status` at that node says for whom or what it waits."
      - alert: VarveClocksDiffer
        expr: max by (node) (abs(varve_cluster_clock_ahead_seconds)) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of two nodes are more than ten seconds apart
          action: Have them set by NTP; the leader's clock judges which samples are too old or too far ahead.
      - alert: VarveManyElections
        expr: sum by (group) (increase(varve_log_elections_total[1h])) > 20
        labels: {severity: warning}
        annotations:
          summary: The nodes elect leaders again and again, and writes pause each time
          action: Look for slow fsyncs (`varve_kv_fsync_seconds`) and a network that loses packets.
  # Only the leader of shard 1 has these metrics, once the cluster has grown. VarveNoLeader
  # covers shard 1 itself. Rules fail while a shard is absent, so VarveShardWithoutMajority
  # and VarveShardOnDetour come in time only from somebody else who scrapes the nodes.
  - name: varve-shards
    rules:
      - alert: VarveShardWithoutMajority
        expr: max by (shard) (varve_cluster_shard_leaderless) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A shard has no majority, and queries that need its samples fail
          action: Start its nodes, or repair the network; `varve cluster status` names them. See SHARD-FAILURES.
      - alert: VarveShardOnDetour
        expr: max by (shard) (varve_cluster_shard_detour) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The other shards take the new samples of a shard
          action: Give the shard a majority and disk space. Its slots return once it has been sound for five minutes. See SHARD-FAILURES.
      - alert: VarveMoveStalled
        expr: max by (shard) (varve_cluster_shard_move_idle_seconds) > 3600
        labels: {severity: warning}
        annotations:
          summary: A shard has made no progress in moving or erasing history for an hour
          action: "`varve cluster status` says for what it waits. A move needs all nodes of both shards."
      - alert: VarveDeletionStalled
        expr: max by (shard) (varve_deletion_waiting_seconds) > 3600
        labels: {severity: warning}
        annotations:
          summary: A shard has not carried out a deletion for an hour
          action: The Storage page says why. Give the shard a majority and disk space; the deletion goes on by itself.
      - alert: VarveShardInOneZone
        expr: max by (shard) (varve_cluster_shard_majority_in_one_zone) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: One zone has a majority of a shard's nodes, so the shard fails with that zone
          action: Replace one of these nodes by a node in another zone; `varve cluster status` names the zone.
  - name: varve-rules
    rules:
      - alert: VarveRulesNotLoaded
        expr: varve_rules_source_errors > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A rule file or a stored group cannot be loaded
          action: Correct what the Rules page names, then reload.
      - alert: VarveRulesFailing
        expr: increase(varve_rules_evaluation_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Rules fail, so results and alerts may be missing
          action: Read their errors on the Rules page.
      - alert: VarveRulesLate
        expr: increase(varve_rules_group_iterations_missed_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A rule group takes longer than its interval
          action: Split the group, or raise its interval. The Rules page names its slowest rule.
