// What is broken now in a Kubernetes cluster, and why. It needs no alert, so it also shows what has not yet paged.

import { byContainer, byPod, copyLabel, current, ofChosenWorkload, ofJob, onPod, withLabel, workloads, type Pods } from './pods'

const because = (reason: string, expr: string) => withLabel(expr, 'reason', reason)
const onContainer = 'on (namespace, pod, container)'
const onWorkload = 'on (namespace, workload)'

// troubledPods has each pod that needs somebody, with one reason.
function troubledPods({ select, withInit, phase, finished, recentRestarts }: Pods): string {
  const waiting = (matcher: string) => `${withInit('status_waiting_reason', matcher)} == 1`
  const backingOff = waiting('reason="CrashLoopBackOff"')
  const cannotStart = waiting('reason!~"CrashLoopBackOff|ContainerCreating|PodInitializing"')
  const unschedulable = `${select('kube_pod_status_unschedulable')} == 1`
  const unboundClaim = `${select('kube_pod_spec_volumes_persistentvolumeclaims_info')} and on (namespace, persistentvolumeclaim)
  kube_persistentvolumeclaim_status_phase{cluster="$cluster", phase="Pending"} == 1 and ${onPod} ${unschedulable}`

  // Kubernetes keeps the last termination for ever, so it counts only for a container that has just restarted, or is about to.
  // CrashLoopBackOff alone would not do: it flickers, and a crashing pod is ready at times. Its restarts slow down to one in five minutes.
  const killedForMemory = `${withInit('status_last_terminated_reason', 'reason="OOMKilled"')} == 1`
  const exitCodes = `count_values ${byContainer} ("code", ${withInit('status_last_terminated_exitcode')})`
  const exits = `label_replace(${exitCodes}, "reason", "Exit code $1", "code", "(.+)") and ${onContainer} (${recentRestarts('15m')} > 1 or ${backingOff})`
  const crashing = `(${killedForMemory} or ${onContainer} ${exits})\nand ${onContainer} (${recentRestarts('6m')} > 0 or ${backingOff})`

  // A pod gets five minutes for its start, and two for a later fault.
  const ready = select('kube_pod_status_ready', 'condition="true"')
  const stuck = `(${waiting('reason="ContainerCreating"')} or ${onPod} ${because('Not ready', `${ready} == 0 or ${phase('Pending')}`)})
and on (namespace, pod, uid) last_over_time(${select('kube_pod_owner')}[3m] offset 5m) unless ${onPod} max_over_time(${ready}[2m]) == 1`

  // The first reason that a pod has is the most telling.
  const reasons = [
    because('Unbound claim', unboundClaim), because('Unschedulable', unschedulable), cannotStart, crashing, backingOff, stuck,
  ].map((expr) => `group by (namespace, pod, reason) (${expr})`).join(`\nor ${onPod} `)
  return `topk ${byPod} (1, ${reasons})\nunless ${onPod} (${finished} or ${select('kube_pod_deletion_timestamp')})`
}

// refused has the workloads that get no new pods, as under a quota. A StatefulSet also waits for a pod that is not ready.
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

// A built-in alert may know more, or fire for some minutes longer. Its page must not lead to a dashboard that denies it.
const alerts = ({ select }: Pods, label: string) => copyLabel(select('ALERTS', 'builtin="kubernetes"', 'alertstate="firing"', `${label}!=""`), 'reason', 'alertname')

// notOfPods has the troubles of workloads that no pod shows.
function notOfPods(pods: Pods): string {
  const all = `group by (namespace, workload, reason) (${refused(pods)}\nor ${failedJobs(pods)})`
  return `${all}\nor ${onWorkload} group by (namespace, workload, reason) (${alerts(pods, 'workload')})`
}

// troubledWorkloads counts the troubled pods of each workload and reason. A trouble without pods has the value 0.
function troubledWorkloads(pods: Pods): string {
  const counts = `count by (namespace, workload, reason) ((${pods.only(troubledPods(pods))})\n* ${onPod} group_left (workload) ${workloads(pods.level, current)})`
  return pods.level === 'node' ? counts : `${counts}\nor ${onWorkload} 0 * (${notOfPods(pods)})`
}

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

// troubles has the rows of a level's first table. A row has a name and a reason, and its kind says which page it opens.
export function troubles(pods: Pods): string {
  const rows = (kind: string, label: string, expr: string) => withLabel(copyLabel(expr, 'name', label), 'kind', kind)
  const ofWorkloads = () => rows('workload', 'workload', troubledWorkloads(pods))
  const ofNodes = () => rows('node', 'node', troubledNodes(pods))
  const ofVolumes = () => rows('namespace', 'persistentvolumeclaim', troubledVolumes(pods))
  const ofPods = () => rows('pod', 'pod', pods.only(troubledPods(pods)))
  const ofThisWorkload = () => `on (namespace) ${rows('workload', 'workload', `0 * (${ofChosenWorkload(notOfPods(pods))})`)}`
  const kinds = {
    cluster: [ofNodes, ofWorkloads, ofVolumes], namespace: [ofWorkloads, ofVolumes], workload: [ofPods, ofThisWorkload], pod: [ofPods], node: [ofNodes, ofWorkloads],
  }[pods.level]
  // Without kube-state-metrics, an empty table would say that all is well.
  const blind = because('No samples', '0 * absent(kube_pod_owner{cluster="$cluster"})')
  return [...kinds.map((write) => write()), withLabel(withLabel(blind, 'name', 'kube-state-metrics'), 'kind', 'cluster')].join('\nor ')
}
