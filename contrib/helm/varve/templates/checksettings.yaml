{{- /*
A server does not start with a wrong setting, and any pod may restart at any time. So before Helm applies anything,
a Job runs varve check-config in the new image, with the flags and the variables of the new pods.
*/}}
{{- if ne (toString .Values.checkSettings) "false" }}
{{- $name := include "varve.name" . }}
{{- $check := printf "%s-check-config" (trunc 50 $name) }}
{{- $pod := (include "varve.firstStatefulSet" . | fromYaml).spec.template.spec }}
{{- $server := first $pod.containers }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "1" }}
{{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}

{{- /* 1. The release still has its old files, so the hook brings copies of the new ones. */}}
{{- $copies := dict "config" (dict "configMap" (dict "name" $check)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $check }}
  {{- include "varve.metadata" . | nindent 2 }}
  annotations: {{ toJson $hook }}
data:
  {{- (include (print .Template.BasePath "/configmap.yaml") . | fromYaml).data | toYaml | nindent 2 }}
{{- if and .Values.alertmanager.config (not .Values.alertmanager.existingSecret) }}
{{- $_ = set $copies "alertmanager" (dict "secret" (dict "secretName" $check)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $check }}
  {{- include "varve.metadata" . | nindent 2 }}
  annotations: {{ toJson $hook }}
data:
  alertmanager.yml: {{ toYaml .Values.alertmanager.config | b64enc | quote }}
{{- end }}

{{- /* 2. Other Secrets and ConfigMaps may not exist yet. No other kind of volume is mounted: a claim may be in use. */}}
{{- $volumes := dict }}
{{- range $pod.volumes }}
{{- if hasKey $copies .name }}
{{- $_ := set $volumes .name (set (get $copies .name) "name" .name) }}
{{- else if or .secret .configMap }}
{{- $_ := set (.secret | default .configMap) "optional" true }}
{{- $_ = set $volumes .name . }}
{{- end }}
{{- end }}
{{- $mounts := list }}
{{- range $server.volumeMounts }}
{{- /* The kubelet would mount a missing subPath as a folder. */}}
{{- if and (hasKey $volumes .name) (not .subPath) (not .subPathExpr) }}
{{- $mounts = append $mounts . }}
{{- end }}
{{- end }}
{{- $mounted := list }}
{{- range keys $volumes | sortAlpha }}
{{- $mounted = append $mounted (get $volumes .) }}
{{- end }}
{{- range $server.env }}
{{- with (.valueFrom | default dict).secretKeyRef | default (.valueFrom | default dict).configMapKeyRef }}
{{- $_ := set . "optional" true }}
{{- end }}
{{- end }}
{{- range $server.envFrom }}
{{- $_ := set .secretRef "optional" true }}
{{- end }}

{{- /* 3. The pod. It takes little room, so that it fits beside the server. */}}
{{- $container := pick $server "name" "image" "imagePullPolicy" "envFrom" "securityContext" }}
{{- $_ = set $container "args" (prepend (rest $server.args) "check-config") }}
{{- $_ = set $container "env" (append ($server.env | default list) (dict "name" "CHECK_CONFIG_MISSING_FILES" "value" "warn")) }}
{{- $_ = set $container "volumeMounts" $mounts }}
{{- $_ = set $container "resources" (fromYaml "{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}") }}
{{- with (($server.resources | default dict).limits | default dict).cpu }}
{{- /* A quota may demand a limit of each pod. */}}
{{- $_ := set $container.resources.limits "cpu" . }}
{{- end }}
{{- $spec := pick $pod "enableServiceLinks" "securityContext" "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- $spec = merge $spec (dict "restartPolicy" "Never" "containers" (list $container) "volumes" $mounted) }}
{{- with $pod.affinity.nodeAffinity }}
{{- $_ := set $spec "affinity" (dict "nodeAffinity" .) }}
{{- end }}
{{- /* The account may hold the secrets for pulling the image. At an install it does not exist yet. */}}
{{- if lookup "v1" "ServiceAccount" .Release.Namespace $pod.serviceAccountName }}
{{- $_ := set $spec "serviceAccountName" $pod.serviceAccountName }}
{{- end }}

{{- /* A list is empty only under helm template. kubectl apply cannot change a Job, so there each pod gets a Job of another name. */}}
{{- $job := $check }}
{{- if not (lookup "v1" "Service" .Release.Namespace "") }}
{{- $job = printf "%s-check-config-%s" (trunc 41 $name) (toJson $spec | sha256sum | trunc 8) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $job }}
  {{- include "varve.metadata" . | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "2" "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  # A Job that has failed stays for its log. JobFailed would page for one that stays for two minutes.
  ttlSecondsAfterFinished: 60
  template:
    metadata:
      # No Service and no budget may select this pod. The proxy of a service mesh would keep it from ending.
      labels:
        app.kubernetes.io/name: varve-check
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        sidecar.istio.io/inject: "false"
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- toYaml $spec | nindent 6 }}
{{- end }}
