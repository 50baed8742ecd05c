# Workloads that must each page once.
apiVersion: apps/v1
kind: Deployment
metadata: {name: hungry}
spec:
  replicas: 2
  selector: {matchLabels: {app: hungry}}
  template:
    metadata: {labels: {app: hungry}}
    spec:
      containers:
        - name: main
          image: busybox:1.37
          command: [sh, -c, "sleep 5; exec busybox dd if=/dev/zero of=/dev/null bs=200M"]
          resources: {limits: {memory: 32Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: exits}
spec:
  selector: {matchLabels: {app: exits}}
  template:
    metadata: {labels: {app: exits}}
    spec:
      containers: [{name: main, image: "busybox:1.37", command: [sh, -c, exit 3]}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: "busybox:1.37", command: [sh, -c, exit 1]}]
