# One node that monitors its cluster, with node exporters.
kubernetes:
  enabled: true
  nodeExporter:
    enabled: true
