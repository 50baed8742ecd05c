# Written for this test, in the shape that the Prometheus Operator generates for kube-prometheus.
global:
  scrape_interval: 30s
  evaluation_interval: 30s
  external_labels:
    prometheus: monitoring/k8s
    prometheus_replica: prometheus-k8s-0
  keep_dropped_targets: 100
  query_log_file: /var/log/prometheus/queries
runtime:
  gogc: 75
rule_files:
- /etc/prometheus/rules/prometheus-k8s-rulefiles-0/*.yaml
- /etc/prometheus/rules/prometheus-k8s-rulefiles-1/*.yaml
scrape_configs:
- job_name: serviceMonitor/monitoring/alertmanager/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpoints
    namespaces:
      names:
      - monitoring
  enable_http2: true
  metric_relabel_configs: []
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (alertmanager);true
  - {action: keep, source_labels: [__meta_kubernetes_endpoint_port_name], regex: web}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/coredns/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - kube-system
  scrape_interval: 15s
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (coredns);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/grafana/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - monitoring
  basic_auth: {username: metrics, password: hidden-1}
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (grafana);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: http}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kube-apiserver/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - default
  scheme: https
  tls_config: {insecure_skip_verify: false, ca_file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt, server_name: kubernetes}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  metric_relabel_configs:
  - source_labels: [__name__, le]
    regex: apiserver_.+_bucket;(0\.15|[2-9]|[0-9]{2})(\.0)?
    action: drop
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kube-apiserver);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kube-controller-manager/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - kube-system
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kube-controller-manager);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https-metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kube-scheduler/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - kube-system
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  metrics_path: /metrics/slis
  scrape_interval: 5s
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kube-scheduler);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https-metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kube-state-metrics/0
  honor_labels: true
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - monitoring
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  scrape_timeout: 30s
  sample_limit: 500000
  body_size_limit: 100MB
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kube-state-metrics);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https-main}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kubelet/0
  honor_labels: true
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - kube-system
    attach_metadata:
      node: true
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kubelet);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https-metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/kubelet/1
  honor_labels: true
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - kube-system
  scheme: https
  tls_config: {insecure_skip_verify: true}
  bearer_token_file: /var/run/secrets/kubernetes.io/serviceaccount/token
  metrics_path: /metrics/cadvisor
  honor_timestamps: true
  track_timestamps_staleness: true
  metric_relabel_configs:
  - {source_labels: [id, pod], separator: ;, regex: .+;, action: drop}
  - {target_label: image, replacement: ""}
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (kubelet);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https-metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/node-exporter/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - monitoring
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
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/prometheus-operator/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - monitoring
  authorization: {type: Bearer, credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (prometheus-operator);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: https}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: serviceMonitor/monitoring/prometheus/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: endpointslice
    namespaces:
      names:
      - monitoring
  scrape_native_histograms: true
  always_scrape_classic_histograms: true
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_service_label_app_kubernetes_io_name
    - __meta_kubernetes_service_labelpresent_app_kubernetes_io_name
    regex: (prometheus);true
  - {action: keep, source_labels: [__meta_kubernetes_endpointslice_port_name], regex: web}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_service_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: podMonitor/monitoring/shop/0
  honor_labels: false
  kubernetes_sd_configs:
  - role: pod
    namespaces:
      names:
      - shop
    selectors:
    - role: pod
      label: tier in (web,api)
  fallback_scrape_protocol: PrometheusText0.0.4
  relabel_configs:
  - {source_labels: [job], target_label: __tmp_prometheus_job_name}
  - action: keep
    source_labels:
    - __meta_kubernetes_pod_label_app_kubernetes_io_name
    - __meta_kubernetes_pod_labelpresent_app_kubernetes_io_name
    regex: (shop);true
  - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: metrics}
  - {action: drop, source_labels: [__meta_kubernetes_pod_phase], regex: (Failed|Succeeded)}
  - source_labels: [__meta_kubernetes_pod_name]
    target_label: job
    replacement: ${1}
  - {source_labels: [__address__, __tmp_hash], target_label: __tmp_hash, regex: (.+);, replacement: $1, action: replace}
  - {source_labels: [__tmp_hash], target_label: __tmp_hash, modulus: 1, action: hashmod}
  - source_labels: [__tmp_hash, __tmp_disable_sharding]
    regex: 0;|.+;.+
    action: keep
- job_name: probe/monitoring/site
  metrics_path: /probe
  params:
    module:
    - http_2xx
  static_configs:
  - targets:
    - https://shop.example/health?deep=1
  relabel_configs:
  - {source_labels: [__address__], target_label: __param_target}
  - target_label: __address__
    replacement: blackbox-exporter.monitoring.svc:19115
storage:
  tsdb:
    out_of_order_time_window: 0s
  exemplars:
    max_exemplars: 100000
alerting:
  alert_relabel_configs:
  - action: labeldrop
    regex: prometheus_replica
  alertmanagers:
  - path_prefix: /
    scheme: http
    api_version: v2
    authorization: {credentials: hidden-2}
    kubernetes_sd_configs:
    - role: endpointslice
      namespaces: {names: [monitoring]}
    relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_service_name], regex: alertmanager-main}
remote_write:
- url: https://metrics.example/api/v1/write
  bearer_token: hidden-3
otlp:
  promote_resource_attributes: [service.name]
