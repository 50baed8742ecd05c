{{- $name := include "varve.name" . }}
{{- $shards := include "varve.shards" . | int }}
{{- /* Only an upgrade that removes a shard gets the hook. Any other one has to work while the cluster is down. */}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "varve.shardName" (list . (add1 $shards))) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  {{- include "varve.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    # A job that has failed stays, because its log has the reason.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  activeDeadlineSeconds: 240
  template:
    metadata:
      # No Service and no budget may select this pod.
      labels:
        app.kubernetes.io/name: varve-check
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "varve.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- if index $.Values . }}
      {{- pick $.Values . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: check
          image: {{ include "varve.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - cluster
            - check
            - --shards={{ $shards }}
            # This Service leaves out the spares, which know no shards.
            - --url={{ include "varve.scheme" . }}://{{ $name }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
            {{- range .Values.cluster.hookArgs }}
            - {{ quote . }}
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 128Mi}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
      {{- with .Values.web.existingSecret }}
          volumeMounts:
            - {name: web, mountPath: /etc/varve/web, readOnly: true}
      volumes:
        - name: web
          secret:
            secretName: {{ quote . }}
      {{- end }}
{{- end }}
