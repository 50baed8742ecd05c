{{- $name := include "varve.name" . }}
{{- if and (gt (int .Values.replicas) 1) (not .Values.cluster.existingSecret) }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-cluster
  {{- include "varve.metadata" . | nindent 2 }}
# A pod that restarted with another secret could not rejoin the others.
immutable: true
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $installed | quote }}
{{- end }}
{{- if and .Values.alertmanager.config (not .Values.alertmanager.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-alertmanager
  {{- include "varve.metadata" . | nindent 2 }}
data:
  alertmanager.yml: {{ toYaml .Values.alertmanager.config | b64enc | quote }}
{{- end }}
