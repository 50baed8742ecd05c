// Defines the panels and variables of the built-in dashboard Kubernetes. It has five levels, and each is a page: the cluster, a
// namespace, a workload (such as a Deployment), a pod and a node. kubernetes.tsx calls kubernetes(), at the end of this file. Start
// reading there. The other functions each build one table, or the graphs.
//
// Most functions take a Pods (pods.ts), which writes PromQL for the pods of the current level:
//   select(metric)        a selector with the page's variables, such as namespace="$namespace"
//   used(resource, ...)   the CPU or memory that each container uses
//   held(what, resource)  the requests or limits of each container
//   only(expr)            expr, limited to the pods of the chosen workload or node
//
// A menu is the drop-down of a variable. "or 0 * x" adds a zero for each series of x that would otherwise have no value.

import { windowName } from '../../../graph/variables'
import { styled, type Content, type Link, type Mapping, type SavedPanel, type Style, type TableColumn, type Variable } from '../../../shared/view'
import { byPod, current, ofChosenWorkload, onPod, podLists, podsOf, rollouts, seenIn, selectorFor, workloads } from './pods'
import type { Cadvisor, Level, Pods, Resource } from './pods'
import { troubles, volumesUsed } from './troubles'

// Columns pairs the display style of each column, or of each line in a graph, with its PromQL.
type Columns = [Style, string][]

// inRange(selector) also finds series that ended within the dashboard's time range.
const inRange = seenIn('$__range')
const units = { cpu: 'short', memory: 'bytes' }
const names = { cpu: 'CPU', memory: 'Memory' }
const [amber, red, grey] = ['#f59e0b', '#e5484d', '#8b95a1']
const resources: Resource[] = ['cpu', 'memory']
const whole: Style = { unit: 'short', decimals: 0 }
const warningFrom = (from: number): Style => ({ steps: [{ from, level: 'warning' }] })
// share is the style of the used part of a limit or a capacity. It is a warning from 80 %, and bad above 90 %.
const share: Style = { unit: 'ratio', ...warningFrom(0.8), above: 0.9 }
const amount = (resource: Resource): Style => (resource === 'cpu' ? { unit: 'short', decimals: 3 } : { unit: 'bytes' })
// words is the style of a column of states. It shows the first text for the value 0, the second for 1, and so on. So the column's
// expression returns the index of the state.
const words = (...all: [string, Mapping['level']?][]): Style => ({ unit: 'short', mappings: all.map(([text, level], i) => ({ from: i, to: i, text, level })) })

// linkTo links to the page of a level. Each named label of the clicked row sets the variable of the same name there.
const linkTo = (level: string, ...labels: string[]): Link =>
  ({ dashboard: `/kubernetes-${level}`, variables: Object.fromEntries(labels.map((label) => [label, `{{${label}}}`])) })

// LastLabel is a column that shows a label, after the columns with values. If no other expression returns that label, the second
// element is an expression that does. Its value is not shown.
type LastLabel = [TableColumn, string?]

// table has a column for the label that names a row, then one for each expression, then the last labels.
// The join '*' puts series into one row if they agree in the labels that all expressions return.
function table(title: string, name: TableColumn, values: Columns, last: LastLabel[] = []): SavedPanel {
  const ofLabels = last.flatMap(([column, expr]): Columns => (expr ? [[{ name: column.name, unit: 'short' }, expr]] : []))
  const { styles, queries } = styled([...values, ...ofLabels])
  const columns = [name, ...values.map((_, query) => ({ query })), ...last.map(([column]) => column)]
  return { title, show: 'table', layout: 'columns', queries, styles: styles.with(0, { ...styles[0], join: '*' }), columns }
}

// linked is the column for the label namespace, workload, pod or node. A click on a name opens that object's page.
const linked = (level: Level): TableColumn => ({ label: level, name: level[0].toUpperCase() + level.slice(1), link: level === 'node' ? linkTo(level, level) : linkTo(level, 'namespace', level) })

