# 1 is a single node. 3 or 5 form a cluster in which every node has all data of its shard.
# Remove nodes before you lower it (docs/operating/KUBERNETES.md#scale-down).
replicas: 1
# More than 1 spreads the samples over shards. Shard 1 has the pods of `replicas`, which must
# be 3 or 5, and each further shard has 3. Drain the highest shards before you lower it
# (docs/operating/KUBERNETES.md#shards).
# Begin with 1, and choose the layout before you raise it, because a split tenant then keeps it:
#   varve cluster layout anonymous --split --by=namespace,pod
shards: 1

image:
  # Push the image to a registry of yours and name it here (docs/operating/KUBERNETES.md).
  repository: varve
  tag: "" # default: the chart's appVersion
  digest: "" # such as sha256:0123...; it decides which image runs, whatever the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ""
# An upgrade first has Kubernetes check a copy of a StatefulSet without pods, so that an invalid
# value applies nothing. Turn it off if a policy or a quota refuses the copy.
upgradeTrial: true
# Before an install or upgrade, a Job runs varve check-config on the new values, so that a wrong
# one applies nothing. An upgrade also checks that its Secrets exist. Turn it off if a policy or
# a quota refuses the Job, or if the same upgrade creates a Secret.
checkSettings: true

kubernetes:
  # Monitor this cluster (docs/metrics/KUBERNETES-MONITORING.md). It brings the rights,
  # kube-state-metrics, the built-in alerts and the scrape jobs.
  enabled: false
  # Changes of the jobs apiserver, cadvisor, kube-state-metrics, kubelet, node-exporter and pods.
  # A map replaces fields of the job, and false removes the job.
  jobs: {}
  #  pods: {scrape_interval: 15s}
  #  apiserver: false
  monitors:
    # Read the Prometheus Operator's ServiceMonitors, PodMonitors and PrometheusRules in all
    # namespaces (docs/metrics/KUBERNETES-MONITORS.md). The chart brings the rights, and no CRDs.
    enabled: false
    # A monitor can reach only its own namespace, unless that is one of these or the release's.
    trustedNamespaces: [kube-system]
    # A label selector, such as app.kubernetes.io/instance!=kube-prometheus-stack. Empty reads all.
    selector: ""
  kubeStateMetrics:
    # HOST:PORT of one that runs already, such as kube-state-metrics.kube-system.svc:8080.
    # The chart then starts none. It must be 2.12 or later, and 2.20 for native sidecars and
    # scheduling gates. It must not be sharded: each scrape would see only one shard.
    address: ""
    image: registry.k8s.io/kube-state-metrics/kube-state-metrics:v2.20.0
    extraArgs: []
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {memory: 1Gi}
  nodeExporter:
    # A node exporter on each node. It needs the Pod Security level privileged.
    enabled: false
    image: quay.io/prometheus/node-exporter:v1.9.1
    port: 9100 # on the node's address, without credentials; each release needs its own
    extraArgs: [] # a flag here replaces the chart's flag of that name
    resources:
      requests: {cpu: 50m, memory: 32Mi}
      limits: {memory: 128Mi}

# The configuration file, as a map: Varve's settings and the sections of a prometheus.yml.
# The pods reload it within about two minutes. Only a setting that follows no reload restarts
# them, one at a time. It goes into a ConfigMap, so keep passwords in files (extraVolumes).
config: {}
#  retention: {time: 180d, size: 16GiB} # without a size below persistence.size, the volume can fill
#  scrape_configs: []

# Rule files by name, each a map or a text, with groups or a PrometheusRule. They are added to
# rule_files. Helm does not expand the templates in them.
rules: {}
#  node.yml:
#    groups: []
# ConfigMaps in the release's namespace whose keys are rule files. A change of their content is
# reloaded. If one is missing, Varve runs without its rules, and varve status warns.
ruleConfigMaps: []

alerts:
  enabled: true # Varve evaluates its alerts about itself

alertmanager:
  # Either of these turns on the embedded Alertmanager.
  config: {} # an alertmanager.yml; it goes into a Secret
  existingSecret: "" # a Secret with the key alertmanager.yml, and the templates that it names

web:
  # A Secret with the key web.yml (users, tokens, TLS), and the files that it names.
  # Without one, whoever reaches the Service can read metrics, send samples and silence alerts. Keys, edits and
  # administration then need kubectl port-forward or exec, or --web.protected-mode=false in extraArgs.
  existingSecret: ""
  tls: false # set it if web.yml turns TLS on
  # Where browsers reach Varve, for the links in notifications, such as https://varve.example.org.
  # By default they lead to localhost:7480, which works during a kubectl port-forward.
  externalUrl: ""

