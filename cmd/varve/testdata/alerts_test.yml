# Unit tests of the alerts for shards in docs/alerts.yml.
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
