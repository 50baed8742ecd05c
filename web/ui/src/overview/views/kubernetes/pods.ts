// Writes the PromQL about pods for the built-in dashboard Kubernetes. levels.ts and troubles.ts build their panels from these parts.
// The functions return PromQL as text, in which $cluster, $namespace and so on are the dashboard's variables. web/views/queries.go
// lists the metrics that they read.
//
// A level is one page of that dashboard. A workload is what the user deploys, such as a Deployment or a CronJob.
//
// The expressions need no recording rule and name no job. Each takes the maximum by the labels that it needs, so that replicas of
// kube-state-metrics or of a Prometheus count once.

export const levels = ['cluster', 'namespace', 'workload', 'pod', 'node'] as const
export type Level = (typeof levels)[number]

export const onPod = 'on (namespace, pod)'
export const byPod = 'by (namespace, pod)'
export const byContainer = 'by (namespace, pod, container)'

// Read says which series of a selector count: those that exist now (current), or all that existed within a window (seenIn).
type Read = (selector: string) => string
export const current: Read = (selector) => selector
export const seenIn = (window: string): Read => (selector) => `last_over_time(${selector}[${window}])`

export const withLabel = (expr: string, label: string, value: string) => `label_replace(${expr}, "${label}", "${value}", "", "")`
export const copyLabel = (expr: string, label: string, source: string, pattern = '(.+)') =>
  `label_replace(${expr}, "${label}", "$1", "${source}", "${pattern}")`

// These two derive the label workload from the name of a ReplicaSet or a Job. They cut off the hash that a Deployment appends, and the
// eight digits that a CronJob appends. rules/definition/kubernetes.yml cuts off the same.
export const ofReplicaSet = (expr: string, label: string) => copyLabel(expr, 'workload', label, '(.+?)(-[^-]+)?')
export const ofJob = (expr: string, label: string) => copyLabel(expr, 'workload', label, '(.+?)(-[0-9]{8})?')

// selectorFor returns a function that writes a selector with the variables of a level. If the series have no label cluster, $cluster
// is empty, and cluster="" matches them.
export function selectorFor(level: Level) {
  const menus = ['cluster="$cluster"']
  if (level !== 'cluster' && level !== 'node') menus.push('namespace="$namespace"')
  if (level === 'pod') menus.push('pod="$pod"')
  return (metric: string, ...more: string[]) => `${metric}{${[...menus, ...more].join(', ')}}`
}

// ofChosenWorkload keeps the series whose label workload equals $workload. That label is computed, so no selector can match it.
export const ofChosenWorkload = (expr: string) => `(${expr})\nand on (workload) ${withLabel('vector(1)', 'workload', '$workload')}`

// namedIn has the matcher that spares a node's page the series of all other pods (podLists). It changes no result: a join or the label
// node still decides, since another namespace may have a pod of the same name.
const namedIn = (level: Level, list: string) => (level === 'node' ? [`pod=~"\${${list}:pipe}"`] : [])

// workloads has one series for each pod, with the label workload. A static pod and a pod without a controller are workloads
// themselves. Two workloads may have used the same pod name within a range. topk then picks one, because a join needs a unique match.
export function workloads(level: Level, read: Read): string {
  const owners = (...matchers: string[]) => read(selectorFor(level)('kube_pod_owner', ...matchers, ...namedIn(level, 'current')))
  const controlled = (kinds: string) => owners('owner_is_controller="true"', `owner_kind${kinds}`)
  return `topk ${byPod} (1, group by (namespace, pod, workload) (
  ${ofReplicaSet(controlled('="ReplicaSet"'), 'owner_name')}
  or ${ofJob(controlled('="Job"'), 'owner_name')}
  or ${copyLabel(controlled('!~"ReplicaSet|Job|Node|"'), 'workload', 'owner_name')}
  or ${onPod} ${copyLabel(`(${owners('owner_is_controller!="true"')} or ${controlled('=~"Node|"')})`, 'workload', 'pod')}
))`
}

