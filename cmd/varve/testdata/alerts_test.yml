# Unit tests of the alerts for crashes, memory, shards, topics, documents and etcd in docs/alerts.yml.
rule_files: [../../../docs/alerts.yml]
tests:
  - name: a shard loses its majority, and shard 1 elects another leader
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_cluster_shard_leaderless{instance="n1", shard="2"}', values: 0 1 0 0 1x5 stale}
      - {series: 'varve_cluster_shard_leaderless{instance="n2", shard="2"}', values: _x10 1x9 0x20}
      - {series: 'varve_cluster_shard_leaderless{instance="n1", shard="3"}', values: 0x9 stale}
      - {series: 'varve_cluster_shard_detour{instance="n1", shard="2"}', values: 0x5 1x3 stale}
      - {series: 'varve_cluster_shard_detour{instance="n2", shard="2"}', values: _x10 1x14 0x20}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 2m
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveShardWithoutMajority", shard="2"}', value: 1}
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VarveShardWithoutMajority", shard="2"}', value: 1}
          - {labels: '{alertname="VarveShardOnDetour", shard="2"}', value: 1}
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="VarveShardOnDetour", shard="2"}', value: 1}
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 26m
  - name: one move stalls, and another is slow
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_cluster_shard_move_idle_seconds{instance="n1", shard="1"}', values: 0+60x70 0x20}
      - {series: 'varve_cluster_shard_move_idle_seconds{instance="n1", shard="2"}', values: 0+60x49 0+60x49}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 60m
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="VarveMoveStalled", shard="1"}', value: 1}
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 72m
  - name: a move of keys stalls
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x30}
      - {series: 'varve_cluster_key_move_idle_seconds{instance="n1"}', values: 0+60x20 0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="VarveKeyMoveStalled"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 22m
  - name: a deletion stalls
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_deletion_waiting_seconds{instance="n1", shard="2"}', values: 0+60x70 stale}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 60m
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="VarveDeletionStalled", shard="2"}', value: 1}
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 72m
  - name: a majority is in one zone, for good or during a replacement
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_cluster_shard_majority_in_one_zone{instance="n1", shard="1"}', values: 1x20 0x60}
      - {series: 'varve_cluster_shard_majority_in_one_zone{instance="n1", shard="2"}', values: 1x80}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 20m
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="VarveShardInOneZone", shard="2"}', value: 1}
  - name: a spare raises nothing
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_cluster_spare{instance="n4"}', values: 1x90}
      - {series: 'varve_cluster_waiting{instance="n4"}', values: 0x90}
      - {series: 'varve_cluster_copy_bytes{instance="n4"}', values: 0x90}
      - {series: 'varve_cluster_copied_bytes{instance="n4"}', values: 0x90}
    promql_expr_test:
      - expr: count by (alertname, shard) (ALERTS{alertstate="firing"})
        eval_time: 90m
  - name: a transaction stays prepared, and a clock matters once commit_wait is used
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x20}
      - {series: 'varve_commit_prepared_age_seconds{instance="n1"}', values: 0 30 90 0x17}
      - {series: 'varve_commit_clock_offset_ratio{instance="n1"}', values: 0.5x20}
      - {series: 'varve_commit_timed_total{instance="n2"}', values: 0x9 1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="VarveTransactionPrepared"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="VarveCommitWaitRefused"}', value: 1}
  - name: one group is stuck through a failover, one is too slow, and one catches up
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x100}
      - {series: 'varve_topics_oldest_age_seconds{instance="n1", topic="t", group="stuck"}', values: 0+60x13 stale}
      - {series: 'varve_topics_oldest_age_seconds{instance="n2", topic="t", group="stuck"}', values: _x13 780+60x10 0x20}
      - {series: 'varve_topics_lag_messages{instance="n1", topic="t", group="slow"}', values: 0+200x40}
      - {series: 'varve_topics_lag_messages{instance="n1", topic="t", group="catching up"}', values: 9000-100x40}
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 15m
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="VarveTopicGroupBehind", group="stuck"}', value: 1}
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="VarveTopicLagGrows", group="slow"}', value: 1}
  - name: dead letters of a known group and of a new one, and groups without metrics
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x100}
      - {series: 'varve_topics_dead_letters_total{instance="n1", topic="t", group="known"}', values: 0x69 1x20}
      - {series: 'varve_topics_dead_letters_total{instance="n1", topic="t", group="new"}', values: _x70 2x20}
      - {series: 'varve_topics_dead_letters_total{instance="n1", topic="t", group="past"}', values: 3x90}
      - {series: 'varve_topics_omitted_groups{instance="n1"}', values: 0x9 5x80}
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 65m
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 71m
        exp_samples:
          - {labels: '{alertname="VarveTopicDeadLetters", group="known"}', value: 1}
          - {labels: '{alertname="VarveTopicDeadLetters", group="new"}', value: 1}
          - {labels: '{alertname="VarveTopicGroupsOmitted"}', value: 1}
  - name: missed messages are reported beyond a restart
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x10}
      - {series: 'varve_topics_missed_messages_total{instance="n1", topic="t", group="slow"}', values: 0 0 7 0x7}
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="VarveTopicMessagesMissed", group="slow"}', value: 1}
  - name: lost samples, but not those of recordings
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x10}
      - {series: 'varve_gaps_recent_losses{instance="n1", cause="refill"}', values: 1x10}
      - {series: 'varve_gaps_recent_losses{instance="n1", cause="recording"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, cause) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="VarveSamplesLost", cause="refill"}', value: 1}
  - name: documents, MongoDB's logins and etcd's calls
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x100}
      - {series: 'varve_etcd_damaged_rows_total{instance="n1"}', values: 0x20 1x30}
      - {series: 'varve_document_background_failures_total{instance="n1"}', values: 0+1x50}
      - {series: 'varve_document_slow_queries_total{instance="n1"}', values: 0+120x50}
      - {series: 'varve_mongo_login_failures_total{instance="n1"}', values: 0+20x50}
      - {series: 'varve_etcd_calls_total{instance="n1", code="OK"}', values: 0+100x50}
      - {series: 'varve_etcd_calls_total{instance="n1", code="Unavailable"}', values: 0+10x50}
      - {series: 'varve_etcd_calls_total{instance="n2", code="NotFound"}', values: 0+100x50}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="VarveDocumentsOrEtcdDamaged"}', value: 1}
          - {labels: '{alertname="VarveDocumentUpkeepFails"}', value: 1}
          - {labels: '{alertname="VarveDocumentQueriesSlow"}', value: 1}
          - {labels: '{alertname="VarveMongoLoginsFail"}', value: 1}
          - {labels: '{alertname="VarveEtcdCallsFail"}', value: 1}
  - name: a scraped node is down beside the server that watches it
    interval: 1m
    input_series:
      - {series: 'varve_build_info{job="varve", instance="watcher"}', values: 1x30}
      - {series: 'varve_build_info{job="varve", instance="n1"}', values: 1x4 stale}
      - {series: 'up{job="varve", instance="n1"}', values: 1x4 0x25}
      - {series: 'up{job="node", instance="n1"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="VarveDown", job="varve", instance="n1"}', value: 1}
  - name: a node in a crash loop is scraped once in each run
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_server_recent_crashes{instance="n1"}', values: 1 stale 2 stale 3 stale}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 3m
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="VarveCrashLoop", instance="n1"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="VarveCrashLoop", instance="n1"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
  - name: n1 fills its memory as it should, n2 overfills it, and n3 does not run on Linux
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_server_memory_limit_bytes{instance="n1"}', values: 100x20}
      - {series: 'varve_server_memory_limit_bytes{instance="n2"}', values: 100x20}
      - {series: 'varve_server_memory_limit_bytes{instance="n3"}', values: 100x20}
      - {series: 'process_resident_memory_bytes{instance="n1"}', values: 100x20}
      - {series: 'process_resident_memory_bytes{instance="n2"}', values: 100x20}
      - {series: 'process_resident_memory_bytes{instance="n3"}', values: 100x20}
      - {series: 'varve_server_anonymous_memory_bytes{instance="n1"}', values: 91x20}
      - {series: 'varve_server_anonymous_memory_bytes{instance="n2"}', values: 97x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="VarveMemory", instance="n2"}', value: 1}
          - {labels: '{alertname="VarveMemory", instance="n3"}', value: 1}
  - name: series explode on two shards, and memory stays short afterwards
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_tenant_culprit_refused{instance="n1", tenant="blue", metric="hits", label="path", culprit_job="api", rule="RULE"}', values: 0x6 1x13 stale}
      - {series: 'varve_tenant_culprit_series_per_second{instance="n1", tenant="blue", metric="hits", label="path", culprit_job="api", rule="RULE"}', values: 900x20 stale}
      - {series: 'varve_tenant_culprit_refused{instance="n2", tenant="blue", metric="hits", label="path", culprit_job="api", rule="RULE"}', values: 0x20 stale}
      - {series: 'varve_series_memory_short{instance="n1"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="VarveSeriesLackMemory", instance="n1"}', value: 1}
    alert_rule_test:
      - alertname: VarveSeriesExplode
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, tenant: blue, metric: hits, label: path, culprit_job: api, rule: RULE}
            exp_annotations:
              summary: A metric or a label brings many new series
              description: 'Series grow fast in the metric hits of the job api by the label path. The new series are stored.'
              action: Run `varve status`. A first load of series that you expect needs nothing.
              runbook_url: /#/manual?page=metrics/CARDINALITY&section=end-an-explosion
      - alertname: VarveSeriesExplode
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, tenant: blue, metric: hits, label: path, culprit_job: api, rule: RULE}
            exp_annotations:
              summary: A metric or a label brings many new series
              description: 'Series grow fast in the metric hits of the job api by the label path. The new series are refused. Add to metric_relabel_configs: RULE'
              action: Run `varve status`. A first load of series that you expect needs nothing.
              runbook_url: /#/manual?page=metrics/CARDINALITY&section=end-an-explosion
  - name: a move from Prometheus fires nothing
    interval: 1m
    input_series:
      - {series: 'varve_build_info{job="varve", instance="n1"}', values: 1x600}
      # An import takes half of the disk in half an hour.
      - {series: 'varve_kv_free_bytes{job="varve", instance="n1"}', values: 1000-16x30 520-0.01x570}
      - {series: 'varve_kv_reserve_bytes{job="varve", instance="n1"}', values: 10x600}
      # The first load of a large metric is followed by the usual churn.
      - {series: 'varve_tenant_culprit_refused{job="varve", instance="n1", metric="hits"}', values: 0x11 stale}
      - {series: 'varve_tenant_culprit_series_per_second{job="varve", instance="n1", metric="hits"}', values: 9000 3000 2x9 stale}
      - {series: 'prometheus_notifications_dropped_total{job="prometheus", instance="old"}', values: 0+1x600}
      - {series: 'prometheus_remote_storage_samples_failed_total{job="prometheus", instance="old"}', values: 0+1x600}
      - {series: 'alertmanager_notifications_failed_total{job="alertmanager", instance="old"}', values: 0+1x600}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[7h])
        eval_time: 7h
  - name: a disk fills steadily or in hourly steps, and notifications fail
    interval: 5m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_kv_free_bytes{instance="n1"}', values: 1000-5x90}
      - {series: 'varve_kv_free_bytes{instance="n2"}', values: 1000x11 940x11 880x11 820x11 760x11 700x11 640x11}
      - {series: 'varve_kv_reserve_bytes{instance="n1"}', values: 10x90}
      - {series: 'varve_kv_reserve_bytes{instance="n2"}', values: 10x90}
      - {series: 'alertmanager_notifications_failed_total{instance="n1"}', values: 0+1x90}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="VarveDiskFillsSoon", instance="n1"}', value: 1}
          - {labels: '{alertname="VarveNotificationsFail", instance="n1"}', value: 1}
      - expr: count(ALERTS{alertname="VarveDiskFillsSoon", alertstate="firing", instance="n2"})
        eval_time: 5h
        exp_samples:
          - {labels: '{}', value: 1}
  - name: restarts and changes of leader fire nothing
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x60}
      - {series: 'varve_server_requests_total{instance="n1", code="503"}', values: 0 0 500 900 999x55}
      - {series: 'varve_ingest_overloaded_total{instance="n1"}', values: 0 0 5 8 9x55}
      - {series: 'varve_scrape_commits_total{instance="n1", outcome="failure"}', values: 0 0 5 8 9x55}
      - {series: 'varve_query_rejected_total{instance="n1"}', values: 0 0 5 8 9x55}
      - {series: 'varve_server_failed_self_scrapes_total{instance="n1"}', values: 0 0 4 5x56}
      - {series: 'varve_ha_unfilled_samples_total{instance="n1"}', values: 0 0 2x57}
      - {series: 'varve_log_elections_total{instance="n1"}', values: 0+1x60}
      - {series: 'varve_log_failovers_total{instance="n1"}', values: 0 0 1x57}
      - {series: 'varve_forward_last_inferred_timestamp_seconds{instance="n1"}', values: 0+60x5 300x54}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 59m
  - name: the same faults fire if they last
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x60}
      - {series: 'varve_server_requests_total{instance="n1", code="503"}', values: 0+60x60}
      - {series: 'varve_server_failed_self_scrapes_total{instance="n1"}', values: 0+4x60}
      - {series: 'varve_log_failovers_total{instance="n1"}', values: 0+1x60}
      - {series: 'varve_forward_last_inferred_timestamp_seconds{instance="n1"}', values: 0+60x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples:
          - {labels: '{alertname="VarveRequestsFail"}', value: 1}
          - {labels: '{alertname="VarveSelfScrapeFails"}', value: 1}
          - {labels: '{alertname="VarveManyElections"}', value: 1}
          - {labels: '{alertname="VarveForwardingUnconfirmed"}', value: 1}
  - name: a pair has one alert through a change of leader, and only a scraped disk has a rule
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x10}
      - {series: 'varve_ha_uncertain_to_timestamp_seconds{instance="n1", pair="p"}', values: 9 9 stale}
      - {series: 'varve_kv_free_bytes{instance="n1"}', values: 1x10}
      - {series: 'varve_kv_free_bytes{instance="n2"}', values: 1x10}
      - {series: 'varve_kv_reserve_bytes{instance="n1"}', values: 2x10}
      - {series: 'varve_kv_reserve_bytes{instance="n2"}', values: 2x10}
      - {series: 'up{instance="n2"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, instance, pair) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="VarveHATimeUncertain", pair="p"}', value: 1}
          - {labels: '{alertname="VarveDiskFull", instance="n2"}', value: 1}
  - name: the alerts of the archive last until the next leader has audited, and end with their causes
    interval: 1m
    input_series:
      - {series: 'varve_build_info{instance="n1"}', values: 1x90}
      - {series: 'varve_archive_days{instance="n1", state="archived"}', values: 300x90}
      - {series: 'varve_archive_days{instance="n1", state="lost"}', values: 2x20 stale}
      - {series: 'varve_archive_days{instance="n2", state="lost"}', values: _x22 0x2 2x15 0x50}
      - {series: 'varve_archive_days{instance="n2", state="unlisted"}', values: 5x65 0x25}
      - {series: 'varve_archive_days{instance="n3", state="waiting"}', values: 1x30 0x60}
      - {series: 'varve_archive_unreachable{instance="n1"}', values: 0x15 1x6 0x68}
      - {series: 'varve_archive_unreachable{instance="n2"}', values: 0x40 1x15 0 1x15 0x20}
      - {series: 'varve_archive_expiring_folders{instance="n2"}', values: 0x30 1x35 0x25}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 24m
        exp_samples:
          - {labels: '{alertname="VarveArchiveLost"}', value: 1}
          - {labels: '{alertname="VarveArchiveWaiting"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 62m
        exp_samples:
          - {labels: '{alertname="VarveArchiveExpiring"}', value: 1}
          - {labels: '{alertname="VarveArchiveUnlisted"}', value: 1}
          - {labels: '{alertname="VarveArchiveUnreachable"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
