{{/*
The helpers behind the value kubernetes.enabled, with which Varve monitors the cluster that it runs in.
They add Prometheus scrape jobs and the built-in Kubernetes alerts to Varve's configuration. They also name the
two exporters that the chart can install: kube-state-metrics and the node exporter.
A helper with two arguments takes them as a list. "The root" is the chart's top-level context.

varve.kubernetes returns .Values.kubernetes as YAML, with defaults filled in. The defaults repeat values.yaml,
because an upgrade with --reuse-values does not read that file. A test keeps the two equal.
*/}}
{{- define "varve.kubernetes" -}}
{{- $given := .Values.kubernetes | default dict }}
{{- $state := $given.kubeStateMetrics | default dict }}
{{- $exporter := $given.nodeExporter | default dict }}
{{- $monitors := $given.monitors | default dict }}
enabled: {{ $given.enabled | default false }}
jobs: {{ $given.jobs | default dict | toJson }}
monitors:
  enabled: {{ $monitors.enabled | default false }}
  trustedNamespaces: {{ hasKey $monitors "trustedNamespaces" | ternary $monitors.trustedNamespaces (list "kube-system") | toJson }}
  selector: {{ $monitors.selector | default "" | quote }}
kubeStateMetrics:
  address: {{ $state.address | default "" | quote }}
  image: {{ $state.image | default "registry.k8s.io/kube-state-metrics/kube-state-metrics:v2.20.0" | quote }}
  extraArgs: {{ $state.extraArgs | default list | toJson }}
  resources: {{ $state.resources | default (fromYaml "{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 1Gi}}") | toJson }}
nodeExporter:
  enabled: {{ $exporter.enabled | default false }}
  image: {{ $exporter.image | default "quay.io/prometheus/node-exporter:v1.9.1" | quote }}
  port: {{ $exporter.port | default 9100 }}
  extraArgs: {{ $exporter.extraArgs | default list | toJson }}
  resources: {{ $exporter.resources | default (fromYaml "{requests: {cpu: 50m, memory: 32Mi}, limits: {memory: 128Mi}}") | toJson }}
{{- end -}}

{{/* Returns "true" if the ServiceAccount of Varve's pods gets the chart's ClusterRole, and otherwise nothing. */}}
{{- define "varve.hasRole" -}}
{{- $values := include "varve.kubernetes" . | fromYaml }}
{{- if or .Values.rbac.create $values.enabled $values.monitors.enabled }}true{{ end -}}
{{- end -}}

{{/* The value of the label varve-release, which the release's own ServiceMonitor and PrometheusRule have.
It is a hash, because the namespace and the name together can be too long for a label. */}}
{{- define "varve.releaseHash" -}}
{{- printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 12 -}}
{{- end -}}

{{/* The server's flags for kubernetes.monitors, as a YAML list. They are flags so that a change restarts the pods. */}}
{{- define "varve.monitorFlags" -}}
{{- $monitors := (include "varve.kubernetes" . | fromYaml).monitors }}
{{- if $monitors.enabled }}
{{- $selectors := list $monitors.selector }}
{{- if or .Values.serviceMonitor.enabled (.Values.prometheusRule | default dict).enabled }}
{{- /* These two objects are for another Prometheus. Varve has its own metrics and alerts, and would get them twice. */}}
{{- $selectors = append $selectors (print "varve-release!=" (include "varve.releaseHash" .)) }}
{{- end }}
{{- $trusted := prepend ($monitors.trustedNamespaces | default list) .Release.Namespace | uniq }}
- --kubernetes.monitors.enabled
- --kubernetes.monitors.trusted-namespaces={{ join "," $trusted }}
- --kubernetes.monitors.yielding-jobs=kubernetes/pods
{{- with compact $selectors }}
- {{ print "--kubernetes.monitors.selector=" (join "," .) | quote }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The name of an exporter's objects. It takes the root and the exporter's name.
44 characters leave room for "-kube-state-metrics" within the 63 that Kubernetes allows. */}}
{{- define "varve.exporterName" -}}
{{- include "varve.name" (first .) | trunc 44 | trimSuffix "-" }}-{{ last . -}}
{{- end -}}

{{/* The labels of an exporter's pods, which Varve's Services do not select. It takes the root and the exporter's name. */}}
{{- define "varve.exporterSelector" -}}
app.kubernetes.io/name: varve-{{ last . }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end -}}

