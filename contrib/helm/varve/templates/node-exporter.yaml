{{- /*
Runs Prometheus's node exporter on every Linux node, if kubernetes.nodeExporter.enabled is set. Varve's built-in
host dashboard and alerts read its metrics. The pod uses the node's network, so its own IP is the node's IP.
_kubernetes.tpl has the scrape job, and the helpers: varve.kubernetes returns .Values.kubernetes with its defaults.
*/}}
{{- $values := include "varve.kubernetes" . | fromYaml }}
{{- if $values.nodeExporter.enabled }}
{{- if not $values.enabled }}
{{- fail "kubernetes.nodeExporter.enabled needs kubernetes.enabled, whose jobs scrape the exporters" }}
{{- end }}
{{- $selector := include "varve.exporterSelector" (list . "node-exporter") }}
{{- /* The mounts and the network devices of pods come and go with the pods, so the filters leave them out. */}}
{{- $podDevices := "^(veth|cali|lxc|eni|azv|gke).+" }}
{{- $flags := dict
  "--web.listen-address" (printf "[$(NODE_IP)]:%v" $values.nodeExporter.port)
  "--path.rootfs" "/host"
  "--path.sysfs" "/host/sys"
  "--collector.filesystem.mount-points-exclude" "^/(dev|proc|sys|run/.+|var/lib/(docker|containerd|containers|kubelet|rancher)/.+)($|/)"
  "--collector.netdev.device-exclude" $podDevices
  "--collector.netclass.ignored-devices" $podDevices }}
{{- /* The exporter exits if a flag is repeated, or if a filter has both -include and -exclude. It can listen twice. */}}
{{- range $values.nodeExporter.extraArgs }}
{{- $flag := toString . | splitList "=" | first | replace "-include" "-exclude" }}
{{- if ne $flag "--web.listen-address" }}
{{- $_ := unset $flags $flag }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "varve.exporterName" (list . "node-exporter") }}
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        {{- $selector | nindent 8 }}
    spec:
      # It reports on the node's network and mounts, so the namespace needs the Pod Security level privileged.
      hostNetwork: true
      hostPID: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range list "imagePullSecrets" "priorityClassName" }}
      {{- if index $.Values . }}
      {{- pick $.Values . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: node-exporter
          image: {{ quote $values.nodeExporter.image }}
          args:
            {{- range $flag, $value := $flags }}
            - {{ printf "%s=%s" $flag $value | quote }}
            {{- end }}
            {{- range $values.nodeExporter.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: {{ $values.nodeExporter.port }}}
          resources:
            {{- toYaml $values.nodeExporter.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: root, mountPath: /host, readOnly: true, mountPropagation: HostToContainer}
      volumes:
        - name: root
          hostPath: {path: /}
{{- end }}
