// Which graphs Home shows, by the metrics that the tenant has. Each line is one aggregate, however large the fleet is.

import { applicationsViewLink, hostsViewLink, servicesViewLink } from '../../graph/saved'
import { describe, find, type Metric } from '../../metrics/explore/catalog'
import { servedMatchers } from '../../shared/applications'
import { seriesName, type Unit } from '../../shared/format'
import { isRefusal } from '../../shared/load'
import { encodeQuery, formatRoute, newPanel } from '../../shared/route'
import { collectorExpressions, loadMetric } from '../views/collector'
import { errors, perSecond, requests, served, sourcesAmong, sumBy } from '../views/requests'

export interface Subject {
  title: string
  link: string
  unit: Unit
  series: number // of the metric that the graph reads
  lines?: Record<string, string> // expressions by their names; the first gives the large number
  metric?: Metric // in place of lines: the metric is drawn as on the page Explore
}

// Inventory tells what the tenant has in the last hour.
export interface Inventory {
  count(selector: string): Promise<number>
  names(selector?: string): Promise<string[]>
}

// seriesMax bounds a graph. A larger one is only a link, since Home stays open on many screens.
export const seriesMax = 30000
const cpuHostsMax = 200 // CPU time has series for each core
const exactSeriesMax = 1000
const graphsInRow = 3

// unread keeps a graph that nobody has asked for from counting as a use of its metric.
const unread = '__ignore_usage__=""'

const queryLink = (expr: string, unit: Unit) =>
  formatRoute('query', encodeQuery({ panels: [{ ...newPanel(expr), unit, dialect: 'promql' }], from: 'now-1h', to: 'now', step: '', refresh: '' }))

// chooseSubjects returns at most two rows. Other metrics, and then the server's own, fill them.
export async function chooseSubjects(has: Inventory): Promise<Subject[]> {
  const [traffic, [targets, probes], hosts] = await Promise.all([ofRequests(has), ofChecks(has), ofHosts(has)])
  const present = (all: Subject[]) => all.filter((s) => s.series > 0)
  const chosen = present([...traffic, targets, ...hosts, probes])
  if (chosen.length < graphsInRow) chosen.push(...present(await ofOtherMetrics(has, graphsInRow - chosen.length)))
  if (chosen.length < 2 * graphsInRow) chosen.push(...present(await ofServer(has)))
  return chosen.slice(0, 2 * graphsInRow)
}

// ofRequests reads OpenTelemetry's histograms, and for other jobs the usual counter of Prometheus's clients.
async function ofRequests(has: Inventory): Promise<Subject[]> {
  const counter = (matcher = '') => `http_requests_total{${matcher}${unread}}`
  const [histograms, counters] = await Promise.all([has.count(`{${servedMatchers}, ${unread}}`), has.count(counter())])
  // Native deltas need start timestamps, which cost several times as much.
  const sources = histograms > 0 ? sourcesAmong(served, await has.names(`{${servedMatchers}}`), histograms <= exactSeriesMax) : []
  const all: string[] = []
  const failed: string[] = []
  if (sources.length > 0) {
    all.push(sumBy('job', requests(perSecond), sources, { window: '5m' }))
    failed.push(sumBy('job', errors(perSecond), sources, { window: '5m' }))
  }
  if (counters > 0) {
    const withStatus = (pattern: string) =>
      `sum by (job) (${['code', 'status', 'status_code'].map((label) => `rate(${counter(`${label}=~"${pattern}", `)}[5m])`).join(' or ')})`
    all.push(`sum by (job) (rate(${counter()}[5m]))`)
    failed.push(withStatus('5..'), `0 * ${withStatus('[1-4]..')}`) // Without a status, the errors are unknown and not 0.
  }
  return Object.entries({ Requests: all, 'Failed requests': failed }).map(([title, parts]) => {
    const byJob = parts.join('\nor ')
    const link = counters > 0 ? queryLink(byJob.replaceAll(`, ${unread}`, '').replaceAll(`{${unread}}`, ''), 'persecond') : applicationsViewLink
    return { title, link, unit: 'persecond', series: histograms + counters, lines: { 'all services': `sum(${byJob})` } }
  })
}

