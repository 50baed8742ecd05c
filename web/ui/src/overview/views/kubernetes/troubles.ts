// Writes the PromQL for the table "Broken at the end of the range", which tops each page of the built-in dashboard Kubernetes.
// levels.ts calls troubles(), at the end of this file. A trouble is one row of that table: a broken pod, workload, node or volume,
// with the cause in the label reason. The table does not depend on alerts, so it also shows what has not paged yet.
//
// The functions take a Pods (pods.ts), which writes PromQL for the current page. Its level says whether the page shows the cluster, a
// namespace, a workload, a pod or a node. select writes a selector with the page's variables, and withInit does so for a metric of
// both ordinary and init containers. A row's value counts its failing pods, so "0 *" marks a row that is not about pods.

import { byContainer, byPod, copyLabel, current, ofChosenWorkload, ofJob, onPod, withLabel, workloads, type Pods } from './pods'

// because sets the label reason, which is the text that the user sees.
const because = (reason: string, expr: string) => withLabel(expr, 'reason', reason)
const onContainer = 'on (namespace, pod, container)'
const onWorkload = 'on (namespace, workload)'

// waitingOnPurpose has the pods that a scheduling gate holds back, and those of Jobs whose init container is at its first try. A
// sidecar does not count, because it runs beside any fault. rules/definition/kubernetes.yml excuses the same pods.
function waitingOnPurpose({ select }: Pods): string {
  const init = (name: string, ...matchers: string[]) => select(`kube_pod_init_container_${name}`, ...matchers)
  const firstTry = `${init('status_running')} == 1 and ${init('status_restarts_total')} == 0 unless ${onContainer} ${init('info', 'restart_policy="Always"')}`
  return `${select('kube_pod_status_reason', 'reason="SchedulingGated"')} == 1 or ${firstTry} and ${onPod} ${select('kube_pod_owner', 'owner_kind="Job"')}`
}

// evicted has the pods that the kubelet has evicted in the last 15 minutes. Such a pod keeps its reason until somebody deletes it. Some
// have no time of completion, so the reason must also be new.
function evicted({ select }: Pods): string {
  const reason = select('kube_pod_status_reason', 'reason="Evicted"')
  const older = `${reason} offset 15m == 1 or ${select('kube_pod_completion_time')} < time() - 900`
  return `group by (namespace, pod, reason) (${reason} == 1 unless on (namespace, pod, uid) (${older}))`
}

