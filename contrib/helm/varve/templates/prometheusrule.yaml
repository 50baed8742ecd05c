{{- if (.Values.prometheusRule | default dict).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "varve.name" . }}
  {{- include "varve.metadata" . | nindent 2 }}
    varve-release: {{ include "varve.releaseHash" . | quote }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- /* Prometheus does not serve the manual, and Varve may be down. */}}
  {{- $own := `[{][{] [$]externalURL [}][}]/#/manual[?]page=([^&]+)&section=` }}
  {{- regexReplaceAll $own (.Files.Get "files/alerts.yml") "https://github.com/varve-db/varve/blob/main/docs/${1}.md#" | fromYaml | toYaml | nindent 2 }}
{{- end }}
