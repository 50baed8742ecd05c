// The views that are built in: one host and all hosts, as the node exporter or the OpenTelemetry Collector reports them.
// The panels of a host keep all its labels, so that an alert made from one names the host and fits all hosts.
// web/views/queries.go lists their metrics.

import type { Labels } from '../../shared/api'
import { labelName } from '../../shared/format'
import { nodeView, styled, type Content, type SavedPanel, type Style, type Variable } from '../../shared/view'
import { variableName } from '../../graph/saved'
import { windowName } from '../../graph/variables'
import { canFill, collectorExpressions, collectorGraphs, loadMetric, memoryMetric, ofCollectors } from './collector'

// nodeMetric is a metric that every node exporter has.
export const nodeMetric = 'node_cpu_seconds_total'

// loadOfAnyHost gives the menu of jobs its values.
export const loadOfAnyHost = `{__name__=~"node_load1|${loadMetric}"}`

// jobDays is how long a job counts as one of hosts after its last host has gone down.
export const jobDays = 7

const cpu = 'cpu_seconds_total'
const idleCores = 'mode="idle", cpu!=""' // A series without the label cpu may be the sum of all cores.
const jobs = 'job=~"$job|"' // A host that pushes its samples may have no job.
const state = { name: 'State', unit: 'state', below: 1 }
const share: Style = { unit: 'ratio', steps: [{ from: 0.8, level: 'warning' }], above: 0.9 }

// The built-in alerts record the hosts whose agents have stopped sending.
// A host that pushes without a series "up" is down for an hour after its last sample.
const nodeStates = `0 * (builtin:host_silent{job="$job"} or up{job="$job"} == 0)
or group without () (node_load1{${jobs}})
or 0 * last_over_time(node_load1{${jobs}}[1h]) unless last_over_time(up{${jobs}}[1h])`

// A Collector has no series "up" either. A host is not down if its labels have changed, or if it may leave.
const sending = ofCollectors(jobs, (c) => c.sending())
const collectorStates = `0 * builtin:host_silent{job=""}
or ${sending}
or 0 * ${ofCollectors(`${jobs}, ephemeral!="true"`, (c) => c.sending('1h'))} unless on (instance) ${sending}`

// hostStates is 1 or 0 for each host. A host that has both senders under one name gets the node exporter's row.
export const hostStates = (withCollectors: boolean) =>
  (withCollectors ? `${nodeStates}\nor (${collectorStates}) unless on (instance) node_load1{${jobs}}` : nodeStates)

const identity = (apart: string[]) => ['instance', ...apart].map(labelName).join(', ')

// expressions writes the parts of queries for the hosts that a matcher selects.
function expressions(hosts: string, window: string) {
  const series = (name: string, more = '') => `node_${name}{${hosts}${more && ', ' + more}}`
  const rate = (name: string, more = '') => `rate(${series(name, more)}[${window}])`
  const files = (name: string) => series(`filesystem_${name}_bytes`, 'fstype!~"tmpfs|ramfs|squashfs|iso9660|erofs"')
  const memory = (name: string) => series(`memory_${name}_bytes`)
  return {
    series, rate, memory,
    disk: (name: string) => rate(`disk_${name}_total`, 'device!="", device!~"(loop|ram|zram|sr)[0-9]+"'),
    net: (name: string) => rate(`network_${name}_total`, 'device!="", device!~"lo|veth.*"'),
    load: (minutes: number) => series(`load${minutes}`),
    // irate is right from a host's second sample on, where rate would show a new host as busy.
    cpuUsed: `clamp_min(1 - avg without (cpu, mode) (i${rate(cpu, idleCores)}), 0)`,
    memoryUsed: `1 - ${memory('MemAvailable')} / ${memory('MemTotal')}`,
    // As df has it: the blocks that are reserved for root do not count.
    filesUsed: `1 - ${files('avail')}\n/ (${files('size')} - ${files('free')} + ${files('avail')} > 0)`,
  }
}

