# A webhook that appends the body of each notification to /received/bodies.
apiVersion: v1
kind: ConfigMap
metadata: {name: webhook}
data:
  receive: |
    #!/bin/sh
    body=$(busybox head -c "$CONTENT_LENGTH")
    printf '%s\n' "$body" >>/received/bodies
    printf 'Content-Type: text/plain\r\n\r\n'
---
apiVersion: v1
kind: Service
metadata: {name: webhook}
spec:
  selector: {app: webhook}
  ports: [{port: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: webhook, labels: {app: webhook}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 65535, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: webhook
      image: busybox:1.37
      command: [sh, -c, ": >/received/bodies; exec busybox httpd -f -p 8080 -h /www"]
      resources: {requests: {cpu: 10m}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts:
        - {name: script, mountPath: /www/cgi-bin}
        - {name: received, mountPath: /received}
  volumes:
    - {name: script, configMap: {name: webhook, defaultMode: 0755}}
    - {name: received, emptyDir: {}}