// podLists gives the values of two hidden variables of a node's page. $pods has the pods that the node had in the range, or just before
// it, where a graph's first step may lie. $current has those at the end of the range. A query repeats $pods up to five times and
// $current twenty times, and has to stay within the server's 256 KiB. So a longer list becomes a pattern that matches all pods.
export function podLists(): Record<string, string> {
  const info = selectorFor('node')('kube_pod_info', 'node="$node"')
  const atMost = (count: number, expr: string) => `${withLabel(`count(${expr}) > ${count}`, 'pod', '.*')}\nor on () ${expr}`
  return {
    pods: atMost(750, `group by (pod) (last_over_time(${info}[$__range]) or last_over_time(${info}[$__auto_30_600] offset $__range))`),
    current: atMost(180, `group by (pod) (${info})`),
  }
}

export type Resource = 'cpu' | 'memory'
export type Pods = ReturnType<typeof podsOf>

// Cadvisor says which labels the series of cAdvisor have. With cri-dockerd they lack container, and there is only the total of each pod.
// The label node depends on the scrape job. It saves a join over all pods.
export interface Cadvisor { container: boolean; node: boolean }

// podsOf returns the expressions for the pods of a level.
export function podsOf(level: Level, has: Cadvisor) {
  const select = selectorFor(level)
  // withInit selects kube_pod_container_NAME together with kube_pod_init_container_NAME.
  const withInit = (name: string, ...more: string[]) => select('', `__name__=~"kube_pod_(init_)?container_${name}"`, ...more)
  const [named, namedNow] = [namedIn(level, 'pods'), namedIn(level, 'current')]
  // cadvisor selects a metric of cAdvisor for the containers. It leaves out the pod's total (container="") and the sandbox
  // (container="POD"), which would count twice. Where there are no series for containers, it takes the total.
  const ofNode = level === 'node' && has.node ? ['node="$node"'] : named
  const cadvisor = (metric: string) => select(metric, has.container ? 'container!~"POD|"' : 'container=""', ...(level === 'pod' ? [] : ['pod!=""']), ...ofNode)

  // only limits an expression to the pods of the chosen workload or node. That takes a join, because few series name their workload or
  // node. On the other levels, the selectors already do it.
  function only(expr: string, read = current): string {
    if (level === 'node') return `(${expr})\nand ${onPod} ${read(select('kube_pod_info', 'node="$node"'))}`
    return level === 'workload' ? `(${expr})\nand ${onPod} (${ofChosenWorkload(workloads(level, read))})` : expr
  }

  const phase = (pattern: string, ofPods = namedNow) => `${select('kube_pod_status_phase', `phase=~"${pattern}"`, ...ofPods)} == 1`
  const finished = phase('Succeeded|Failed')
  const unfinished = `group ${byPod} (${phase('Pending|Running')})`
  // A pod that is not scheduled yet has no condition Ready, so the phase Pending also counts as not ready.
  const notReady = `group ${byPod} (${select('kube_pod_status_ready', 'condition="true"', ...namedNow)} == 0 or ${phase('Pending')}) unless ${onPod} ${finished}`

  // used is each container's use of CPU, in cores, or of memory, in bytes. After a restart, the series of the dead container overlaps
  // that of the new one, so it takes the maximum and not the sum.
  const used = (resource: Resource, window: string, by = byContainer) => `max ${by} (${resource === 'cpu'
    ? `rate(${cadvisor('container_cpu_usage_seconds_total')}[${window}])`
    : cadvisor('container_memory_working_set_bytes')})`

  // held is the requests or the limits of each container.
  // A pod holds its requests from its scheduling until it finishes. An init container counts while it runs, as a sidecar does.
  // The pages of a workload and a pod also show what a pod without a node asks for.
  function held(what: 'requests' | 'limits', resource: Resource, by = byContainer): string {
    const nodes = { cluster: ['node!=""'], namespace: ['node!=""'], workload: [], pod: [], node: ['node="$node"'] }[level]
    const of = (kind: string) => select(`kube_pod_${kind}_resource_${what}`, `resource="${resource}"`, ...nodes)
    const sidecars = `${of('init_container')} and on (namespace, pod, container) ${select('kube_pod_init_container_status_running', ...named)} == 1`
    return `max ${by} (${of('container')} or ${sidecars})\nunless ${onPod} ${phase('Succeeded|Failed', named)}`
  }

  // restarts, below, counts the restarts within a window: the counter's highest value minus its value before the window. That gives
  // whole numbers, also across a restart of kube-state-metrics. increase() would do neither. The label uid keeps the pods of a
  // StatefulSet apart, which reuse their names.
  const counters = withInit('status_restarts_total', ...named)
  const count = (extreme: 'min' | 'max', expr: string) => `${extreme} by (namespace, pod, uid, container) (${expr})`
  const highest = (window: string, selector = counters) => count('max', `max_over_time(${selector}[${window}])`)
  const lowest = (window: string, selector = counters) => count('min', `min_over_time(${selector}[${window}])`)
  const before = (window: string) => count('min', `${counters} offset ${window}`)
  const restarts = (window: string) => `${highest(window)}\n- (${before(window)} or ${lowest(window)})`
  // recentRestarts is cheaper, and misses a restart before the first sample of its window.
  const countersNow = withInit('status_restarts_total', ...namedNow)
  const recentRestarts = (window: string) => `${highest(window, countersNow)}\n- ${lowest(window, countersNow)}`

  // restartsInRange counts over the dashboard's whole range. A young pod, created within the range, counts from 0, because it may have
  // restarted before its first scrape. Nearly all counters begin at 0, so only the others are joined: a week has many pods.
  const young = `last_over_time(${select('kube_pod_created', ...named)}[$__range]) > time() - $__range_s`
  const restartsInRange = `${highest('$__range')}
- (${before('$__range')} or ${lowest('$__range')} > 0 unless on (namespace, pod, uid) ${young})
or ${highest('$__range')}`

  return { level, has, select, withInit, cadvisor, only, namedNow, phase, finished, unfinished, notReady, used, held, restarts, recentRestarts, restartsInRange }
}