// brokenNow is the first table of each page. It lists what is broken, and why (troubles.ts). The label kind of a row is the level that
// the row links to, and kinds has the word that the user sees for it.
function brokenNow(pods: Pods): SavedPanel {
  const kinds = { cluster: 'Exporter', node: 'Node', namespace: 'Volume claim', workload: 'Workload', pod: 'Pod' }
  const ofManyNamespaces = pods.level === 'cluster' || pods.level === 'node'
  const link = linkTo('{{kind}}', 'namespace', 'workload', 'pod', 'node')
  const ofPods = pods.level === 'workload' || pods.level === 'pod'
  const columns: TableColumn[] = [
    { label: 'name', name: 'Name', link },
    { label: 'reason', name: 'Reason' },
    { label: 'kind', name: 'Kind', mappings: Object.entries(kinds).map(([value, text]) => ({ value, text, level: 'bad' })) },
    ...(ofManyNamespaces ? [linked('namespace')] : []),
    ...(ofPods ? [] : [{ query: 0 }]),
  ]
  return {
    title: 'Broken at the end of the range', show: 'table', layout: 'columns', columns, sort: { label: 'kind' }, no_data: 'Nothing is broken.',
    // The value counts the failing pods. A row that is not about pods has the value 0, which shows as a dash.
    ...styled([[{ name: 'Pods', ...words(['–']) }, troubles(pods)]]),
  }
}

// allocatable is the CPU or memory that each node offers to pods.
const allocatable = (level: Level, resource: string) =>
  `max by (node) (kube_node_status_allocatable{cluster="$cluster", ${level === 'node' ? 'node="$node", ' : ''}resource="${resource}"})`

// ofMemoryLimit is the share of its memory limit that each container uses.
const ofMemoryLimit = ({ used, held }: Pods) => `${used('memory', '5m')}\n/ ((${held('limits', 'memory')}) > 0)`

// graphs returns CPU, memory and restarts for every level, and more graphs for the levels with few pods. The graphs show totals, so
// they have a few lines however many pods there are. windowName is the variable for the window of a rate.
function graphs(pods: Pods): SavedPanel[] {
  const { level, only, used, held, restarts, notReady, select, cadvisor } = pods
  // The pods of a workload stay known while kube-state-metrics restarts.
  const own = (expr: string) => only(expr, level === 'workload' ? seenIn(windowName) : current)
  const total = (expr: string) => `sum(${own(expr)})`
  // The page of the cluster reads the series of all pods, and that of a node may. A longer step keeps them fast.
  const minInterval = level === 'cluster' || level === 'node' ? '1m' : '30s'
  const graph = (title: string, unit: string, lines: Columns): SavedPanel => ({ title, unit, soft_min: 0, min_interval: minInterval, ...styled(lines) })
  const ofResource = (resource: Resource) => graph(resource === 'cpu' ? 'CPU, in cores' : 'Memory', units[resource], [
    [{ name: 'used' }, total(used(resource, windowName))],
    [{ name: 'requests', colour: amber }, total(held('requests', resource))],
    [{ name: 'limits', colour: red }, total(held('limits', resource))],
    ...(level === 'cluster' || level === 'node' ? [[{ name: 'allocatable', colour: grey }, `sum(${allocatable(level, resource)})`]] as Columns : []),
  ])
  const all = [
    ...resources.map(ofResource),
    { ...graph('Restarts', 'short', [[{ name: `within ${windowName}` }, total(restarts(windowName))]]), soft_max: 1 },
  ]
  if (level === 'cluster' || level === 'node') return all
  const ready = total(`max ${byPod} (${select('kube_pod_status_ready', 'condition="true"')})`)
  const unready: Columns[number] = [{ name: 'not ready', colour: red }, `${total(notReady)}\nor 0 * ${ready}`]
  all.push(level === 'pod' ? graph('Readiness', 'short', [[{ name: 'ready' }, ready]]) : graph('Pods', 'short', [[{ name: 'ready' }, ready], unready]))
  if (level === 'namespace') return all
  const periods = (name: string) => `rate(${cadvisor(`container_cpu_cfs_${name}_total`)}[${windowName}])`
  const worst = (title: string, expr: string, no_data: string) =>
    ({ ...graph(title, 'ratio', [[{ name: level === 'pod' ? '{{container}}' : '{{container}} in the worst pod' }, `max by (container) (${own(expr)})`]]), soft_max: 1, no_data })
  return [
    ...all,
    worst('Memory, share of the limit', ofMemoryLimit(pods), 'No data. This graph needs a container with a memory limit.'),
    worst('CPU throttling', `${periods('throttled_periods')} / (${periods('periods')} > 0)`, 'No data. This graph needs a container with a CPU limit.'),
  ]
}

