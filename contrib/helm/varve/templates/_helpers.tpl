{{/* The labels of a StatefulSet's pods leave 52 characters for its name. */}}
{{- define "varve.name" -}}
{{- $name := contains "varve" .Release.Name | ternary .Release.Name (printf "%s-varve" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "varve.selector" -}}
app.kubernetes.io/name: varve
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* An upgrade with --reuse-values may lack the value. */}}
{{- define "varve.shards" -}}
{{- .Values.shards | default 1 | int -}}
{{- end -}}

{{/* The name of a shard's StatefulSet and budget. It takes the root and the shard's number. */}}
{{- define "varve.shardName" -}}
{{- include "varve.name" (first .) }}{{ if gt (int (last .)) 1 }}-shard{{ last . }}{{ end -}}
{{- end -}}

{{/* The labels that select a shard's pods. It takes the root and the shard's number. */}}
{{- define "varve.shardSelector" -}}
{{ include "varve.selector" (first .) }}
varve-shard: {{ last . | quote }}
{{- end -}}

{{- define "varve.image" -}}
{{- $image := .Values.image -}}
{{- if regexMatch "@.*:" $image.repository -}}
{{- fail "image.repository has a digest: put the part behind @ into image.digest" -}}
{{- else if $image.digest -}}
{{- $image.repository }}{{ with $image.tag }}:{{ . }}{{ end }}@{{ $image.digest -}}
{{- else -}}
{{- printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}

{{/* The bytes of a quantity. Kubernetes rewrites one, such as 1.5Gi to 1536Mi. */}}
{{- define "varve.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 -}}
{{- mulf (trimSuffix $unit (toString .)) (get $factors $unit | default 1) | ceil | int64 -}}
{{- end -}}

{{- define "varve.labels" -}}
{{ include "varve.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* Namespace and labels of an object. More labels may follow. */}}
{{- define "varve.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "varve.labels" . | nindent 2 }}
{{- end -}}

{{- define "varve.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "varve.name" .) "default") -}}
{{- end -}}

{{/* Not empty if a job or a set of Alertmanagers in config asks this cluster's API server, as the pod's account. */}}
{{- define "varve.discoversInCluster" -}}
{{- $config := .Values.config | default dict }}
{{- /* A section of the wrong type is left to varve check-config, which names it. */}}
{{- $alertmanagers := kindIs "map" $config.alerting | ternary $config.alerting dict }}
{{- range list $config.scrape_configs $alertmanagers.alertmanagers }}
{{- range kindIs "slice" . | ternary . list }}
{{- if and (kindIs "map" .) (kindIs "slice" .kubernetes_sd_configs) }}
{{- range .kubernetes_sd_configs }}
{{- if and (kindIs "map" .) (not .api_server) (not .kubeconfig_file) }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "varve.scheme" -}}
{{- .Values.web.tls | ternary "https" "http" -}}
{{- end -}}

{{/* The DNS names of shard 1's pods, separated by commas. */}}
{{- define "varve.nodes" -}}
{{- $name := include "varve.name" . -}}
{{- range $i := until (int .Values.replicas) -}}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.cluster.domain }}
{{- end -}}
{{- end -}}

{{/* The Secrets that the pods mount, by their folder below /etc/varve. */}}
{{- define "varve.secrets" -}}
{{- $name := include "varve.name" . -}}
{{- if gt (int .Values.replicas) 1 }}
cluster: {{ .Values.cluster.existingSecret | default (printf "%s-cluster" $name) | quote }}
{{- end }}
{{- if or .Values.alertmanager.config .Values.alertmanager.existingSecret }}
alertmanager: {{ .Values.alertmanager.existingSecret | default (printf "%s-alertmanager" $name) | quote }}
{{- end }}
{{- if (.Values.region | default dict).name }}
region: {{ required "region.name needs region.existingSecret, with the secret of all regions" .Values.region.existingSecret | quote }}
{{- end }}
{{- with .Values.web.existingSecret }}
web: {{ quote . }}
{{- end }}
{{- end -}}

{{/* What a running node takes over from its file. A test compares this with the reference of settings. */}}
{{- define "varve.reloaded" -}}
global alerting rule_files scrape_config_files scrape_configs write_relabel_configs remote_write limits retention.policies
forward.tenants config.strict forward.max-queue-bytes log.level redis.durability redis.eviction redis.policies region.peers
region.tenants retention.time retention.size retention.min-time retention.grace rules.max-per-tenant scrape.out-of-order-window
storage.month-copies web.trace-url otlp.translation-strategy otlp.promote-resource-attributes otlp.ignore-resource-attributes
otlp.keep-identifying-resource-attributes otlp.label-name-underscore-sanitization otlp.label-name-preserve-multiple-underscores
otlp.separate-resources otlp.promote-scope otlp.convert-histograms-to-nhcb rules.host-alerts rules.service-alerts rules.own-alerts
rules.kubernetes-alerts
{{- end -}}

{{/* The part of config that a node reads only when it starts. */}}
{{- define "varve.startConfig" -}}
{{- $config := deepCopy (.Values.config | default dict) }}
{{- range $name := regexSplit "\\s+" (include "varve.reloaded" .) -1 }}
{{- $_ := unset $config $name }}
{{- $path := splitn "." 2 $name }}
{{- $section := get $config $path._0 }}
{{- if and $path._1 (kindIs "map" $section) }}
{{- if not (unset $section $path._1) }}{{ $_ = unset $config $path._0 }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $config }}
{{- end -}}

{{/* Gives a setting a value, unless the configuration has one. It takes that map, the section, the key and the value. */}}
{{- define "varve.setDefault" -}}
{{- $config := first . }}
{{- $name := printf "%s.%s" (index . 1) (index . 2) }}
{{- $section := get $config (index . 1) }}
{{- $isInSection := and (kindIs "map" $section) (hasKey $section (index . 2)) }}
{{- if not (or $isInSection (hasKey $config $name)) }}
{{- $_ := set $config $name (last .) }}
{{- end }}
{{- end -}}

{{/* The StatefulSet of shard 1, from which the hooks copy. */}}
{{- define "varve.firstStatefulSet" -}}
{{- index (splitList "\n---\n" (include (print .Template.BasePath "/statefulset.yaml") .)) 1 -}}
{{- end -}}

{{/* The protocols that are served besides HTTP, with their ports in the pod. */}}
{{- define "varve.protocols" -}}
{{- range $protocol, $port := dict "redis" 6379 "mongo" 27017 "etcd" 2379 }}
{{- if (index $.Values $protocol).enabled }}
{{ $protocol }}: {{ $port }}
{{- end }}
{{- end }}
{{- end }}

{{/* The environment of the server, and of a restore. */}}
{{- define "varve.environment" -}}
{{- $cluster := gt (int .Values.replicas) 1 }}
{{- if or $cluster .Values.extraEnv }}
env:
  {{- if $cluster }}
  {{- /* A variable overrides the file, so each gives way to a setting in config. */}}
  {{- $set := (.Values.config | default dict).cluster | default dict }}
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  {{- if not $set.zone }}
  - name: VARVE_CLUSTER_ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
  {{- if not $set.grow }}
  - {name: VARVE_CLUSTER_GROW, value: auto}
  {{- end }}
  {{- /* A pod comes back by its name. Once replaced it would be a spare, which is never ready and blocks updates. */}}
  {{- if not (hasKey $set "replace-after") }}
  - {name: VARVE_CLUSTER_REPLACE_AFTER, value: 0s}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- $keys := list (.Values.backup | default dict).existingSecret (.Values.archive | default dict).existingSecret | compact | uniq }}
{{- if gt (len $keys) 1 }}
{{- fail "archive.existingSecret and backup.existingSecret differ, but a server has one pair of S3 keys: name the same Secret" }}
{{- end }}
{{- range $keys }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
{{- end -}}

{{/* The volumes that the server and a restore both mount. */}}
{{- define "varve.mounts" -}}
- {name: data, mountPath: /data}
- {name: tmp, mountPath: /tmp}
{{- if (.Values.backup | default dict).existingClaim }}
- {name: backups, mountPath: /backups}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* A pod that runs a command against the release. It takes the root and the command's words. */}}
{{- define "varve.client" -}}
{{- with first . }}
{{- $values := .Values }}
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
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- if index $values . }}
  {{- pick $values . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  containers:
    - name: check
      image: {{ include "varve.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        {{- toYaml (last $) | nindent 8 }}
        # This Service leaves out the spares, which know no shards.
        - --url={{ include "varve.scheme" . }}://{{ include "varve.name" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
        {{- range .Values.cluster.hookArgs }}
        - {{ quote . }}
        {{- end }}
      resources:
        requests: {cpu: 50m, memory: 128Mi}
        limits: {memory: 128Mi}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
  {{- with .Values.web.existingSecret }}
      volumeMounts:
        - {name: web, mountPath: /etc/varve/web, readOnly: true}
  volumes:
    - name: web
      secret:
        secretName: {{ quote . }}
  {{- end }}
{{- end }}
{{- end -}}
