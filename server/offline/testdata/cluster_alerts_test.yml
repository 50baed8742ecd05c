rule_files: [../../../docs/alerts.yml]
evaluation_interval: 1m
tests:
  - name: short faults meet each round, or are the last sample of a node
    interval: 15s
    input_series:
      - {series: 'varve_cluster_leaderless_groups{instance="a"}', values: 0 0 0 0 2 0 0 0 2 0 0 0 2}
      - {series: 'varve_cluster_members{instance="a",state="down"}', values: 0 0 0 0 1 1 0 1 1 1 0 1 1}
    promql_expr_test:
      - {expr: 'last_over_time(ALERTS{alertname=~"VarveNo(Leader|deDown)",alertstate="firing"}[10m])', eval_time: 8m}
  - name: faults last from the first minute on
    interval: 15s
    input_series:
      - {series: 'varve_cluster_leaderless_groups{instance="a"}', values: 0x3 2x12}
      - {series: 'varve_cluster_members{instance="a",state="down"}', values: 0x3 1x12}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertname=~"VarveNo(Leader|deDown)",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="VarveNoLeader"}', value: 1}]
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="VarveNoLeader"}', value: 1}, {labels: '{alertname="VarveNodeDown"}', value: 1}]
  - name: the last samples of a dead leader neither begin nor hold a page
    interval: 15s
    input_series:
      - {series: 'varve_cluster_ready{instance="a"}', values: 1x12}
      - {series: 'varve_cluster_ready{instance="b"}', values: 1x40}
      - {series: 'varve_cluster_shard_detour{instance="a",shard="3"}', values: 1x12}
      - {series: 'varve_cluster_shard_detour{instance="b",shard="3"}', values: _x13 0x27}
      - {series: 'varve_cluster_shard_leaderless{instance="a",shard="2"}', values: 0x11 1}
      - {series: 'varve_cluster_shard_leaderless{instance="b",shard="2"}', values: _x13 0x27}
      - {series: 'varve_cluster_members{instance="a",state="down"}', values: 1x12}
      - {series: 'varve_cluster_lag_entries{instance="a",node="c"}', values: 518x12}
    promql_expr_test:
      - expr: &cluster count by (alertname, alertstate) (ALERTS{alertname!="VarveDown"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="VarveShardOnDetour",alertstate="firing"}', value: 1}
          - {labels: '{alertname="VarveShardWithoutMajority",alertstate="pending"}', value: 1}
          - {labels: '{alertname="VarveNodeDown",alertstate="firing"}', value: 1}
          - {labels: '{alertname="VarveNodeBehind",alertstate="pending"}', value: 1}
      - {expr: *cluster, eval_time: 4m}
  - name: a node that reports only every two minutes still pages
    interval: 2m
    input_series:
      - {series: 'varve_cluster_ready{instance="a"}', values: 1x10}
      - {series: 'varve_cluster_lag_entries{instance="a",node="c"}', values: 518x10}
    promql_expr_test:
      - {expr: *cluster, eval_time: 11m, exp_samples: [{labels: '{alertname="VarveNodeBehind",alertstate="firing"}', value: 1}]}
  - name: elections count for each shard, and those of nodes that name no shard count for all
    interval: 1m
    input_series:
      - {series: 'varve_log_failovers_total{cluster="calm",instance="a",group="1",shard="1"}', values: 0x5 4x60}
      - {series: 'varve_log_failovers_total{cluster="calm",instance="d",group="1",shard="2"}', values: 0x5 3x60}
      - {series: 'varve_log_failovers_total{cluster="calm",instance="g",group="1",shard="3"}', values: 0x5 3x60}
      - {series: 'varve_log_failovers_total{cluster="one",instance="a",group="1",shard="2"}', values: 0x5 4x60}
      - {series: 'varve_log_failovers_total{cluster="one",instance="b",group="1",shard="2"}', values: 0x5 4x60}
      - {series: 'varve_log_failovers_total{cluster="one",instance="b",group="2",shard="2"}', values: 0x5 8x60}
      - {series: 'varve_log_failovers_total{cluster="one",instance="c",group="1"}', values: 0x65}
      - {series: 'varve_log_failovers_total{cluster="mixed",instance="a",group="1",shard="1"}', values: 0x5 4x60}
      - {series: 'varve_log_failovers_total{cluster="mixed",instance="b",group="1"}', values: 0x5 4x60}
      - {series: 'varve_log_failovers_total{cluster="old",instance="a",group="1"}', values: 0x5 8x60}
    promql_expr_test:
      - expr: count by (cluster, shard) (ALERTS{alertname="VarveManyElections"})
        eval_time: 30m
        exp_samples:
          - {labels: '{cluster="one",shard="2"}', value: 1}
          - {labels: '{cluster="mixed"}', value: 1}
          - {labels: '{cluster="old"}', value: 1}
