groups:
  - name: g
    interval: 1h
    rules:
      - {record: "job:load:sum", expr: sum(load)}
      - {alert: Loaded, expr: load > 1}
