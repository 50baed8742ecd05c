# With the guide's file: the Collector also passes on the metrics of SDKs.
receivers:
  host_metrics:
    collection_interval: 2s
  otlp:
    protocols:
      http:
        endpoint: ${env:LISTEN}
service:
  pipelines:
    metrics/applications:
      receivers: [otlp]
      processors: [batch]
      exporters: [otlp_http]
