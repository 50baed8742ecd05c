# The Collector merges this file into the guide's.
receivers:
  host_metrics: {collection_interval: 2s}
exporters:
  otlp_grpc:
    endpoint: ${env:GRPC}
    tls: {insecure: true}
  prometheus_remote_write:
    endpoint: ${env:VARVE_URL}/collector-rw1
    resource_to_telemetry_conversion: {enabled: true}
service:
  pipelines:
    metrics:
      exporters: [otlp_grpc, prometheus_remote_write]
