// The views that are built in: one host and all hosts, as the node exporter reports them.
// The panels of a host keep all its labels, so that an alert made from one names the host and fits all hosts.
// web/views/queries.go lists their metrics.

import type { Labels } from '../../shared/api'
import { labelName } from '../../shared/format'
import { nodeView, styled, type Content, type Style } from '../../shared/view'
import { variableName } from '../../graph/saved'
import { windowName } from '../../graph/variables'

// nodeMetric is a metric that every node exporter has.
export const nodeMetric = 'node_cpu_seconds_total'

// jobDays is how long a job counts as one of hosts after its last host has gone down.
export const jobDays = 7

const cpu = 'cpu_seconds_total'
const jobs = 'job=~"$job|"' // A host that pushes its samples may have no job.
const state = { name: 'State', unit: 'state', below: 1 }
const share = { unit: 'ratio', above: 0.9 }

// hostStates is 1 or 0 for each host. The built-in alerts record the hosts whose agents have stopped sending.
// A host that pushes without a series "up" is down for an hour after its last sample.
export const hostStates = `0 * (builtin:host_silent{job="$job"} or up{job="$job"} == 0)
or group without () (node_load1{${jobs}})
or 0 * last_over_time(node_load1{${jobs}}[1h]) unless last_over_time(up{${jobs}}[1h])`

const identity = (apart: string[]) => ['instance', ...apart].map(labelName).join(', ')

// expressions writes the parts of queries for the hosts that a matcher selects.
function expressions(hosts: string, window: string) {
  const series = (name: string, more = '') => `node_${name}{${hosts}${more && ', ' + more}}`
  const rate = (name: string, more = '') => `rate(${series(name, more)}[${window}])`
  const files = (name: string) => series(`filesystem_${name}_bytes`, 'fstype!~"tmpfs|ramfs|squashfs|iso9660|erofs"')
  const memory = (name: string) => series(`memory_${name}_bytes`)
  return {
    series, rate, memory,
    disk: (name: string) => rate(`disk_${name}_total`, 'device!~"(loop|ram|zram|sr)[0-9]+"'),
    net: (name: string) => rate(`network_${name}_total`, 'device!~"lo|veth.*"'),
    load: (minutes: number) => series(`load${minutes}`),
    // irate is right from a host's second sample on, where rate would show a new host as busy.
    cpuUsed: `clamp_min(1 - avg without (cpu, mode) (i${rate(cpu, 'mode="idle"')}), 0)`,
    memoryUsed: `1 - ${memory('MemAvailable')} / ${memory('MemTotal')}`,
    // As df has it: the blocks that are reserved for root do not count.
    filesUsed: `1 - ${files('avail')}\n/ (${files('size')} - ${files('free')} + ${files('avail')} > 0)`,
  }
}

// named takes expressions by their legend names.
const named = (all: Record<string, string>) => ({ queries: Object.values(all), styles: Object.keys(all).map((name) => ({ name })) })