// Group adds up the series of containers or pods to the rows of a table.
type Group = (expr: string, aggregation?: string) => string

// resourceColumns are the use, requests and limits of CPU and memory. The cluster's table omits the limits, since each of its columns
// reads the series of all pods.
const resourceColumns = ({ level, used, held }: Pods, group: Group): Columns => resources.flatMap((resource): Columns => [
  [{ name: names[resource], ...amount(resource) }, group(used(resource, '5m'))],
  [{ name: `${names[resource]} requests`, ...amount(resource) }, group(held('requests', resource))],
  ...(level === 'cluster' ? [] : [[{ name: `${names[resource]} limits`, ...amount(resource) }, group(held('limits', resource))]] as Columns),
])

const restartColumn = (pods: Pods, group: Group): Columns[number] => [{ name: 'Restarts', ...whole, ...warningFrom(1) }, group(pods.restartsInRange)]
const limitColumn = (pods: Pods, group: Group): Columns[number] => [{ name: 'Memory, of its limit', ...share }, group(ofMemoryLimit(pods), 'max')]

// groupColumns are the columns that the tables of namespaces and of workloads share. seen has a series for each row that had pods in
// the range. So a row whose pods are gone stays, with 0 pods, and still links to its page.
const groupColumns = (pods: Pods, group: Group, seen: string): Columns => [
  [{ name: 'Pods', ...whole }, `${group(pods.unfinished)}\nor 0 * ${seen}`],
  [{ name: 'Not ready', ...whole, above: 0 }, group(pods.notReady)],
  restartColumn(pods, group),
  ...resourceColumns(pods, group),
]

function namespaceTable(pods: Pods): SavedPanel {
  const group: Group = (expr) => `sum by (namespace) (${expr})`
  const seen = `group by (namespace) (${inRange(pods.select('kube_pod_owner'))})`
  return table('Namespaces', linked('namespace'), groupColumns(pods, group, seen))
}

function workloadTable(pods: Pods): SavedPanel {
  const owners = workloads(pods.level, inRange)
  const group: Group = (expr, aggregation = 'sum') => `${aggregation} by (workload) ((${expr})\n* ${onPod} group_left (workload) ${owners})`
  const columns = [...groupColumns(pods, group, `group by (workload) (${owners})`), limitColumn(pods, group)]
  return table('Workloads', linked('workload'), columns)
}

const podStates = words(['gone'], ['finished'], ['failed', 'warning'], ['ready'], ['not ready', 'bad'])

// podState returns for each pod the index of its state in podStates. "or" keeps the first state that applies.
function podState({ phase, notReady, unfinished, select, namedNow }: Pods): string {
  const states = [`4 * (${notReady})`, `3 * (${unfinished})`, `2 * group ${byPod} (${phase('Failed')})`, `group ${byPod} (${phase('Succeeded')})`]
  return [...states, `0 * group ${byPod} (${inRange(select('kube_pod_owner', ...namedNow))})`].join('\nor ')
}

// nodeOf has the node of each pod, or its last one.
function nodeOf({ select }: Pods): string {
  const info = select('kube_pod_info', 'node!=""')
  return `topk ${byPod} (1, group by (namespace, pod, node) (${info} or ${onPod} ${inRange(info)}))`
}