# Take OTLP over gRPC on port 4317, with the users and TLS of HTTP.
otlpGrpc: false

redis:
  # Serve Redis clients. Needs web.existingSecret, or protectedMode: false.
  enabled: false
  port: 6379
  # Also serve Redis Cluster clients on port 6380. They have to reach the pods by their names.
  cluster: false
  protectedMode: true

mongo:
  # Serve MongoDB clients. Needs web.existingSecret, or protectedMode: false.
  enabled: false
  port: 27017
  protectedMode: true

etcd:
  # Serve etcd's clients. Needs web.existingSecret, or protectedMode: false.
  enabled: false
  port: 2379
  protectedMode: true

cluster:
  # A Secret with the key "secret", by which the nodes know each other. By default the chart
  # generates one and keeps it. Set this if you deploy the output of helm template, as
  # Argo CD does: there each run generates another secret.
  existingSecret: ""
  domain: cluster.local
  # How long DNS may give a pod's old address. A pod of a cluster is not ready before that, so
  # the other nodes reach it before the next pod stops.
  dnsCacheSeconds: 30
  # Flags for helm test, and for the hook that checks a lower `shards`. They need them with
  # web.existingSecret, whose files they have in /etc/varve/web.
  hookArgs: [] # such as --auth.token-file=/etc/varve/web/token, --tls.ca-file=/etc/varve/web/ca.crt

region:
  # The name of this release's region. Empty: it exchanges nothing (docs/operating/REGIONS.md).
  name: ""
  peers: [] # such as us=varve.us.example:7482
  # A Secret with the key "secret", the same in all regions.
  existingSecret: ""
  # The Service RELEASE-region, at which the other regions reach this one.
  service:
    type: LoadBalancer
    port: 7482
    annotations: {}

backup:
  # Where backups go: s3://bucket/path, or /backups with existingClaim. Empty makes none.
  to: ""
  schedule: 1d # in UTC: an interval, or five fields of cron such as "30 2 * * *"
  keep: 7
  s3: {} # endpoint, region, insecure, path-style
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it out if the
  # service account has a role.
  existingSecret: ""
  # A PersistentVolumeClaim that is mounted at /backups. A cluster needs ReadWriteMany.
  existingClaim: ""
  # The name of a backup in backup.to. It is restored before the start if the volume is
  # empty. Needs replicas: 1 (docs/operating/KUBERNETES.md#restore-a-backup has the steps).
  restore: ""

archive:
  # Where old days go: s3://bucket/path, or a directory that all pods share through extraVolumes
  # and extraVolumeMounts. Empty keeps them on the volumes (docs/operating/ARCHIVE.md).
  to: ""
  after: "" # the age at which a day leaves; empty is 35d
  s3: {} # endpoint, region, insecure, path-style, sse
  # As backup.existingSecret. The archive and backups use the same keys.
  existingSecret: ""

rbac:
  # Let kubernetes_sd_configs list targets in all namespaces, and scrape the kubelets.
  # kubernetes.enabled and kubernetes.monitors.enabled give these rights too.
  create: false
serviceAccount:
  create: true
  name: ""
  annotations: {}

persistence:
  enabled: true # false loses the data with the pod
  size: 20Gi # to raise it later: docs/operating/KUBERNETES.md#enlarge-the-volumes
  storageClass: "" # default: the cluster's default class

service:
  type: ClusterIP
  port: 7480
  annotations: {}

serviceMonitor:
  enabled: false # needs the Prometheus Operator
  labels: {}
  # More fields of the endpoint, such as basicAuth or tlsConfig.
  endpoint:
    interval: 30s

prometheusRule:
  # The same alerts for the Prometheus that scrapes Varve. Only that one sees Varve down.
  enabled: false
  labels: {}

dashboards:
  enabled: false # a ConfigMap with Varve's dashboards, for Grafana's sidecar
  labels: {grafana_dashboard: "1"}

podDisruptionBudget:
  enabled: true # lets one node of each shard be evicted at a time

# Varve sizes its caches and buffers by the memory limit.
resources:
  requests: {cpu: 250m, memory: 2Gi}
  limits: {memory: 2Gi}

# A node is healthy but not ready while it replays its log or copies another node's data,
# and while it reaches no majority.
probes:
  enabled: true # turn off if web.yml demands client certificates: the kubelet has none
  strict: true # stale reads do not count as ready, so a rollout halts at a pod that is cut off
terminationGracePeriodSeconds: 120

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

affinity: {} # default: the nodes prefer different machines
nodeSelector: {}
tolerations: []
# Default: the nodes of a shard prefer different zones. A constraint without a labelSelector
# gets that of the pod's shard.
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

extraArgs: [] # such as --web.enable-admin-api
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
