// The built-in views of the services that OpenTelemetry instruments: all of them, and one.

import { post } from '../../shared/api'
import { servedMatchers } from '../../shared/applications'
import { quoted } from '../../shared/format'
import { applicationView, styled, type Content, type SavedPanel, type Style } from '../../shared/view'
import { windowName } from '../../graph/variables'
import { errors, outgoing, perSecond, quantileBy, requests, searchFor, served, sourcesAmong, sumBy, total, type Measure, type Scope, type Source } from './requests'

// Metrics has the names of the histograms that have series. The views read only these, which keeps their queries short.
export interface Metrics { served: string[]; outgoing: string[] }

// findMetrics searches all services if job is undefined, and the first service if it is empty.
export async function findMetrics(job: string | undefined, fromMs: number, toMs: number, signal: AbortSignal): Promise<Metrics> {
  const values = async (label: string, match: string[]) =>
    (await post<string[]>(`label/${label}/values`, { 'match[]': match, start: fromMs / 1000, end: toMs / 1000 }, signal)).data
  if (job === undefined) return { served: await values('__name__', searchFor(served)), outgoing: [] }
  const [first = ''] = job ? [job] : await values('job', [`{${servedMatchers}}`])
  const names = await Promise.all([served, outgoing].map((all) => values('__name__', searchFor(all, `job=${quoted(first)}`))))
  return { served: names[0], outgoing: names[1] }
}

const errorShare = (label: string, measure: Measure, sources: Source[], scope: Scope) =>
  `${sumBy(label, errors(measure), sources, scope)}\n/ (${sumBy(label, requests(measure), sources, scope)} > 0)`

// highestP95 does not merge histograms, since their buckets and units differ.
function highestP95(label: string, sources: Source[], scope: Scope): string {
  const all = sources.map((s) => quantileBy(label, 0.95, s, scope))
  return all.length === 1 ? all[0] : `max by (${label}) (${all.map((expr, i) => `label_replace(${expr}, "source", "${i}", "", "")`).join('\nor ')})`
}

// figures has the columns of a table whose rows are the values of a label.
function figures(label: string, sources: Source[], service?: string) {
  const range = { service, window: '$__range' }
  const columns: [Style, string][] = [
    [{ name: 'Requests', unit: 'short' }, sumBy(label, requests(total), sources, range)],
    [{ name: 'Errors', unit: 'short' }, sumBy(label, errors(total), sources, range)],
    [{ name: 'Error rate', unit: 'ratio', steps: [{ from: 0.005, level: 'warning' }], above: 0.01 }, errorShare(label, total, sources, range)],
    [{ name: 'p95', unit: 'seconds' }, highestP95(label, sources, range)],
    [{ name: 'Rate, last 5 min', unit: 'persecond' }, sumBy(label, requests(perSecond), sources, { service, window: '5m' })],
  ]
  return styled(columns)
}

const table = (title: string, label: string, sources: Source[], service?: string): SavedPanel =>
  ({ title, show: 'table', layout: 'columns', ...figures(label, sources, service) })

// graphs keep the form of a sum, a ratio of sums or a quantile, which "What changed?" splits by labels.
function graphs(sources: Source[], service?: string): SavedPanel[] {
  const scope = { service, window: windowName }
  const name = (ofOne: string) => (service ? ofOne : '{{job}}')
  const protocols = new Set(sources.map((s) => s.protocol)).size
  const durations = (percentile: number) => styled(sources.map((s) =>
    [{ name: name(`p${percentile}`) + (protocols > 1 ? ` (${s.protocol})` : '') }, quantileBy('job', percentile / 100, s, scope)]))
  const panels: SavedPanel[] = [
    { title: 'Requests per second', unit: 'persecond', ...styled([[{ name: name('requests') }, sumBy('job', requests(perSecond), sources, scope)]]) },
    { title: 'Error rate', unit: 'ratio', ...styled([[{ name: name('errors') }, errorShare('job', perSecond, sources, scope)]]) },
    { title: 'Duration, p95', unit: 'seconds', ...durations(95) },
  ]
  // Exemplars would cover the line of p95, and the slowest would flatten it.
  if (service) panels.push({ title: 'Duration, p99 and exemplars', unit: 'seconds', exemplars: true, ...durations(99) })
  return panels
}

export function allApplications(metrics: Metrics): Content {
  const sources = sourcesAmong(served, metrics.served)
  const panels = sources.length > 0 ? [{ ...table('Services in this range, worst first', 'job', sources), link: applicationView }, ...graphs(sources)] : []
  return { refresh: '1m', panels }
}

export function oneApplication(metrics: Metrics): Content {
  const service = 'job="$job"'
  const content: Content = { refresh: '1m', variables: [{ name: 'job', label: 'job', match: `{${servedMatchers}}` }], panels: [] }
  const sources = sourcesAmong(served, metrics.served)
  if (sources.length === 0) return content
  content.panels.push(
    { title: 'Key figures of this range', show: 'table', layout: 'number', ...figures('job', sources, service) },
    ...graphs(sources, service),
    table('Routes', 'route', sources, service),
  )
  const calls = sourcesAmong(outgoing, metrics.outgoing)
  const addCalls = (title: string, label: string, protocol: Source['protocol']) => {
    const own = calls.filter((s) => s.protocol === protocol)
    if (own.length > 0) content.panels.push(table(title, label, own, service))
  }
  addCalls('Outgoing HTTP calls', 'server', 'HTTP')
  addCalls('Database calls', 'operation', 'database')
  if (calls.every((s) => s.protocol === 'spans')) addCalls('Outgoing calls', 'span', 'spans')
  return content
}
