{{- $name := include "varve.name" . }}
{{- $secrets := include "varve.secrets" . | fromYaml }}
{{- $protocols := include "varve.protocols" . | fromYaml }}
{{- range $protocol, $_ := $protocols }}
{{- if and (index $.Values $protocol).protectedMode (not $secrets.web) }}
{{- fail (printf "%s.enabled would refuse all clients: name users in web.existingSecret, or set %s.protectedMode=false" $protocol $protocol) }}
{{- end }}
{{- end }}
{{- if and .Values.web.tls (not $secrets.web) }}
{{- fail "web.tls needs web.existingSecret with the certificate" }}
{{- end }}
{{- $archive := .Values.archive | default dict }}
{{- $backup := .Values.backup | default dict }}
{{- if and $archive.to (not (hasPrefix "s3://" $archive.to)) (not .Values.extraVolumeMounts) }}
{{- fail "archive.to names a directory: mount it with extraVolumes and extraVolumeMounts, or use s3://bucket/path" }}
{{- end }}
{{- if and $backup.restore (or (not $backup.to) $secrets.cluster) }}
{{- fail "backup.restore needs backup.to and replicas: 1; add the other nodes after the restore" }}
{{- end }}
{{- if and $backup.to (not (hasPrefix "s3://" $backup.to)) (not $backup.existingClaim) (not .Values.extraVolumeMounts) }}
{{- fail "backup.to names a folder: mount one with backup.existingClaim, or use s3://bucket/path" }}
{{- end }}
{{- $shards := include "varve.shards" . | int }}
{{- if and (gt $shards 1) (not $secrets.cluster) }}
{{- fail "shards above 1 needs replicas: 3 or 5" }}
{{- end }}
{{- if gt (len (include "varve.shardName" (list . $shards))) 52 }}
{{- fail "the name of the highest shard has more than 52 characters: use a shorter release name or fullnameOverride" }}
{{- end }}
{{- $image := include "varve.image" . }}
{{- /* Nothing below may depend on $shards, so that a change of it restarts no pod. */}}
{{- range $shard := untilStep 1 (add1 $shards | int) 1 }}
{{- with $ }}
{{- $own := include "varve.shardSelector" (list . $shard) | fromYaml }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "varve.shardName" (list . $shard) }}
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  replicas: {{ eq $shard 1 | ternary .Values.replicas 3 }}
  serviceName: {{ $name }}-nodes
  # No node of a new cluster is ready until all have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- if eq $shard 1 }}
      {{- /* A selector cannot change. This one also matches the other shards' pods, but a StatefulSet takes only pods of its own name. */}}
      {{- include "varve.selector" . | nindent 6 }}
      {{- else }}
      {{- toYaml $own | nindent 6 }}
      {{- end }}
  template:
    metadata:
      labels:
        {{- include "varve.labels" . | nindent 8 }}
        varve-shard: {{ quote $shard }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "varve.startConfig" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "varve.serviceAccount" . }}
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range list "terminationGracePeriodSeconds" "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "affinity" }}
      {{- if index $.Values . }}
      {{- pick $.Values . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if or $secrets.cluster .Values.topologySpreadConstraints }}
      {{- $zones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints | default (list $zones) }}
        {{- $constraint := deepCopy . }}
        {{- $_ := set $constraint "labelSelector" (.labelSelector | default (dict "matchLabels" $own)) }}
        {{- list $constraint | toYaml | nindent 8 }}
        {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- toYaml $own | nindent 20 }}
            - weight: 10
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "varve.selector" . | nindent 20 }}
      {{- end }}
      {{- if $backup.restore }}
      initContainers:
        - name: restore
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - restore
            - --if-empty
            - --storage.path=/data
            - {{ printf "--from=%s" $backup.to | quote }}
            - {{ printf "--backup=%s" $backup.restore | quote }}
            {{- range $flag, $value := $backup.s3 }}
            - {{ printf "--s3.%s=%v" $flag $value | quote }}
            {{- end }}
          {{- include "varve.environment" . | trim | nindent 10 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            {{- include "varve.mounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: varve
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --storage.path=/data
            - --http.listen=:7480
            - --config.file=/etc/varve/config/varve.yml
            - --config.auto-reload
            {{- if $secrets.cluster }}
            - --cluster.join={{ include "varve.nodes" . }}
            - --cluster.secret-file=/etc/varve/cluster/secret
            {{- end }}
            {{- if gt $shard 1 }}
            - --cluster.shard={{ $shard }}
            - --cluster.address=$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.cluster.domain }}:7481
            {{- end }}
            {{- if $secrets.region }}
            - --region.name={{ .Values.region.name }}
            - --region.listen=:7482
            - --region.secret-file=/etc/varve/region/secret
            {{- with .Values.region.peers }}
            - {{ printf "--region.peers=%s" (join "," .) | quote }}
            {{- end }}
            {{- end }}
            {{- if $secrets.web }}
            - --web.config.file=/etc/varve/web/web.yml
            {{- end }}
            {{- with .Values.web.externalUrl }}
            - {{ printf "--web.external-url=%s" . | quote }}
            {{- end }}
            {{- if $secrets.alertmanager }}
            - --alertmanager.config.file=/etc/varve/alertmanager/alertmanager.yml
            {{- end }}
            {{- if $.Values.otlpGrpc }}
            - --otlp.grpc-listen=:4317
            {{- end }}
            {{- range $protocol, $port := $protocols }}
            - --{{ $protocol }}.listen=:{{ $port }}
            - --{{ $protocol }}.protected-mode={{ (index $.Values $protocol).protectedMode }}
            {{- end }}
            {{- if and $.Values.redis.enabled $.Values.redis.cluster }}
            - --redis.cluster-listen=:6380
            {{- end }}
            {{- if $backup.to }}
            {{- range $flag, $value := pick $backup "to" "schedule" "keep" }}
            - {{ printf "--backup.%s=%v" $flag $value | quote }}
            {{- end }}
            {{- range $flag, $value := $backup.s3 }}
            - {{ printf "--backup.s3.%s=%v" $flag $value | quote }}
            {{- end }}
            {{- end }}
            {{- if $archive.to }}
            - {{ printf "--archive.to=%s" $archive.to | quote }}
            {{- end }}
            {{- /* archive.to may also be in config or extraArgs. */}}
            {{- range $flag, $value := $archive.s3 }}
            - {{ printf "--archive.s3.%s=%v" $flag $value | quote }}
            {{- end }}
            {{- with $archive.after }}
            - {{ printf "--archive.after=%s" . | quote }}
            {{- end }}
            {{- with include "varve.monitorFlags" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "varve.environment" . | trim | nindent 10 }}
          ports:
            - {name: http, containerPort: 7480}
            {{- if $.Values.otlpGrpc }}
            - {name: otlp-grpc, containerPort: 4317}
            {{- end }}
            {{- if $secrets.cluster }}
            - {name: cluster, containerPort: 7481}
            - {name: cluster-udp, containerPort: 7481, protocol: UDP}
            {{- end }}
            {{- if $secrets.region }}
            - {name: region, containerPort: 7482}
            {{- end }}
            {{- range $protocol, $port := $protocols }}
            - {name: {{ $protocol }}, containerPort: {{ $port }}}
            {{- end }}
            {{- if and $.Values.redis.enabled $.Values.redis.cluster }}
            - {name: redis-cluster, containerPort: 6380}
            {{- end }}
          {{- if .Values.probes.enabled }}
          livenessProbe:
            httpGet: {path: /-/healthy, port: http, scheme: {{ include "varve.scheme" . | upper }}}
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: "/-/ready{{ if .Values.probes.strict }}?strict=true{{ end }}", port: http, scheme: {{ include "varve.scheme" . | upper }}}
            timeoutSeconds: 5
            periodSeconds: 5
            {{- if $secrets.cluster }}
            {{- /* Not minReadySeconds: many versions of Kubernetes ignore it in the rollout of a Parallel set. */}}
            initialDelaySeconds: {{ dig "dnsCacheSeconds" 30 .Values.cluster }}
            {{- end }}
          {{- end }}
          {{- /* Kubernetes refuses a sleep that is longer than the grace period, which is 30 s by default. */}}
          {{- $hasTimeToSleep := gt (.Values.terminationGracePeriodSeconds | default 30 | int) 5 }}
          {{- if and $hasTimeToSleep (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
          # The server goes on responding until the Services have dropped the pod.
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          {{- end }}
          {{- if semverCompare ">=1.33-0" .Capabilities.KubeVersion.Version }}
          # The server reads its memory limit only at its start.
          resizePolicy:
            - {resourceName: memory, restartPolicy: RestartContainer}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            {{- include "varve.mounts" . | nindent 12 }}
            - {name: config, mountPath: /etc/varve/config, readOnly: true}
            {{- range $i, $map := .Values.ruleConfigMaps }}
            - {name: rules-{{ $i }}, mountPath: /etc/varve/rules/{{ $map }}, readOnly: true}
            {{- end }}
            {{- range $folder, $_ := $secrets }}
            - {name: {{ $folder }}, mountPath: /etc/varve/{{ $folder }}, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap:
            name: {{ $name }}
        {{- range $i, $map := .Values.ruleConfigMaps }}
        - name: rules-{{ $i }}
          configMap:
            name: {{ quote $map }}
            optional: true # Varve runs without these rules, and its status says so.
        {{- end }}
        {{- range $folder, $secret := $secrets }}
        - name: {{ $folder }}
          secret:
            secretName: {{ quote $secret }}
        {{- end }}
        {{- with $backup.existingClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
{{- end }}
{{- end }}
