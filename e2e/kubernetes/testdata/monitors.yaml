# A program as a chart installs it under the Prometheus Operator. Its pod also has the annotation.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  metrics: |
    orders 42
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  labels: {app: web}
  annotations: {prometheus.io/scrape: "true"}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: pages, configMap: {name: web}}]
  containers:
    - name: main
      image: busybox:1.37
      command: [busybox, httpd, -f, -p, "9100", -h, /www]
      volumeMounts: [{name: pages, mountPath: /www}]
      ports: [{name: http, containerPort: 9100}]
---
apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec:
  selector: {app: web}
  ports: [{name: http, port: 9100}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: web, labels: {release: kube-prometheus-stack}}
spec:
  selector: {matchLabels: {app: web}}
  endpoints: [{port: http}]
  fallbackScrapeProtocol: PrometheusText0.0.4
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: web}
spec:
  groups:
    - name: web
      rules: [{record: "service:orders:sum", expr: "sum by (namespace, service) (orders)"}]
---
# The guide's selector leaves this one out.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: old-stack
  labels: {release: kube-prometheus-stack, app.kubernetes.io/instance: kube-prometheus-stack}
spec:
  selector: {matchLabels: {app: web}}
  podMetricsEndpoints: [{port: http}]
  fallbackScrapeProtocol: PrometheusText0.0.4
