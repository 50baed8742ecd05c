{{- $config := deepCopy (.Values.config | default dict) }}
{{- $files := dict }}
{{- range $file, $rules := .Values.rules }}
{{- $_ := set $files (printf "rules-%s" $file) (kindIs "string" $rules | ternary $rules (toYaml $rules)) }}
{{- end }}
{{- include "varve.setDefault" (list $config "rules" "own-alerts" (not (not (.Values.alerts | default dict).enabled))) }}
{{- $patterns := keys $files | sortAlpha }}
{{- range .Values.ruleConfigMaps }}
{{- $patterns = append $patterns (printf "../rules/%s/*" .) }}
{{- end }}
{{- with $patterns }}
{{- $_ := set $config "rule_files" (concat ($config.rule_files | default list) .) }}
{{- end }}
{{- if (.Values.kubernetes | default dict).enabled }}
{{- include "varve.addKubernetes" (list . $config) }}
{{- end }}
{{- /* No browser resolves a pod's name. This address works during the port-forward of the notes. Flags override it. */}}
{{- $hasPrefix := list .Values.config .Values.extraArgs .Values.extraEnv | toJson | regexMatch "(?i)route[-_]prefix" }}
{{- if not $hasPrefix }}
{{- include "varve.setDefault" (list $config "web" "external-url" (printf "%s://localhost:7480" (include "varve.scheme" .))) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "varve.name" . }}
  {{- include "varve.metadata" . | nindent 2 }}
data:
  varve.yml: |
    {{- toYaml $config | nindent 4 }}
  {{- with $files }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
