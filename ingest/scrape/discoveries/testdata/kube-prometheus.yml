# The shape of the file that kube-prometheus generates, cut down to one job, with remote_write and storage added.
global:
  scrape_interval: 30s
  evaluation_interval: 30s
  external_labels:
    prometheus: monitoring/k8s
    prometheus_replica: prometheus-k8s-0
rule_files:
- /etc/prometheus/rules/prometheus-k8s-rulefiles-0/*.yaml
scrape_configs:
- job_name: serviceMonitor/monitoring/node-exporter/0
  kubernetes_sd_configs:
  - role: endpoints
    namespaces: {names: [monitoring]}
  scrape_interval: 15s
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (node-exporter);true
  - {action: keep, source_labels: [__meta_kubernetes_endpoint_port_name], regex: https}
  - source_labels: [__meta_kubernetes_endpoint_address_target_kind, __meta_kubernetes_endpoint_address_target_name]
    regex: Pod;(.*)
    replacement: ${1}
    target_label: pod
  - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
  - {source_labels: [__meta_kubernetes_service_name], target_label: service}
  - {source_labels: [__meta_kubernetes_pod_container_name], target_label: container}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - {source_labels: [__meta_kubernetes_service_label_app_kubernetes_io_name], regex: (.+), target_label: job}
  - {target_label: endpoint, replacement: https}
  - {source_labels: [__meta_kubernetes_pod_node_name], target_label: instance}
  - {action: hashmod, source_labels: [__address__], modulus: 1, target_label: __tmp_hash}
  - {action: keep, source_labels: [__tmp_hash], regex: 0}
alerting:
  alert_relabel_configs:
  - {action: labeldrop, regex: prometheus_replica}
  alertmanagers:
  - api_version: v2
    kubernetes_sd_configs:
    - role: endpoints
      namespaces: {names: [monitoring]}
    relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_service_name], regex: alertmanager-main}
    - {action: keep, source_labels: [__meta_kubernetes_endpoint_port_name], regex: web}
storage:
  tsdb: {out_of_order_time_window: 10m}
remote_write:
- url: https://metrics.example/api/v1/write
