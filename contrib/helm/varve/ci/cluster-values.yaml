# Three nodes that are watched by the Prometheus Operator and serve Redis clients.
replicas: 3
serviceMonitor:
  enabled: true
redis:
  enabled: true
  protectedMode: false
