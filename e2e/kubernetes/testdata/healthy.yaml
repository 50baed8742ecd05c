# Workloads that must not page. Each running pod with the annotation is one target.
apiVersion: v1
kind: ConfigMap
metadata: {name: pages}
data:
  metrics: |
    answer 42
---
# A second port and a sidecar.
apiVersion: v1
kind: Pod
metadata:
  name: sidecar
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9100"}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: pages, configMap: {name: pages}}]
  containers:
    - name: main
      image: busybox:1.37
      command: [busybox, httpd, -f, -p, "9100", -h, /www]
      volumeMounts: [{name: pages, mountPath: /www}]
      ports: [{containerPort: 9100}, {containerPort: 8080}]
    - {name: sidecar, image: "busybox:1.37", command: [sleep, "86400"]}
---
# Only the annotation has the port.
apiVersion: v1
kind: Pod
metadata:
  name: undeclared
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9100"}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: pages, configMap: {name: pages}}]
  containers:
    - name: main
      image: busybox:1.37
      command: [busybox, httpd, -f, -p, "9100", -h, /www]
      volumeMounts: [{name: pages, mountPath: /www}]
---
# Only the container has the port.
apiVersion: v1
kind: Pod
metadata:
  name: declared
  annotations: {prometheus.io/scrape: "true"}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: pages, configMap: {name: pages}}]
  containers:
    - name: main
      image: busybox:1.37
      command: [busybox, httpd, -f, -p, "9100", -h, /www]
      volumeMounts: [{name: pages, mountPath: /www}]
      ports: [{containerPort: 9100}]
    - {name: sidecar, image: "busybox:1.37", command: [sleep, "86400"]}
---
# Another path.
apiVersion: v1
kind: Pod
metadata:
  name: path
  annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9100", prometheus.io/path: /own/metrics}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: pages, configMap: {name: pages}}]
  containers:
    - name: main
      image: busybox:1.37
      command: [busybox, httpd, -f, -p, "9100", -h, /www]
      volumeMounts: [{name: pages, mountPath: /www/own}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: finished}
spec:
  template:
    metadata:
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9100"}
    spec:
      restartPolicy: Never
      containers: [{name: main, image: "busybox:1.37", command: [sh, -c, exit 0]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: "busybox:1.37", command: [sleep, "86400"]}]
