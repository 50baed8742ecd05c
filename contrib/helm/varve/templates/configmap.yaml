{{- $config := deepCopy (.Values.config | default dict) }}
{{- range $file, $_ := .Values.rules }}
{{- $_ = set $config "rule_files" (append ($config.rule_files | default list) (printf "rules-%s" $file)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "varve.name" . }}
  {{- include "varve.metadata" . | nindent 2 }}
data:
  varve.yml: |
    {{- toYaml $config | nindent 4 }}
  {{- range $file, $rules := .Values.rules }}
  {{- dict (printf "rules-%s" $file) (kindIs "string" $rules | ternary $rules (toYaml $rules)) | toYaml | nindent 2 }}
  {{- end }}
