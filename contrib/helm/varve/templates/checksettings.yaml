{{- /*
A Helm hook that makes an install or upgrade fail early if Varve's configuration is invalid. checkSettings: false turns it off.

Varve does not start with a wrong setting, and any pod may restart at any time. So before Helm applies anything,
a Job runs varve check-config in the new image, with the flags and the environment variables of the new pods.
To get these, the template renders the chart's StatefulSet, and copies from its pod ($pod) and Varve's container ($server).
*/}}
{{- if ne (toString .Values.checkSettings) "false" }}
{{- $name := include "varve.name" . }}
{{- $check := printf "%s-check-config" (trunc 50 $name) }}
{{- $pod := (include "varve.firstStatefulSet" . | fromYaml).spec.template.spec }}
{{- $server := first $pod.containers }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "1" }}
{{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}

{{- /* 1. The release's ConfigMap and Secret are still the old ones, so the hook creates temporary copies of the new ones.
$copies maps the name of a pod's volume to the copy that replaces it. */}}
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

{{- /* 2. The Job's volumes and environment. Other Secrets and ConfigMaps may not exist yet, so they become optional.
No other kind of volume is mounted, because a running server may be using a volume claim. */}}
{{- $volumes := dict }}
{{- range $pod.volumes }}
{{- if hasKey $copies .name }}
{{- $_ := set $volumes .name (set (get $copies .name) "name" .name) }}
{{- else if or .secret .configMap }}
{{- $_ := set (.secret | default .configMap) "optional" true }}
{{- $_ = set $volumes .name . }}
{{- end }}
{{- end }}
{{- /* The Job would see only the old content of ruleConfigMaps. A broken rule there would block its own correction. */}}
{{- range $i, $_ := .Values.ruleConfigMaps }}
{{- $_ := unset $volumes (printf "rules-%d" $i) }}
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

{{- /* 3. The Job's pod. It requests few resources, so that it fits beside the running server.
CHECK_CONFIG_MISSING_FILES makes a file that is not mounted here a warning instead of an error. */}}
{{- $container := pick $server "name" "image" "imagePullPolicy" "envFrom" "securityContext" }}
{{- $_ = set $container "args" (prepend (rest $server.args) "check-config") }}
{{- $_ = set $container "env" (append ($server.env | default list) (dict "name" "CHECK_CONFIG_MISSING_FILES" "value" "warn")) }}
{{- $_ = set $container "volumeMounts" $mounts }}
{{- $_ = set $container "resources" (fromYaml "{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}") }}
{{- with (($server.resources | default dict).limits | default dict).cpu }}
{{- /* If the server has a CPU limit, the Job gets it too, because a ResourceQuota may demand one of every pod. */}}
{{- $_ := set $container.resources.limits "cpu" . }}
{{- end }}
{{- $spec := pick $pod "enableServiceLinks" "securityContext" "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- $spec = merge $spec (dict "restartPolicy" "Never" "containers" (list $container) "volumes" $mounted) }}
{{- with $pod.affinity.nodeAffinity }}
{{- $_ := set $spec "affinity" (dict "nodeAffinity" .) }}
{{- end }}
{{- /* This lookup returns nothing only under helm template, whose output goes to Argo CD or to kubectl apply. */}}
{{- $isTemplate := not (lookup "v1" "Service" .Release.Namespace "") }}
{{- /* The ServiceAccount may hold the secrets for pulling the image. At the first install the chart's own does not exist yet.
helm template cannot look, and relies on one that the user has made. */}}
{{- $isUsersAccount := and $isTemplate (not .Values.serviceAccount.create) }}
{{- if or $isUsersAccount (lookup "v1" "ServiceAccount" .Release.Namespace $pod.serviceAccountName) }}
{{- $_ := set $spec "serviceAccountName" $pod.serviceAccountName }}
{{- end }}

{{- /* 4. The Job. kubectl apply cannot change an existing one, so under helm template its name includes a hash of its pod. */}}
{{- $job := $check }}
{{- if $isTemplate }}
{{- $job = printf "%s-check-config-%s" (trunc 41 $name) (toJson $spec | sha256sum | trunc 8) }}
{{- end }}
{{- /* Helm prints the log of a Job that fails. Flux's Helm controller crashes if it is asked to. */}}
{{- $hasFlux := .Capabilities.APIVersions.Has "helm.toolkit.fluxcd.io/v2" }}
{{- $annotations := merge (dict "helm.sh/hook-weight" "2") $hook }}
{{- if not $hasFlux }}
{{- $_ := set $annotations "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $job }}
  {{- include "varve.metadata" . | nindent 2 }}
  annotations: {{ toJson $annotations }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  {{- /* Under Flux and Argo CD nobody has seen the log. So the Job stays, and the warning JobFailed is right. */}}
  {{- if not (or $hasFlux $isTemplate) }}
  # Helm has printed the log. JobFailed would page for a Job that stays for two minutes.
  ttlSecondsAfterFinished: 60
  {{- end }}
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
