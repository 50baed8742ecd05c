// The lookups that the built-in dashboard Kubernetes makes before it builds its panels (kubernetes.tsx). They ask the Prometheus API
// which clusters exist, which labels cAdvisor's series have, and to which workload a pod belongs.
//
// kube-state-metrics exports kube_pod_owner for every pod. So that metric serves as the sign that a cluster or a pod exists.

import { fill, timeless } from '../../../graph/variables'
import { get, queryInstant } from '../../../shared/api'
import { series } from '../../../shared/data'
import { workloads, type Cadvisor } from './pods'

const searchedDays = 7

async function labelValues(label: string, match: string, fromMs: number, toMs: number, signal: AbortSignal) {
  return (await get<string[]>(`label/${label}/values`, { 'match[]': match, start: fromMs / 1000, end: toMs / 1000 }, signal)).data
}

const hasSeries = async (match: string, fromMs: number, toMs: number, signal: AbortSignal) => (await labelValues('__name__', match, fromMs, toMs, signal)).length > 0

// findClusters returns the values of the label cluster, with '' first if some series lack that label. It looks back at least a day, so
// that a cluster that has stopped reporting stays in the drop-down.
export async function findClusters(fromMs: number, toMs: number, signal: AbortSignal): Promise<string[]> {
  const sinceMs = Math.min(fromMs, toMs - 86400e3)
  const [named, unnamed] = await Promise.all([labelValues('cluster', 'kube_pod_owner', sinceMs, toMs, signal), hasSeries('kube_pod_owner{cluster=""}', sinceMs, toMs, signal)])
  return unnamed ? ['', ...named] : named
}

// filled replaces variables such as $cluster in an expression with these values.
const filled = (expr: string, values: Record<string, string>) => fill(expr, new Map(Object.entries(values).map(([name, value]) => [name, [value]])), timeless).expr

// findCadvisor reports whether cAdvisor's series have the labels container and node. That depends on the container runtime and on the
// scrape job, and the panels need other queries without these labels.
export async function findCadvisor(cluster: string, fromMs: number, toMs: number, signal: AbortSignal): Promise<Cadvisor> {
  const has = (matcher: string) => hasSeries(filled(`container_memory_working_set_bytes{cluster="$cluster", pod!="", ${matcher}}`, { cluster }), fromMs, toMs, signal)
  const [container, withoutNode] = await Promise.all([has('container!=""'), has('node=""')])
  return { container, node: !withoutNode }
}

// findPod returns the workload of a pod, such as its Deployment, and the time of the pod's last sample. It searches the week before
// atMs, so it also finds a pod that has been deleted.
export async function findPod(cluster: string, namespace: string, pod: string, atMs: number, signal: AbortSignal) {
  const ask = async (expr: string) => series((await queryInstant(filled(expr, { cluster, namespace, pod }), atMs, signal, 1, 'promql')).data).at(0)
  const [owner, seen] = await Promise.all([
    ask(workloads('pod', (selector) => `last_over_time(${selector}[${searchedDays}d])`)),
    ask(`max(max_over_time(timestamp(kube_pod_owner{cluster="$cluster", namespace="$namespace", pod="$pod"})[${searchedDays}d:30s]))`),
  ])
  return { workload: owner?.metric.workload, seenMs: seen?.value && 1000 * Number(seen.value[1]) }
}