// podTable lists pods. The page of a workload lists all its pods of the range, and that of a node lists the pods that it has now.
function podTable(pods: Pods): SavedPanel {
  const ofNode = pods.level === 'node'
  const group: Group = (expr, aggregation = 'sum') => `${aggregation} ${byPod} (${pods.only(expr, ofNode ? current : inRange)})`
  const columns: Columns = [[{ name: 'State', ...podStates }, group(podState(pods))], restartColumn(pods, group), ...resourceColumns(pods, group), limitColumn(pods, group)]
  if (ofNode) return table('Pods', linked('pod'), columns, [[linked('namespace')]])
  return { ...table('Pods', linked('pod'), columns, [[linked('node'), pods.only(nodeOf(pods), inRange)]]), sort: { query: 0, descending: true } }
}

// containerTable lists the containers of one pod. For a pod that is gone, it shows their last settings and termination.
function containerTable(pods: Pods): SavedPanel {
  const { withInit, used } = pods
  const group: Group = (expr) => `max by (container) (${expr})`
  const latest = (selector: string) => `${selector} or on (container) ${inRange(selector)}`
  const setting = (what: string, resource: Resource): Columns[number] =>
    [{ name: `${names[resource]} ${what}`, ...amount(resource) }, group(latest(withInit(`resource_${what}s`, `resource="${resource}"`)))]
  const lastLabel = (label: string, name: string, metric: string): LastLabel =>
    [{ label, name }, `topk by (container) (1, group by (container, ${label}) (${latest(withInit(metric))}))`]
  return table('Containers', { label: 'container', name: 'Container' }, [
    restartColumn(pods, group),
    ...resources.flatMap((r): Columns => [[{ name: names[r], ...amount(r) }, group(used(r, '5m'))], setting('request', r), setting('limit', r)]),
    [{ name: 'Last exit code', ...whole }, group(latest(withInit('status_last_terminated_exitcode')))],
  ], [lastLabel('reason', 'Last termination', 'status_last_terminated_reason'), lastLabel('image_spec', 'Image', 'info')])
}

// podFigures is a table of one row, with the state, age and node of the chosen pod.
function podFigures(pods: Pods): SavedPanel {
  const panel = table('Pod', { label: 'pod', name: 'Pod' }, [
    [{ name: 'State', ...podStates }, podState(pods)],
    [{ name: 'Age', unit: 'seconds' }, `time() - max ${byPod} (${pods.select('kube_pod_created')})`],
  ], [[linked('node'), nodeOf(pods)]])
  return { ...panel, no_data: 'This pod did not exist in this range.' }
}

// nodeTable has a row for each node, or one row on the page of a node. Use and requests are shares of what the node can allocate.
function nodeTable(pods: Pods): SavedPanel {
  const { level, has, select, used, held, finished } = pods
  const chosen = level === 'node' ? ['node="$node"'] : []
  const placed = `group by (namespace, pod, node) (${select('kube_pod_info', 'node!=""', ...chosen)})`
  const withNode = 'by (namespace, pod, container, node)'
  // If cAdvisor's series lack the label node, a join with kube_pod_info adds it.
  const usedOnNode = (r: Resource) => (has.node ? used(r, '5m', withNode) : `${used(r, '5m')}\n* ${onPod} group_left (node) topk ${byPod} (1, ${placed})`)
  const group: Group = (expr) => `sum by (node) (${expr})`
  const ofNode = (metric: string, ...more: string[]) => `max by (node) (${select(metric, ...chosen, ...more)})`
  const ready = ofNode('kube_node_status_condition', 'condition="Ready"', 'status="true"')
  // The state is 0 for a node that is not ready, 2 for a cordoned one, and otherwise 1.
  const state = `${ready} == 0 or 2 * (${ofNode('kube_node_spec_unschedulable')} == 1) or ${ready}`
  return table(level === 'node' ? 'Node' : 'Nodes', level === 'node' ? { label: 'node', name: 'Node' } : linked('node'), [
    [{ name: 'State', ...words(['not ready', 'bad'], ['ready'], ['cordoned', 'warning']) }, state],
    [{ name: 'Pods', ...whole }, group(`${placed} unless ${onPod} ${finished}`)],
    ...resources.flatMap((r): Columns => [
      [{ name: `${names[r]} used`, ...share }, `${group(usedOnNode(r))}\n/ ${allocatable(level, r)}`],
      [{ name: `${names[r]} requested`, unit: 'ratio', bar: true }, `${group(held('requests', r, withNode))}\n/ ${allocatable(level, r)}`],
    ]),
  ])
}

