{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "varve.name" . }}
  {{- include "varve.metadata" . | nindent 2 }}
    varve-release: {{ include "varve.releaseHash" . | quote }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "varve.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    {{- mergeOverwrite (dict "port" "http" "scheme" (include "varve.scheme" .)) .Values.serviceMonitor.endpoint | list | toYaml | nindent 4 }}
{{- end }}
