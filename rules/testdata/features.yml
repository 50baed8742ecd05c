# What the public rules of the differential test do not use.
groups:
  - name: offset
    query_offset: 90s
    labels: {team: group, tier: web}
    rules:
      - record: job:load:sum
        expr: sum by (job) (load)
        labels: {team: rule, tier: ""}
      - record: clock
        expr: time()
      - alert: Kept
        expr: load > 30 or other_load > 30
        for: 2m
        keep_firing_for: 4m
        annotations:
          total: '{{ range query "job:load:sum" }}{{ .Value }}{{ end }}'
          broken: '{{ humanize $labels.job }}'
      - alert: Flapping
        expr: minute() % 7 < 2
        keep_firing_for: 3m
      - alert: ByValue
        expr: load
        labels: {level: '{{ if gt $value 50.0 }}high{{ else }}low{{ end }}'}
      - record: alerts:count
        expr: count by (alertstate) (ALERTS{tier="web"})
  - name: limited
    limit: 1
    rules:
      - {record: busy, expr: load > 20}
      - {alert: Busy, expr: load > 20, for: 1m}
  - name: colliding
    rules:
      - {record: same, expr: load > 20, labels: {instance: x, pod: x}}
      - {alert: Same, expr: load > 20, labels: {instance: x, pod: x}}
      - {alert: Twin, expr: 'load{instance="a"} > 20', for: 2m}
      - {alert: Twin, expr: 'load{instance="b"} < 20', for: 3m}