// The graphs of a host. Each kind of host has their expressions, by their legend names.
const graphs = {
  cpu: { title: 'CPU, share of all cores', unit: 'ratio', drawing: 'stacked' },
  load: { title: 'Load', unit: 'short' },
  memory: { title: 'Memory', unit: 'bytes' },
  diskTime: { title: 'Disks, share of the time busy', unit: 'ratio' },
  diskBytes: { title: 'Disks, throughput', unit: 'bytespersecond' },
  files: { title: 'File systems, share used', unit: 'ratio' },
  networkBytes: { title: 'Network, throughput', unit: 'bytespersecond' },
  networkErrors: { title: 'Network, errors and drops', unit: 'persecond' },
} as const

type Graph = keyof typeof graphs
type Figures = Record<'state' | 'uptime' | 'cores' | 'cpu' | 'memory' | 'disk', string>

// hostPanels leaves out the expressions that are not wanted, and the graphs that have none left.
function hostPanels(figures: Figures, lines: Record<Graph, Record<string, string>>, wanted = (_: string) => true): SavedPanel[] {
  const some = (all: [Style, string][]) => styled(all.filter(([, expr]) => wanted(expr)))
  const keyFigures = some([
    [state, figures.state],
    [{ name: 'Since boot', unit: 'seconds' }, figures.uptime],
    [{ name: 'Cores', unit: 'short' }, figures.cores],
    [{ name: 'CPU', ...share }, figures.cpu],
    [{ name: 'Memory', ...share }, figures.memory],
    [{ name: 'Fullest disk', ...share }, figures.disk],
  ])
  const drawn = (Object.keys(graphs) as Graph[]).map((key) => ({ ...graphs[key], ...some(Object.entries(lines[key]).map(([name, expr]) => [{ name }, expr])) }))
  return [{ title: 'Key figures', show: 'table', layout: 'number', ...keyFigures }, ...drawn.filter((panel) => panel.queries.length > 0)]
}

// menus has a variable for the host's name, and one for each label that tells the host from others with that name.
function menus(metric: string, nameLabel: string, twin: Labels) {
  const apart = Object.keys(twin)
  const matchers = [`${nameLabel}="$instance"`, ...apart.map((label) => `${labelName(label)}="$${variableName(label)}"`)]
  const variables: Variable[] = [
    { name: 'instance', label: nameLabel, kind: 'label', match: metric },
    ...apart.map((label, i): Variable => (
      { name: variableName(label), label, kind: 'label', match: `${metric}{${matchers.slice(0, i + 1).join(', ')}}`, values: [twin[label]] })),
  ]
  return { variables, host: matchers.join(', '), by: `by (${[nameLabel, ...apart].map(labelName).join(', ')})` }
}

// oneHost takes the labels that tell a node exporter from others with its instance.
export function oneHost(twin: Labels): Content {
  const { variables, host, by } = menus(nodeMetric, 'instance', twin)
  const { series, rate, disk, net, memory, load, cpuUsed, memoryUsed, filesUsed } = expressions(host, windowName)
  const cores = `count without (cpu, mode) (${series(cpu, idleCores)})`
  const figures = {
    state: `group ${by} (${load(1)} unless builtin:host_silent)\nor 0 * group ${by} (last_over_time(${load(1)}[${jobDays}d]) or up{${host}} == 0)`,
    uptime: `time() - ${series('boot_time_seconds')}`,
    cores, cpu: `${cpuUsed}\nand ${load(1)}`, memory: memoryUsed, disk: `max ${by} (${filesUsed})`,
  }
  const lines = {
    cpu: { '{{mode}}': `sum without (cpu) (${rate(cpu, 'mode!="", mode!="idle"')})\n/ ignoring (mode) group_left () sum without (cpu, mode) (${rate(cpu, 'mode!=""')})` },
    load: { '1m': load(1), '5m': load(5), '15m': load(15), cores },
    memory: {
      used: `${memory('MemTotal')} - ${memory('MemAvailable')}`, total: memory('MemTotal'),
      'swap used': `${memory('SwapTotal')} - ${memory('SwapFree')}`,
    },
    diskTime: { '{{device}}': disk('io_time_seconds') },
    diskBytes: { '{{device}} read': disk('read_bytes'), '{{device}} written': disk('written_bytes') },
    files: { '{{mountpoint}}': filesUsed },
    networkBytes: { '{{device}} received': net('receive_bytes'), '{{device}} sent': net('transmit_bytes') },
    networkErrors: {
      '{{device}} errors': `${net('receive_errs')} + ${net('transmit_errs')}`,
      '{{device}} dropped': `${net('receive_drop')} + ${net('transmit_drop')}`,
    },
  }
  return { refresh: '30s', variables, panels: hostPanels(figures, lines) }
}

