{{- /*
Installs kube-state-metrics, whose metrics Varve's Kubernetes dashboard and alerts read. It is installed with
kubernetes.enabled, unless kubernetes.kubeStateMetrics.address points at one that the cluster already has.
_kubernetes.tpl has the scrape job, and the helpers: varve.kubernetes returns .Values.kubernetes with its defaults.
*/}}
{{- $values := include "varve.kubernetes" . | fromYaml }}
{{- if and $values.enabled (not $values.kubeStateMetrics.address) }}
{{- $name := include "varve.exporterName" (list . "kube-state-metrics") }}
{{- $selector := include "varve.exporterSelector" (list . "kube-state-metrics") }}
{{- /* A ClusterRole has no namespace. Its name includes the release's namespace, so that two releases do not collide. */}}
{{- $role := printf "%s-%s-kube-state-metrics" (include "varve.name" .) .Release.Namespace }}
{{- /* The resources that kube-state-metrics reports on, by API group. They make both its ClusterRole and, collected
in $all, its flag --resources. Secrets and ConfigMaps are left out, so that it cannot read them. */}}
{{- $resources := dict
  "" (list "namespaces" "nodes" "persistentvolumeclaims" "persistentvolumes" "pods" "replicationcontrollers" "resourcequotas" "services")
  "apps" (list "daemonsets" "deployments" "replicasets" "statefulsets")
  "autoscaling" (list "horizontalpodautoscalers")
  "batch" (list "cronjobs" "jobs")
  "discovery.k8s.io" (list "endpointslices")
  "networking.k8s.io" (list "ingresses")
  "policy" (list "poddisruptionbudgets") }}
{{- $all := list }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "varve.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels:
    {{- include "varve.labels" . | nindent 4 }}
rules:
  {{- range $group, $kinds := $resources }}
  {{- $all = concat $all $kinds }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $kinds }}, verbs: [list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels:
    {{- include "varve.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - {name: http, targetPort: http, port: 8080}
---
# It is no container of Varve's pods, because its failure would make them unready.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- if index $.Values . }}
      {{- pick $.Values . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: kube-state-metrics
          image: {{ quote $values.kubeStateMetrics.image }}
          args:
            - --resources={{ join "," $all }}
            {{- range $values.kubeStateMetrics.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
          # Without the API server it would serve its last state for ever. /livez fails then, and the restarts page.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
          resources:
            {{- toYaml $values.kubeStateMetrics.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
{{- end }}
