# One node that monitors its cluster, and has a job and a rule of its own.
kubernetes:
  enabled: true
config:
  retention: {time: 180d, size: 16GiB}
  scrape_configs:
    - job_name: router
      static_configs:
        - targets: ["router.example:9100"]
rules:
  targets.yml:
    groups:
      - name: targets
        rules:
          - alert: RouterDown
            expr: up{job="router"} == 0
            for: 5m
            annotations:
              summary: "{{ $labels.instance }} does not respond"
alertmanager:
  config:
    route: {receiver: pager}
    receivers:
      - name: pager
        webhook_configs:
          - url: http://pager.example/alerts