// troubledPods has a series for each failing pod, with one reason. Pods that wait on purpose or are being deleted are left out. So are
// those that have finished, unless they were just evicted.
function troubledPods(pods: Pods): string {
  const { select, withInit, phase, finished, recentRestarts, namedNow } = pods
  const waiting = (matcher: string) => `${withInit('status_waiting_reason', matcher)} == 1`
  const backingOff = waiting('reason="CrashLoopBackOff"')
  // These containers wait for a specific cause, such as ImagePullBackOff. The excluded values name no cause.
  const cannotStart = waiting('reason!~"CrashLoopBackOff|ContainerCreating|PodInitializing"')
  const unschedulable = `${select('kube_pod_status_unschedulable')} == 1`
  const unboundClaim = `${select('kube_pod_spec_volumes_persistentvolumeclaims_info')} and on (namespace, persistentvolumeclaim)
  kube_persistentvolumeclaim_status_phase{cluster="$cluster", phase="Pending"} == 1 and ${onPod} ${unschedulable}`

  // A crashing container shows why it last ended: OOMKilled, or else its exit code, which count_values turns into a label. Kubernetes
  // keeps the last termination for ever, so it counts only if the container has just restarted or is in CrashLoopBackOff. That state
  // alone would not do, because it comes and goes. Restarts slow down to one in five minutes, hence the window of 6m. An exit code
  // also needs a second restart within 15m, or CrashLoopBackOff, so that a single exit is not listed.
  const killedForMemory = `${withInit('status_last_terminated_reason', 'reason="OOMKilled"')} == 1`
  const exitCodes = `count_values ${byContainer} ("code", ${withInit('status_last_terminated_exitcode')})`
  const exits = `label_replace(${exitCodes}, "reason", "Exit code $1", "code", "(.+)") and ${onContainer} (${recentRestarts('15m')} > 1 or ${backingOff})`
  const crashing = `(${killedForMemory} or ${onContainer} ${exits})\nand ${onContainer} (${recentRestarts('6m')} > 0 or ${backingOff})`

  // A pod is stuck if it is not ready, already existed five minutes ago, and was never ready in the last two minutes.
  const ready = select('kube_pod_status_ready', 'condition="true"', ...namedNow)
  const owner = select('kube_pod_owner', ...namedNow)
  const stuck = `(${waiting('reason="ContainerCreating"')} or ${onPod} ${because('Not ready', `${ready} == 0 or ${phase('Pending')}`)})
and on (namespace, pod, uid) last_over_time(${owner}[3m] offset 5m) unless ${onPod} max_over_time(${ready}[2m]) == 1`

  // A pod is mostly down if it was not ready for about half of 15 minutes, and at some time in the last five. Three changes mean two
  // outages, so one long outage leaves the table with its repair. A young pod has too few samples to tell.
  const mostlyDown = because('Often not ready', `${ready} and avg_over_time(${ready}[15m]) < 0.54 and changes(${ready}[15m]) >= 3
and min_over_time(${ready}[5m]) == 0 and on (namespace, pod, uid) last_over_time(${owner}[3m] offset 7m)`)

  // The reasons are ordered from the most specific to the least. "or" keeps the first one that a pod has.
  const reasons = [
    because('Unbound claim', unboundClaim), because('Unschedulable', unschedulable), cannotStart, crashing, backingOff, mostlyDown, stuck,
  ].map((expr) => `group by (namespace, pod, reason) (${expr})`).join(`\nor ${onPod} `)
  const excused = `${finished} or ${select('kube_pod_deletion_timestamp')} or ${waitingOnPurpose(pods)}`
  return `topk ${byPod} (1, ${reasons})\nunless ${onPod} (${excused})\nor ${onPod} ${evicted(pods)}`
}

// refused has the workloads whose pods Kubernetes does not create, as under a quota. A Deployment reports that as ReplicaFailure. A
// StatefulSet or DaemonSet counts if it lacks pods now and lacked them two minutes ago. A StatefulSet with a pod that is not ready is
// left out, because it waits for that pod before it creates the next.
function refused({ select }: Pods): string {
  const lacking = (kind: string, wanted: string, present: string) => {
    const fewer = (offset = '') => `${select(`kube_${kind}_${wanted}`)}${offset} > ${select(`kube_${kind}_${present}`)}${offset}`
    return copyLabel(`${fewer()} and on (namespace, ${kind}) ${fewer(' offset 2m')}`, 'workload', kind)
  }
  const waitingSets = copyLabel(`${select('kube_statefulset_status_replicas')} > ${select('kube_statefulset_status_replicas_ready')}`, 'workload', 'statefulset')
  return because('Pods refused', `${copyLabel(`${select('kube_deployment_status_condition', 'condition="ReplicaFailure"', 'status="true"')} == 1`, 'workload', 'deployment')}
or (${lacking('statefulset', 'replicas', 'status_replicas')} unless ${onWorkload} ${waitingSets})
or ${lacking('daemonset', 'status_desired_number_scheduled', 'status_current_number_scheduled')}`)
}

// failedJobs lists a Job for a day. A later success of its CronJob ends that, and so does a suspension.
function failedJobs({ select }: Pods): string {
  const began = `${select('kube_job_status_start_time')} > time() - 86400 and on (namespace, job_name) ${select('kube_job_failed', 'condition="true"')} == 1`
  const latest = `max by (namespace, workload) (${ofJob(began, 'job_name')})`
  const ofCronJob = (expr: string) => `max by (namespace, workload) (${copyLabel(expr, 'workload', 'cronjob')})`
  return because('Job failed', `${latest} unless ${ofCronJob(select('kube_cronjob_status_last_successful_time'))} > ${latest}
unless ${ofCronJob(`${select('kube_cronjob_spec_suspend')} == 1`)}`)
}

