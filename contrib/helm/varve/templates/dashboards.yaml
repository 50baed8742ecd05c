{{- if (.Values.dashboards | default dict).enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "varve.name" . }}-dashboards
  {{- include "varve.metadata" . | nindent 2 }}
    {{- with .Values.dashboards.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  {{- /* Grafana's sidecar puts the files of all ConfigMaps into one folder. */}}
  varve-{{ base $path }}: {{ $.Files.Get $path | fromJson | toJson | quote }}
  {{- end }}
{{- end }}
