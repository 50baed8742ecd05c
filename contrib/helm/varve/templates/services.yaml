apiVersion: v1
kind: Service
metadata:
  name: {{ include "varve.name" . }}
  {{- include "varve.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "varve.selector" . | nindent 4 }}
  ports:
    - {name: http, targetPort: http, port: {{ .Values.service.port }}}
    {{- if .Values.otlpGrpc }}
    - {name: otlp-grpc, targetPort: otlp-grpc, port: 4317}
    {{- end }}
    {{- range $protocol, $_ := include "varve.protocols" . | fromYaml }}
    - {name: {{ $protocol }}, targetPort: {{ $protocol }}, port: {{ (index $.Values $protocol).port }}}
    {{- end }}
    {{- if and $.Values.redis.enabled $.Values.redis.cluster }}
    - {name: redis-cluster, targetPort: redis-cluster, port: 6380}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "varve.name" . }}-write
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  # A node takes samples while it replays its log, before it is ready for queries.
  publishNotReadyAddresses: true
  selector:
    {{- include "varve.selector" . | nindent 4 }}
  ports:
    - {name: http, targetPort: http, port: {{ .Values.service.port }}}
    {{- if .Values.otlpGrpc }}
    - {name: otlp-grpc, targetPort: otlp-grpc, port: 4317}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "varve.name" . }}-nodes
  {{- include "varve.metadata" . | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  # The nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "varve.selector" . | nindent 4 }}
  ports:
    - {name: http, targetPort: http, port: 7480}
    {{- if gt (int .Values.replicas) 1 }}
    - {name: cluster, targetPort: cluster, port: 7481}
    - {name: cluster-udp, targetPort: cluster-udp, port: 7481, protocol: UDP}
    {{- end }}
{{- if (.Values.region | default dict).name }}
{{- $service := .Values.region.service | default dict }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "varve.name" . }}-region
  {{- include "varve.metadata" . | nindent 2 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "LoadBalancer" }}
  selector:
    {{- include "varve.selector" . | nindent 4 }}
  ports:
    - {name: region, targetPort: region, port: {{ $service.port | default 7482 }}}
{{- end }}