// alerts has the firing built-in Kubernetes alerts that have a given label, with the alert's name as the reason. An alert may know
// more than these queries, or fire some minutes longer. Its notification links here, so the table must list it too.
const alerts = ({ select }: Pods, label: string) => copyLabel(select('ALERTS', 'builtin="kubernetes"', 'alertstate="firing"', `${label}!=""`), 'reason', 'alertname')

// notOfPods has the failures of workloads that no pod shows: refused pods, failed Jobs, and otherwise a firing alert.
function notOfPods(pods: Pods): string {
  const all = `group by (namespace, workload, reason) (${refused(pods)}\nor ${failedJobs(pods)})`
  return `${all}\nor ${onWorkload} group by (namespace, workload, reason) (${alerts(pods, 'workload')})`
}

// troubledWorkloads counts the failing pods of each workload and reason. It adds the workloads that fail without a failing pod.
function troubledWorkloads(pods: Pods): string {
  const counts = `count by (namespace, workload, reason) ((${pods.only(troubledPods(pods))})\n* ${onPod} group_left (workload) ${workloads(pods.level, current)})`
  return pods.level === 'node' ? counts : `${counts}\nor ${onWorkload} 0 * (${notOfPods(pods)})`
}

// troubledNodes has the nodes that are not ready, or that report a condition such as MemoryPressure.
function troubledNodes({ level }: Pods): string {
  const condition = (matchers: string) => `kube_node_status_condition{cluster="$cluster", ${level === 'node' ? 'node="$node", ' : ''}status="true", ${matchers}}`
  const pressure = copyLabel(`${condition('condition=~".+Pressure|NetworkUnavailable"')} == 1`, 'reason', 'condition')
  return `0 * group by (node, reason) (${because('Not ready', `${condition('condition="Ready"')} == 0`)} or ${pressure})`
}

// volumesUsed is the share of each claim's space that is in use, as df has it.
export function volumesUsed({ select }: Pods): string {
  const bytes = (name: string) => select(`kubelet_volume_stats_${name}_bytes`)
  return `max by (namespace, persistentvolumeclaim) (${bytes('used')} / (${bytes('used')} + ${bytes('available')} > 0))`
}

const troubledVolumes = (pods: Pods) => `0 * group by (namespace, persistentvolumeclaim, reason) (${because('Over 95 % full', `${volumesUsed(pods)} > 0.95`)}
or on (namespace, persistentvolumeclaim) ${alerts(pods, 'persistentvolumeclaim')})`

// troubles returns the whole expression for the table. Each row gets the labels name and reason, and the label kind, which is the
// level of the page that a click opens. A volume opens the page of its namespace.
export function troubles(pods: Pods): string {
  const rows = (kind: string, label: string, expr: string) => withLabel(copyLabel(expr, 'name', label), 'kind', kind)
  const ofWorkloads = () => rows('workload', 'workload', troubledWorkloads(pods))
  const ofNodes = () => rows('node', 'node', troubledNodes(pods))
  const ofVolumes = () => rows('namespace', 'persistentvolumeclaim', troubledVolumes(pods))
  const ofPods = () => rows('pod', 'pod', pods.only(troubledPods(pods)))
  // This part follows an "or". With "on (namespace)", the workload's own row appears only if none of its pods has a row.
  const ofThisWorkload = () => `on (namespace) ${rows('workload', 'workload', `0 * (${ofChosenWorkload(notOfPods(pods))})`)}`
  const kinds = {
    cluster: [ofNodes, ofWorkloads, ofVolumes], namespace: [ofWorkloads, ofVolumes], workload: [ofPods, ofThisWorkload], pod: [ofPods], node: [ofNodes, ofWorkloads],
  }[pods.level]
  // Without kube-state-metrics, an empty table would say that all is well.
  const blind = because('No samples', '0 * absent(kube_pod_owner{cluster="$cluster"})')
  return [...kinds.map((write) => write()), withLabel(withLabel(blind, 'name', 'kube-state-metrics'), 'kind', 'cluster')].join('\nor ')
}
