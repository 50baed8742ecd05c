{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
{{- $numbers := untilStep 1 (include "varve.shards" . | add1 | int) 1 }}
{{- range $shard := $numbers }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "varve.shardName" (list $ $shard) }}
  {{- include "varve.metadata" $ | nindent 2 }}
spec:
  maxUnavailable: 1
  {{- if gt $shard 1 }}
  # A spare is never ready, and must not hold up the drain of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "varve.shardSelector" (list $ $shard) | nindent 6 }}
  {{- else }}
  selector:
    matchLabels:
      {{- include "varve.selector" $ | nindent 6 }}
    {{- with rest $numbers }}
    # This also covers the pods of an older chart, which lack the label.
    matchExpressions:
      - {key: varve-shard, operator: NotIn, values: {{ toStrings . | toJson }}}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