function volumeTable(pods: Pods): SavedPanel {
  const ofClaim = (expr: string) => `max by (namespace, persistentvolumeclaim) (${expr})`
  const phase = (name: string) => ofClaim(`${pods.select('kube_persistentvolumeclaim_status_phase', `phase="${name}"`)} == 1`)
  const panel = table('Volume claims', { label: 'persistentvolumeclaim', name: 'Claim' }, [
    [{ name: 'State', ...words(['bound'], ['pending', 'warning'], ['lost', 'bad']) }, `0 * ${phase('Bound')} or ${phase('Pending')} or 2 * ${phase('Lost')}`],
    [{ name: 'Used', ...share }, volumesUsed(pods)],
    [{ name: 'Size', unit: 'bytes' }, ofClaim(pods.select('kubelet_volume_stats_capacity_bytes'))],
  ])
  return { ...panel, no_data: 'This namespace has no volume claims.' }
}

// Found has the results of the lookups in found.ts.
export interface Found {
  clusters: string[] // with an empty name first, if some samples lack the label
  cadvisor: Cadvisor
  workload?: string // of the chosen pod
}

// menus returns the variables of a level: the cluster, and each level down to this one. They offer all values that existed in the
// range. The cluster's menu is hidden if no series has that label. It is a fixed list if only some series have the label.
function menus(level: Level, { clusters, workload }: Found): Variable[] {
  const cluster: Variable = clusters.includes('') && clusters.length > 1
    ? { name: 'cluster', label: '', kind: 'list', options: clusters, names: { '': 'without a name' } }
    : { name: 'cluster', label: 'cluster', kind: 'label', match: 'kube_pod_owner', hidden: !clusters.some(Boolean) || undefined }
  const ofLabel = (label: string, metric: string): Variable => ({ name: label, label, kind: 'label', match: selectorFor('cluster')(metric) })
  const owners = workloads('namespace', inRange)
  const below: Variable[] = [
    ofLabel('namespace', 'kube_pod_owner'),
    { name: 'workload', label: 'workload', kind: 'query', match: `group by (workload) (${owners})`, values: workload ? [workload] : undefined },
    { name: 'pod', label: 'pod', kind: 'query', match: ofChosenWorkload(owners) },
  ]
  const lists = Object.entries(podLists()).map(([name, match]): Variable => ({ name, label: 'pod', kind: 'query', match, multiple: true, hidden: true }))
  return [cluster, ...(level === 'node' ? [ofLabel('node', 'kube_node_status_condition'), ...lists] : below.slice(0, ['cluster', 'namespace', 'workload', 'pod'].indexOf(level)))]
}

// kubernetes returns the dashboard of a level. Each level has some tables above its graphs, and some below them. deployments is the
// expression whose changes the graphs mark as rollouts.
export function kubernetes(level: Level, found: Found): Content {
  const pods = podsOf(level, found.cadvisor)
  const [above, below] = {
    cluster: [[], [namespaceTable, nodeTable]],
    namespace: [[], [workloadTable, volumeTable]],
    workload: [[podTable], []],
    pod: [[podFigures, containerTable], []],
    node: [[nodeTable], [podTable]],
  }[level].map((tables) => tables.map((write) => write(pods)))
  return {
    refresh: '1m', variables: menus(level, found), deployments: level === 'node' ? undefined : rollouts(level),
    panels: [brokenNow(pods), ...above, ...graphs(pods), ...below],
  }
}
