# One node that finds pods, scrapes them, evaluates rules and sends notifications.
rbac:
  create: true
config:
  retention: {time: 180d}
  scrape_configs:
    - job_name: pods
      sample_limit: 1000000
      kubernetes_sd_configs:
        - role: pod
      relabel_configs:
        - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape]
          action: keep
          regex: "true"
        - source_labels: [__meta_kubernetes_namespace]
          target_label: namespace
        - source_labels: [__meta_kubernetes_pod_name]
          target_label: pod
rules:
  targets.yml:
    groups:
      - name: targets
        rules:
          - alert: TargetDown
            expr: up == 0
            for: 5m
            annotations:
              summary: "{{ $labels.pod }} does not respond"
alertmanager:
  config:
    route: {receiver: pager}
    receivers:
      - name: pager
        webhook_configs:
          - url: http://pager.example/alerts
