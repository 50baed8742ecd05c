{{- /*
Helm applies the objects of an upgrade one by one, and goes on after one that Kubernetes refuses.
The pods would then reload the ConfigMap of a failed upgrade. So this file finds refusals first.
*/}}
{{- $name := include "varve.name" . }}

{{- /* 1. The claim template of a StatefulSet cannot change. */}}
{{- $want := .Values.persistence }}
{{- range $shard := untilStep 1 (include "varve.shards" . | add1 | int) 1 }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "varve.shardName" (list $ $shard)) }}
{{- $claim := dig "spec" "volumeClaimTemplates" list . | first | default dict }}
{{- $size := dig "spec" "resources" "requests" "storage" "" $claim }}
{{- $class := dig "spec" "storageClassName" "" $claim }}
{{- $refusal := printf "cannot change in the StatefulSet %s, so nothing was applied. Set it back" .metadata.name }}
{{- if ne (empty $claim) (not $want.enabled) }}
{{- fail (printf "persistence.enabled %s to %t, or restore a backup into a new release" $refusal (not (empty $claim))) }}
{{- else if not $claim }}
{{- else if ne $class ($want.storageClass | default "") }}
{{- fail (printf "persistence.storageClass %s to %q, or restore a backup into a new release" $refusal $class) }}
{{- else if ne (include "varve.bytes" $size) (include "varve.bytes" $want.size) }}
{{- fail (printf "persistence.size %s to %s, or follow docs/operating/KUBERNETES.md#enlarge-the-volumes" $refusal $size) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* 2. The ports of a Service have to be valid and differ. A copy is no way to try one: it could get a load balancer. */}}
{{- range splitList "\n---\n" (include (print .Template.BasePath "/services.yaml") .) }}
{{- $service := fromYaml . }}
{{- $taken := dict }}
{{- range $service.spec.ports }}
{{- $port := printf "%d/%s" (int .port) (.protocol | default "TCP") }}
{{- if or (lt (int .port) 1) (gt (int .port) 65535) }}
{{- fail (printf "the port %s of the Service %s is %d, and has to be from 1 to 65535" .name $service.metadata.name (int .port)) }}
{{- else if hasKey $taken $port }}
{{- fail (printf "the ports %s and %s of the Service %s are both %s" (get $taken $port) .name $service.metadata.name $port) }}
{{- end }}
{{- $_ := set $taken $port .name }}
{{- end }}
{{- end }}

{{- /* 3. A ConfigMap holds 1 MiB. */}}
{{- $bytes := (include (print .Template.BasePath "/configmap.yaml") . | fromYaml).data | values | join "" | len }}
{{- if gt $bytes 1048576 }}
{{- fail (printf "config and rules have %d bytes, and a ConfigMap holds 1048576: move rules to ruleConfigMaps" $bytes) }}
{{- end }}

{{- /* 4. Pods that just vanish keep their votes, so each restart of the others would take the majority away. */}}
{{- $pods := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if gt $pods (int .Values.replicas) }}
{{- fail (printf "replicas cannot fall from %d to %d before the nodes are removed, so nothing was applied. Set it back, or follow docs/operating/KUBERNETES.md#scale-down" $pods (int .Values.replicas)) }}
{{- end }}

{{- /* The last two steps need a release that runs. An install has none, and helm template cannot see it. */}}
{{- $isInstalled := lookup "v1" "ConfigMap" .Release.Namespace $name }}

{{- /* 5. A new pod would wait for a missing Secret, after the old pod has stopped. $needs has each Secret's name and key. */}}
{{- if and $isInstalled (ne (toString .Values.checkSettings) "false") }}
{{- $pod := (include "varve.firstStatefulSet" . | fromYaml).spec.template.spec }}
{{- $server := first $pod.containers }}
{{- $needs := list }}
{{- $keys := dict "web" "web.yml" "alertmanager" "alertmanager.yml" "cluster" "secret" "region" "secret" }}
{{- $mounted := include "varve.secrets" . | fromYaml }}
{{- range $pod.volumes }}
{{- /* The upgrade itself creates a Secret of the chart that no existingSecret replaces. */}}
{{- $isOfChart := hasKey $mounted .name }}
{{- $isCreated := and $isOfChart (not (get $.Values .name).existingSecret) }}
{{- if and .secret (not .secret.optional) (not $isCreated) }}
{{- $needs = append $needs (dict "name" .secret.secretName "key" ($isOfChart | ternary (get $keys .name) "")) }}
{{- end }}
{{- end }}
{{- range $server.envFrom }}
{{- $needs = append $needs .secretRef }}
{{- end }}
{{- range $server.env }}
{{- $needs = append $needs (.valueFrom | default dict).secretKeyRef }}
{{- end }}
{{- $advice := "so nothing was applied. Correct the name, or create it first. If this upgrade creates it, set checkSettings: false" }}
{{- range compact $needs }}
{{- if not .optional }}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace (toString .name) }}
{{- if not $secret }}
{{- fail (printf "the namespace %s has no Secret %s, %s" $.Release.Namespace .name $advice) }}
{{- else if and .key (not (hasKey ($secret.data | default dict) (toString .key))) }}
{{- fail (printf "the Secret %s has no key %s, %s" .name .key $advice) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* 6. Kubernetes judges a copy of a StatefulSet, without pods and with the other objects' annotations. */}}
{{- if and $isInstalled (ne (toString .Values.upgradeTrial) "false") }}
{{- $set := include "varve.firstStatefulSet" . | fromYaml }}
{{- $annotations := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- range list .Values.service .Values.serviceAccount (.Values.region | default dict).service }}
{{- $annotations = merge $annotations (omit ((. | default dict).annotations | default dict) "helm.sh/resource-policy") }}
{{- end }}
{{- $_ := set $set.metadata "name" (printf "%s-trial" $name) }}
{{- $_ = set $set.metadata "annotations" $annotations }}
{{- $_ = set $set.spec "replicas" 0 }}
{{- $_ = set $set.spec.selector.matchLabels "varve-trial" "true" }}
{{- $_ = set $set.spec.template.metadata.labels "varve-trial" "true" }}
---
{{ toYaml $set }}
{{- end }}
