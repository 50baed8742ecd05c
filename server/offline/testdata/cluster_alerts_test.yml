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
