# collector.yaml
receivers:
  host_metrics:
    collection_interval: 15s
    scrapers:
      cpu:
      disk:
      filesystem:
      load:
      memory:
      network:
      paging:
      processes:
      system:
processors:
  resource:
    attributes:
      - {key: host.name, value: "${env:HOST_NAME}", action: upsert}
  batch:
exporters:
  otlp_http:
    endpoint: ${env:VARVE_URL}/api/v1/otlp
    retry_on_failure: {max_elapsed_time: 0s}
service:
  pipelines:
    metrics:
      receivers: [host_metrics]
      processors: [resource, batch]
      exporters: [otlp_http]
