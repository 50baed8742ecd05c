// The page of the built-in dashboard Kubernetes. It fits a level to the data, and links to the levels above it.

import { useMemo } from 'preact/hooks'
import { dashboardLink, type Place } from '../../../graph/links'
import { toState, variableParameter } from '../../../graph/saved'
import { visible } from '../../../shared/format'
import { Manual } from '../../../shared/manuallinks'
import { Card, Problem, useData } from '../../../shared/parts'
import { formatRoute, inDialect, type Route } from '../../../shared/route'
import { useUTC } from '../../../shared/store'
import { formatTime } from '../../../shared/time'
import { Board, rangeOf, withAddress } from '../board'
import { findCadvisor, findClusters, findPod } from './found'
import { kubernetes } from './levels'
import { levels, type Level } from './pods'

// levelIn reads the name of a built-in dashboard, such as kubernetes-pod.
export const levelIn = (name: string | null) => (name === 'kubernetes' ? 'cluster' : levels.find((level) => name === `kubernetes-${level}`))

const above: Record<Level, Level[]> = {
  cluster: [], namespace: ['cluster'], workload: ['cluster', 'namespace'], pod: ['cluster', 'namespace', 'workload'], node: ['cluster'],
}

export function Kubernetes({ level, route }: { level: Level; route: Route }) {
  const [utc] = useUTC()
  const state = withAddress(toState({ panels: [] }), route.parameters)
  const [cluster, namespace, pod] = ['cluster', 'namespace', 'pod'].map((name) => route.parameters.get(variableParameter(name)) ?? '')
  const subject = level === 'pod' && pod ? [cluster, namespace, pod].join('/') : cluster
  const { data, error } = useData(JSON.stringify([subject, state.from, state.to]), async (signal) => {
    const [from, to] = rangeOf(state, utc)
    const clusters = await findClusters(from, to, signal)
    const chosen = cluster || (clusters[0] ?? '')
    const [cadvisor, ofPod] = await Promise.all([
      findCadvisor(chosen, from, to, signal),
      level === 'pod' && pod ? findPod(chosen, namespace, pod, to, signal) : undefined,
    ])
    const goneMs = ofPod?.seenMs && ofPod.seenMs < from ? ofPod.seenMs : undefined
    return { data: { subject, goneMs, found: { clusters, cadvisor, workload: ofPod?.workload } } }
  }, 60000)
  const ready = data?.subject === subject ? data : undefined
  // The workload of the pod before must not become the default of this one.
  const content = kubernetes(level, { clusters: [], cadvisor: { container: true, node: true }, ...data?.found, workload: ready?.found.workload })
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  const waiting = !ready && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = ready?.found.clusters.length === 0 && (
    <Card title="kube-state-metrics has no samples in this range">
      <p>This dashboard reads the metrics of kube-state-metrics and of the kubelets. To collect them, see <Manual to="metrics/KUBERNETES-MONITORING" />.</p>
    </Card>
  )
  const gone = ready?.goneMs && <Gone atMs={ready.goneMs} route={route} />
  const parents = (place: Place) => above[level].map((parent): [string, string] => {
    const variables = place.variables?.filter((v) => v.name === parent || above[parent].includes(v.name as Level))
    const title = parent === 'cluster' ? 'Kubernetes' : visible(place.bindings?.get(parent)?.[0] ?? parent)
    return [title, dashboardLink({ dashboard: parent === 'cluster' ? '/kubernetes' : `/kubernetes-${parent}` }, {}, { ...place, variables })]
  })
  return (
    <Board title={level === 'cluster' ? 'Kubernetes' : `Kubernetes ${level}`} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps || gone}
      parents={parents} subject={level} rollouts />
  )
}

// Gone leads to the last hour of a pod that ended before the range.
function Gone({ atMs, route }: { atMs: number; route: Route }) {
  const [utc] = useUTC()
  const lastHour = new URLSearchParams(route.parameters)
  lastHour.set('from', String(Math.floor(atMs / 1000) - 3600))
  lastHour.set('to', String(Math.ceil(atMs / 1000)))
  return (
    <Card title="This pod is gone">
      <p>It was last seen at {formatTime(atMs, utc)}. <a href={formatRoute('views', lastHour)}>Show its last hour</a>.</p>
    </Card>
  )
}