// oneHost takes the labels that tell the host from others with its instance. Each gets a menu.
export function oneHost(twin: Labels): Content {
  const apart = Object.keys(twin)
  const matchers = ['instance', ...apart].map((label) => `${labelName(label)}="$${variableName(label)}"`)
  const { series, rate, disk, net, memory, load, cpuUsed, memoryUsed, filesUsed } = expressions(matchers.join(', '), windowName)
  const cores = `count without (cpu, mode) (${series(cpu, 'mode="idle"')})`
  const by = `by (${identity(apart)})`
  return {
    refresh: '30s',
    variables: [
      { name: 'instance', label: 'instance', match: nodeMetric },
      ...apart.map((label, i) => ({ name: variableName(label), label, match: `${nodeMetric}{${matchers.slice(0, i + 1).join(', ')}}`, values: [twin[label]] })),
    ],
    panels: [
      {
        title: 'Key figures', show: 'table', layout: 'number',
        ...styled([
          [state, `group ${by} (${load(1)} unless builtin:host_silent)\nor 0 * group ${by} (last_over_time(${load(1)}[${jobDays}d]) or up{${matchers.join(', ')}} == 0)`],
          [{ name: 'Since boot', unit: 'seconds' }, `time() - ${series('boot_time_seconds')}`],
          [{ name: 'Cores', unit: 'short' }, cores],
          [{ name: 'CPU', ...share }, `${cpuUsed}\nand ${load(1)}`],
          [{ name: 'Memory', ...share }, memoryUsed],
          [{ name: 'Fullest disk', ...share }, `max ${by} (${filesUsed})`],
        ]),
      },
      {
        title: 'CPU, share of all cores', unit: 'ratio', drawing: 'stacked',
        ...named({ '{{mode}}': `sum without (cpu) (${rate(cpu, 'mode!="idle"')})\n/ ignoring (mode) group_left () sum without (cpu, mode) (${rate(cpu)})` }),
      },
      { title: 'Load', unit: 'short', ...named({ '1m': load(1), '5m': load(5), '15m': load(15), cores }) },
      {
        title: 'Memory', unit: 'bytes',
        ...named({
          used: `${memory('MemTotal')} - ${memory('MemAvailable')}`, total: memory('MemTotal'),
          'swap used': `${memory('SwapTotal')} - ${memory('SwapFree')}`,
        }),
      },
      { title: 'Disks, share of the time busy', unit: 'ratio', ...named({ '{{device}}': disk('io_time_seconds') }) },
      {
        title: 'Disks, throughput', unit: 'bytespersecond',
        ...named({ '{{device}} read': disk('read_bytes'), '{{device}} written': disk('written_bytes') }),
      },
      { title: 'File systems, share used', unit: 'ratio', ...named({ '{{mountpoint}}': filesUsed }) },
      {
        title: 'Network, throughput', unit: 'bytespersecond',
        ...named({ '{{device}} received': net('receive_bytes'), '{{device}} sent': net('transmit_bytes') }),
      },
      {
        title: 'Network, errors and drops', unit: 'persecond',
        ...named({
          '{{device}} errors': `${net('receive_errs')} + ${net('transmit_errs')}`,
          '{{device}} dropped': `${net('receive_drop')} + ${net('transmit_drop')}`,
        }),
      },
    ],
  }
}

// allHosts takes the labels that tell hosts with one instance apart. Should a copy lack one, its row has the worst values.
export function allHosts(apart: string[]): Content {
  const { net, load, cpuUsed, memoryUsed, filesUsed } = expressions(jobs, '5m')
  const host = identity(apart)
  const worst = (expr: string) => `max by (${host}) (${expr})`
  const reporting = `\nand on (${host}) ${load(1)}`
  const rows = `group by (${host}) (${hostStates})`
  const firing = 'ALERTS{alertstate="firing"}'
  // An alert that fits none of the hosts with its instance counts for each of them.
  const vague = `\nor ${rows} * on (instance) group_left () count by (instance) (${firing} unless on (${host}) (node_load1 or ${rows}))`
  const columns: [Style, string][] = [
    [state, `min by (${host}) (${hostStates})`],
    [{ name: 'Alerts', unit: 'short', above: 0 }, `count by (${host}) (${firing})\nand ${rows}${apart.length > 0 ? vague : ''}`],
    [{ name: 'Fullest disk', ...share }, worst(filesUsed)],
    [{ name: 'Memory', ...share }, worst(memoryUsed)],
    [{ name: 'CPU', ...share }, worst(cpuUsed) + reporting],
    [{ name: 'Received', unit: 'bytespersecond' }, worst(`sum without (device) (${net('receive_bytes')})`) + reporting],
    [{ name: 'Sent', unit: 'bytespersecond' }, worst(`sum without (device) (${net('transmit_bytes')})`) + reporting],
  ]
  return {
    from: `now-${jobDays}d`,
    refresh: '30s',
    variables: [{ name: 'job', label: 'job', match: 'node_load1', multiple: true }],
    panels: [{ title: 'Hosts at the end of the range, worst first', show: 'table', layout: 'columns', link: nodeView, ...styled(columns) }],
  }
}