{{/*
The scrape jobs of kubernetes.enabled, by their keys in kubernetes.jobs. The labels are those of kube-prometheus.
Each job sets the label job by itself. So its job_name can have the prefix kubernetes/, and does not collide with
a job that the user has written in the value config.
*/}}
{{- define "varve.kubernetesJobs" -}}
{{- $values := include "varve.kubernetes" . | fromYaml }}
{{- $account := "/var/run/secrets/kubernetes.io/serviceaccount" }}
{{- range $job, $path := dict "kubelet" "/metrics" "cadvisor" "/metrics/cadvisor" }}
{{ $job }}:
  kubernetes_sd_configs: [{role: node}]
  scheme: https
  metrics_path: {{ $path }}
  authorization: {credentials_file: {{ $account }}/token}
  tls_config: {insecure_skip_verify: true} # Most kubelets sign their own certificates.
  honor_labels: true
  # cAdvisor measures up to 20 s before a scrape, so rates need its timestamps. This ends a deleted pod's series anyway.
  track_timestamps_staleness: true
  relabel_configs:
    - {target_label: job, replacement: kubelet}
    - {target_label: instance, source_labels: [__address__]}
    - {target_label: node, source_labels: [__meta_kubernetes_node_name]}
    - {target_label: metrics_path, source_labels: [__metrics_path__]}
  {{- if eq $job "kubelet" }}
  metric_relabel_configs:
    # The kubelet of k3s repeats the metrics of the API server.
    - {action: drop, source_labels: [__name__], regex: "(apiserver|etcd)_.*"}
  {{- end }}
{{- end }}
apiserver:
  kubernetes_sd_configs:
    - role: endpointslice
      namespaces: {names: [default]}
  scheme: https
  authorization: {credentials_file: {{ $account }}/token}
  tls_config: {ca_file: {{ $account }}/ca.crt, server_name: kubernetes.default.svc}
  relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_service_name, __meta_kubernetes_endpointslice_port_name], regex: kubernetes;https}
    - {target_label: job, replacement: apiserver}
  metric_relabel_configs:
    # These buckets are a third of the API server's series. kube-prometheus-stack drops them too, so its rules need none.
    - action: drop
      source_labels: [__name__, le]
      regex: '(apiserver_request(_sli|_slo)?|etcd_request)_duration_seconds_bucket;(0\.[2468]|1\.2?5|([23468]|15|20|45)(\.0)?)'
kube-state-metrics:
  # The address of a Service keeps the series the same when the pod changes, and gives up == 0 while there is no pod.
  {{- $own := printf "%s.%s.svc:8080" (include "varve.exporterName" (list . "kube-state-metrics")) .Release.Namespace }}
  static_configs:
    - targets: [{{ $values.kubeStateMetrics.address | default $own | quote }}]
      labels: {job: kube-state-metrics}
  honor_labels: true
pods:
  kubernetes_sd_configs: [{role: pod}]
  sample_limit: 1000000
  fallback_scrape_protocol: PrometheusText0.0.4 # for the many programs that send no Content-Type
  tls_config: {insecure_skip_verify: true} # No certificate names a pod's address, and this job sends no credentials.
  relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape, __meta_kubernetes_pod_phase], regex: true;Running}
    # kube-state-metrics has its own job. Here its labels namespace and pod would be overwritten.
    - {action: drop, source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: kube-state-metrics}
    # The annotation names the port. Without it, each TCP port of a container is a target, unless that is an init container.
    - target_label: __tmp_port
      source_labels: [__meta_kubernetes_pod_container_init, __meta_kubernetes_pod_container_port_protocol, __meta_kubernetes_pod_container_port_number]
      regex: false;TCP;(.+)
    - {target_label: __tmp_port, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_port], regex: '(\d+)'}
    - {action: keep, source_labels: [__tmp_port], regex: .+}
    - {target_label: __address__, source_labels: [__meta_kubernetes_pod_ip, __tmp_port], regex: "([^:]+);(.+)", replacement: "$1:$2"}
    - {target_label: __address__, source_labels: [__meta_kubernetes_pod_ip, __tmp_port], regex: "(.*:.*);(.+)", replacement: "[$1]:$2"}
    - {target_label: __scheme__, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scheme], regex: "(https?)"}
    - {target_label: __metrics_path__, source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_path], regex: (.+)}
    - {action: labelmap, regex: __meta_kubernetes_pod_annotation_prometheus_io_param_(.+), replacement: __param_$1}
    - {target_label: job, replacement: kubernetes-pods}
    - {target_label: namespace, source_labels: [__meta_kubernetes_namespace]}
    - {target_label: pod, source_labels: [__meta_kubernetes_pod_name]}
{{- if $values.nodeExporter.enabled }}
node-exporter:
  kubernetes_sd_configs:
    - role: pod
      namespaces: {names: [{{ .Release.Namespace | quote }}]}
      selectors:
        - {role: pod, label: "app.kubernetes.io/name=varve-node-exporter,app.kubernetes.io/instance={{ .Release.Name }}"}
  relabel_configs:
    - {action: keep, source_labels: [__meta_kubernetes_pod_phase], regex: Running}
    - {target_label: job, replacement: node-exporter}
    - {target_label: instance, source_labels: [__meta_kubernetes_pod_node_name]}
    - {target_label: namespace, source_labels: [__meta_kubernetes_namespace]}
    - {target_label: pod, source_labels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end -}}

{{/*
Adds the scrape jobs above to Varve's configuration, and turns the Kubernetes alerts on unless the user has set them.
It takes the root and the configuration as a map, and changes that map in place.
The user's kubernetes.jobs.KEY changes a job: false leaves the job out, and a map replaces single fields of it.
*/}}
{{- define "varve.addKubernetes" -}}
{{- $config := last . }}
{{- $changes := (include "varve.kubernetes" (first .) | fromYaml).jobs }}
{{- $jobs := $config.scrape_configs | default list }}
{{- range $key, $job := include "varve.kubernetesJobs" (first .) | fromYaml }}
{{- $change := get $changes $key }}
{{- if ne (toString $change) "false" }}
{{- $job = merge $job (dict "job_name" (print "kubernetes/" $key) "scrape_interval" "30s") }}
{{- range $field, $value := kindIs "map" $change | ternary $change dict }}
{{- $_ := set $job $field $value }}
{{- end }}
{{- $jobs = append $jobs $job }}
{{- end }}
{{- end }}
{{- $_ := set $config "scrape_configs" $jobs }}
{{- include "varve.setDefault" (list $config "rules" "kubernetes-alerts" true) }}
{{- end -}}