// Collector describes the series of one host that runs the Collector.
export interface Collector { name: string; nameLabel: 'host_name' | 'instance'; hasJob: boolean; metrics: string[] }

// collectorHost is oneHost for a Collector.
export function collectorHost({ name, nameLabel, hasJob, metrics }: Collector, twin: Labels): Content {
  const { variables, host, by } = menus(metrics.includes(loadMetric) ? loadMetric : memoryMetric, nameLabel, twin)
  variables[0].values = [name]
  // An SDK on the host may send the same metrics under its job.
  const own = hasJob ? host : `${host}, job=""`
  const { series, sending: sends, cores, cpuUsed, memoryUsed, filesUsed } = collectorExpressions(own, windowName)
  // The recording has the host's name in instance.
  const silent = `${nameLabel === 'host_name' ? 'ignoring (instance) ' : ''}builtin:host_silent`
  const figures = {
    state: `group ${by} (${sends()} unless ${silent})\nor 0 * group ${by} (${sends(`${jobDays}d`)})`,
    uptime: series('system_uptime_seconds'),
    cores, cpu: cpuUsed, memory: memoryUsed, disk: `max ${by} (${filesUsed})`,
  }
  const wanted = (expr: string) => expr === figures.state || canFill(expr, metrics)
  return { refresh: '30s', variables, panels: hostPanels(figures, collectorGraphs(own), wanted) }
}

// allHosts takes the labels that tell hosts with one instance apart. Should a copy lack one, its row has the worst values.
export function allHosts(apart: string[], withCollectors = false, withJobs = true): Content {
  const { net, load, cpuUsed, memoryUsed, filesUsed } = expressions(jobs, '5m')
  const host = identity(apart)
  const worst = (expr: string) => `max by (${host}) (${expr})`
  const orCollectors = (write: Parameters<typeof ofCollectors>[1]) => (withCollectors ? `\nor ${worst(`${ofCollectors(jobs, write)}\nand on (instance) ${sending}`)}` : '')
  const reporting = `\nand on (${host}) ${load(1)}`
  // A bond or a bridge repeats the bytes of its ports, so a sum would count them again.
  const traffic = (direction: string) => worst(net(`${direction}_bytes`)) + reporting
    + orCollectors((c) => `max without (device, direction) (${c.net('system_network_io_bytes_total', `direction="${direction}"`)})`)
  const states = hostStates(withCollectors)
  const rows = `group by (${host}) (${states})`
  const firing = 'ALERTS{alertstate="firing"}'
  // An alert that fits none of the hosts with its instance counts for each of them.
  const vague = `\nor ${rows} * on (instance) group_left () count by (instance) (${firing} unless on (${host}) (node_load1 or ${rows}))`
  const columns: [Style, string][] = [
    [state, `min by (${host}) (${states})`],
    [{ name: 'Alerts', unit: 'short', above: 0 }, `count by (${host}) (${firing})\nand ${rows}${apart.length > 0 ? vague : ''}`],
    [{ name: 'Fullest disk', ...share }, worst(filesUsed) + orCollectors((c) => c.filesUsed)],
    [{ name: 'Memory', ...share }, worst(memoryUsed) + orCollectors((c) => c.memoryUsed)],
    [{ name: 'CPU', ...share }, worst(cpuUsed) + reporting + orCollectors((c) => c.cpuUsed)],
    [{ name: 'Received', unit: 'bytespersecond' }, traffic('receive')],
    [{ name: 'Sent', unit: 'bytespersecond' }, traffic('transmit')],
  ]
  return {
    from: `now-${jobDays}d`,
    refresh: '30s',
    variables: [{ name: 'job', label: 'job', kind: 'label', match: withCollectors ? loadOfAnyHost : 'node_load1', multiple: true, ...(!withJobs && { hidden: true }) }],
    panels: [{ title: 'Hosts at the end of the range, worst first', show: 'table', layout: 'columns', link: nodeView, ...styled(columns) }],
  }
}