const ofChecks = (has: Inventory) => Promise.all(
  Object.entries({ Targets: 'up{job!="varve"}', Probes: 'probe_success' }).map(async ([title, selector]): Promise<Subject> => ({
    title, link: servicesViewLink, unit: 'short', series: await has.count(selector),
    lines: { up: `sum(${selector})`, failing: `sum(${selector} == bool 0)` },
  })))

async function ofHosts(has: Inventory): Promise<Subject[]> {
  const load = `{__name__=~"node_load1|${loadMetric}", ${unread}}`
  const hosts = await has.count(load)
  const collector = collectorExpressions(unread, '5m')
  const subject = (title: string, unit: Unit, series: number, byHost: string): Subject => ({
    title, unit, series, link: hostsViewLink,
    lines: hosts === 1 ? { 'one host': `max(${byHost})` } : { 'highest host': `max(${byHost})`, average: `avg(${byHost})` },
  })
  const [cores, memories] = await Promise.all([
    hosts <= cpuHostsMax ? has.count(`{__name__=~"node_cpu_seconds_total|${collector.cpu}", mode=~"idle|", ${unread}}`) : 0,
    has.count(`{__name__=~"node_memory_MemAvailable_bytes|system_memory_usage_bytes|system_memory_utilization_ratio", state=~"used|", ${unread}}`),
  ])
  const cpuUsed = 'clamp_min(1 - avg without (cpu, mode) (irate(node_cpu_seconds_total{mode="idle"}[5m])), 0)'
  return [
    subject('CPU used', 'ratio', cores, `${cpuUsed} or ${collector.cpuUsed}`),
    subject('Memory used', 'ratio', memories, `1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes or ${collector.memoryUsed}`),
    subject('Load average', 'short', hosts, load),
  ]
}

const bookkeeping = /^(up$|ALERTS|builtin:|(varve|alertmanager|prometheus|promhttp|go|process|scrape|net_conntrack)_)|_(info|created)$/

async function ofOtherMetrics(has: Inventory, wanted: number): Promise<Subject[]> {
  const names = new Set((await has.names()).filter((name) => !bookkeeping.test(name)))
  const metrics = find([...names].map((name) => describe(name, {}, names)), '').slice(0, wanted)
  // A metric whose query is refused still gets its graph, which tells why.
  const refused = (error: Error) => (isRefusal(error) ? 1 : Promise.reject(error))
  return Promise.all(metrics.map(async (metric) => ({
    title: metric.name, metric, unit: 'short', link: formatRoute('explore', new URLSearchParams({ metric: metric.name })),
    series: await has.count(seriesName({ __name__: metric.name, __ignore_usage__: '' })).catch(refused),
  })))
}

// ofServer does not add up nodes, because replicas store the same samples.
async function ofServer(has: Inventory): Promise<Subject[]> {
  const own = (name: string) => `${name}{job="varve"}`
  const stored = (window: string) => ['samples', 'histograms'].map((kind) => `rate(${own(`varve_tsdb_appended_${kind}_total`)}[${window}])`).join(' + ')
  const series = await has.count(own('varve_tsdb_appended_samples_total'))
  const subject = (title: string, unit: Unit, byNode: string): Subject =>
    ({ title, unit, series, link: queryLink(byNode, unit), lines: { [series > 1 ? 'highest node' : 'this server']: `max(${byNode})` } })
  return [
    subject('Samples stored', 'persecond', `${stored('1m')} or ${stored('5m')}`),
    subject('Active series', 'short', `sum without (tenant) (${own('varve_tenant_active_series')})`),
    subject('Varve’s memory', 'bytes', own('process_resident_memory_bytes')),
  ]
}
