// The page of the built-in dashboard Kubernetes. The user drills down through five levels: the cluster, a namespace, a workload (such
// as a Deployment), a pod and a node. Each level is a dashboard of its own, and the URL says which object it shows.
//
// This file looks up what the data has (found.ts), builds the level's panels from that (levels.ts), and renders them in a Board, the
// component for any dashboard.

import { useMemo } from 'preact/hooks'
import { dashboardLink, type Place } from '../../../graph/links'
import { toState, variableParameter } from '../../../graph/saved'
import { visible } from '../../../shared/format'
import { Manual } from '../../../shared/manuallinks'
import { useData } from '../../../shared/load'
import { Card, Problem } from '../../../shared/parts'
import { formatRoute, inDialect, type Route } from '../../../shared/route'
import { useUTC } from '../../../shared/store'
import { formatTime } from '../../../shared/time'
import { Board, rangeOf, withAddress } from '../board'
import { findCadvisor, findClusters, findPod } from './found'
import { kubernetes } from './levels'
import { levels, type Level } from './pods'

// levelIn returns the level for the name of a built-in dashboard, such as 'pod' for kubernetes-pod. Other names give undefined.
export const levelIn = (name: string | null) => (name === 'kubernetes' ? 'cluster' : levels.find((level) => name === `kubernetes-${level}`))

// above has the levels that the breadcrumb of each level links to.
const above: Record<Level, Level[]> = {
  cluster: [], namespace: ['cluster'], workload: ['cluster', 'namespace'], pod: ['cluster', 'namespace', 'workload'], node: ['cluster'],
}

export function Kubernetes({ level, route }: { level: Level; route: Route }) {
  const [utc] = useUTC()
  const state = withAddress(toState({ panels: [] }), route.parameters)
  const [cluster, namespace, pod] = ['cluster', 'namespace', 'pod'].map((name) => route.parameters.get(variableParameter(name)) ?? '')
  // subject identifies what the lookups are about. useData may still return the result for the previous subject while it loads, so
  // ready, below, is the result only once it is for this one.
  const subject = level === 'pod' && pod ? [cluster, namespace, pod].join('/') : cluster
  const { data, error } = useData(JSON.stringify([subject, state.from, state.to]), async (signal) => {
    const [from, to] = rangeOf(state, utc)
    const clusters = await findClusters(from, to, signal)
    const chosen = cluster || (clusters[0] ?? '')
    const [cadvisor, ofPod] = await Promise.all([
      findCadvisor(chosen, from, to, signal),
      level === 'pod' && pod ? findPod(chosen, namespace, pod, to, signal) : undefined,
    ])
    // goneMs is the time of the pod's last sample, if that is before the range.
    const goneMs = ofPod?.seenMs && ofPod.seenMs < from ? ofPod.seenMs : undefined
    return { data: { subject, goneMs, found: { clusters, cadvisor, workload: ofPod?.workload } } }
  }, 60000)
  const ready = data?.subject === subject ? data : undefined
  // Until the lookups return, the panels assume the usual labels. The workload comes from ready only, so that the previous pod's
  // workload does not become the default for this pod.
  const content = kubernetes(level, { clusters: [], cadvisor: { container: true, node: true }, ...data?.found, workload: ready?.found.workload })
  // The panels are written in PromQL, also on a server whose default language is MetricsQL.
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  // The first of waiting, firstSteps and gone that applies is shown instead of the panels.
  const waiting = !ready && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = ready?.found.clusters.length === 0 && (
    <Card title="kube-state-metrics has no samples in this range">
      <p>This dashboard reads the metrics of kube-state-metrics and of the kubelets. To collect them, see <Manual to="metrics/KUBERNETES-MONITORING" />.</p>
    </Card>
  )
  const gone = ready?.goneMs && <Gone atMs={ready.goneMs} route={route} />
  // parents returns the breadcrumb's titles and links. Each link keeps the time range, and only the variables that its level has.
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

// Gone tells the user that the pod ended before the time range, and links to the last hour of its life.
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
