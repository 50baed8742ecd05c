// The expressions for hosts that run the OpenTelemetry Collector with its receiver host_metrics.
// A host is named by host_name, or else by instance. web/views/queries.go lists the metrics.

import { windowName } from '../../graph/variables'

export const loadMetric = 'system_cpu_load_average_1m'
export const memoryMetric = 'system_memory_usage_bytes'

// hostSelectors find the Collectors among some hosts. An SDK may report memory too, but always with a job.
export const hostSelectors = (hosts: string) => [`${loadMetric}{${hosts}}`, `${memoryMetric}{${hosts}, job="", state="used"}`]

// collectorExpressions writes the parts of queries for the hosts that a matcher selects.
export function collectorExpressions(hosts: string, window: string) {
  const series = (name: string, more = '') => `${name}{${hosts}${more && ', ' + more}}`
  const rate = (name: string, more = '') => `rate(${series(name, more)}[${window}])`
  const cpu = 'system_cpu_time_seconds_total'
  // Some SDKs send this metric without the label state.
  const allStates = rate(cpu, 'state!=""')
  const files = (state: string) =>
    `sum without (state) (${series('system_filesystem_usage_bytes', `state=~"${state}", type!~"tmpfs|ramfs|squashfs|iso9660|erofs"`)})`
  const memory = (state: string) => series(memoryMetric, `state="${state}"`)
  const memoryIn = (states: string) => `sum without (state) (${series(memoryMetric, `state=~"${states}", job=""`)})`
  const available = 'free|cached|buffered|inactive'
  return {
    series, rate, memory, cpu, allStates,
    // sending is 1 for each host that has a current sample, or one within a past time.
    sending: (past = '') => `group without (state) (${hostSelectors(hosts).map((s) => (past ? `last_over_time(${s}[${past}])` : s)).join(' or ')})`,
    disk: (name: string, more = '') => rate(name, `device!="", device!~"(loop|ram|zram|sr)[0-9]+"${more && ', ' + more}`),
    net: (name: string, more = '') => rate(name, `device!="", device!~"lo|veth.*"${more && ', ' + more}`),
    // Earlier Collectors have the label cpu in place of the count.
    cores: `max without () (${series('system_cpu_logical_count')})\nor count without (cpu, state) (${series(cpu, 'state="idle", cpu!=""')})`,
    cpuUsed: `1 - sum without (cpu, state) (i${rate(cpu, 'state="idle"')}) / sum without (cpu, state) (i${allStates})`,
    // Without the optional metrics, the total is a sum of the states that do not overlap, as in HostMemoryLow.
    memoryUsed: `max without (state) (${memory('used')}) / ${series('system_memory_limit_bytes')}
or max without (state) (${series('system_memory_utilization_ratio', 'state="used"')})
or 1 - ${memoryIn(available)} / ${memoryIn(`${available}|used`)}`,
    filesUsed: `${files('used')}\n/ (${files('used|free')} > 0)`,
  }
}

type Expressions = ReturnType<typeof collectorExpressions>

// ofCollectors puts the name of each host into instance. A Collector's own instance may change at each start.
export function ofCollectors(hosts: string, write: (e: Expressions) => string): string {
  const select = (naming: string) => write(collectorExpressions(`${hosts}, ${naming}`, '5m'))
  return `(label_replace(max without (instance) (${select('host_name!=""')}), "instance", "$1", "host_name", "(.*)")
or max without () (${select('host_name="", instance!=""')}))`
}

// collectorGraphs has the expressions of each graph by their legend names.
export function collectorGraphs(hosts: string) {
  const { series, rate, memory, cpu, allStates, disk, net, cores, filesUsed } = collectorExpressions(hosts, windowName)
  const bothWays = (name: string) => `sum without (direction) (${net(name, 'direction!=""')})`
  return {
    cpu: { '{{state}}': `sum without (cpu) (${rate(cpu, 'state!="", state!="idle"')})\n/ ignoring (state) group_left () sum without (cpu, state) (${allStates})` },
    load: { '1m': series(loadMetric), '5m': series('system_cpu_load_average_5m'), '15m': series('system_cpu_load_average_15m'), cores },
    memory: {
      used: memory('used'), total: series('system_memory_limit_bytes'),
      'swap used': `sum without (device) (${series('system_paging_usage_bytes', 'state="used"')})`,
    },
    diskTime: { '{{device}}': disk('system_disk_io_time_seconds_total') },
    diskBytes: {
      '{{device}} read': disk('system_disk_io_bytes_total', 'direction="read"'),
      '{{device}} written': disk('system_disk_io_bytes_total', 'direction="write"'),
    },
    files: { '{{mountpoint}}': filesUsed },
    networkBytes: {
      '{{device}} received': net('system_network_io_bytes_total', 'direction="receive"'),
      '{{device}} sent': net('system_network_io_bytes_total', 'direction="transmit"'),
    },
    networkErrors: { '{{device}} errors': bothWays('system_network_errors_total'), '{{device}} dropped': bothWays('system_network_dropped_total') },
  }
}

// canFill tells whether a host has the metrics of an expression, or of one of its alternatives.
// Each scraper of the Collector is optional, and so are some of their metrics.
export const canFill = (expr: string, metrics: string[]) =>
  expr.split('\nor ').some((part) => (part.match(/\bsystem_\w+(?=\{)/g) ?? []).every((name) => metrics.includes(name)))