// rollouts is the expression from which the graphs get their marks for rollouts. It has a series only at the step after a workload has
// got another pod template, so scaling makes no mark. The signs are another newest ReplicaSet of a Deployment, a new generation of a
// DaemonSet, and a new revision of a StatefulSet.
// findDeployments reads the result. It names each mark by the label job, and learns from vector(0) when the range begins.
export function rollouts(level: Level): string {
  const select = selectorFor(level === 'pod' ? 'workload' : level)
  const named = (expr: string) => `label_join(${level === 'workload' || level === 'pod' ? ofChosenWorkload(expr) : expr}, "job", "/", "namespace", "workload")`
  const changed = (read: (offset: string) => string) => `${read('')}\n!= ${read(' offset $__interval')}`
  // Only ReplicaSets with replicas count, so that a rollback to an older ReplicaSet is a change too.
  const newestReplicaSet = (offset: string) => `max by (namespace, workload) (${ofReplicaSet(
    `${select('kube_replicaset_created')}${offset} and ${select('kube_replicaset_spec_replicas')}${offset} > 0`, 'replicaset')})`
  const generation = (offset: string) => `max by (namespace, workload) (${copyLabel(select('kube_daemonset_metadata_generation') + offset, 'workload', 'daemonset')})`
  const revision = select('kube_statefulset_status_update_revision')
  const newRevision = copyLabel(`${revision} unless on (namespace, statefulset, revision) ${revision} offset $__interval
and on (namespace, statefulset) ${revision} offset $__interval`, 'workload', 'statefulset')
  return `max by (job, revision) (${named(`${changed(newestReplicaSet)}\nor ${changed(generation)}\nor ${newRevision}`)})\nor vector(0)`
}
