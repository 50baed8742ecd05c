// The built-in views of the services that OpenTelemetry instruments: all of them, and one.

import { get, post, type Metadata } from '../../shared/api'
import { servedMatchers } from '../../shared/applications'
import { quoted } from '../../shared/format'
import { styled, type Content, type SavedPanel, type Style, type Variable } from '../../shared/view'
import { windowName } from '../../graph/variables'
import { environmentLabels, errors, errorShare, highestP95, narrowed, outgoing, overflow, perSecond, quantileBy, requests } from './requests'
import { searchFor, served, sourcesAmong, sumBy, total, withStatus, type Source } from './requests'
import { errorRateStyle, overflowNote, overflowStyle, serviceList } from './servicelist'

// Metrics says what the series of a range have. The views read only that, which keeps their queries short.
export interface Metrics {
  served: string[]; outgoing: string[] // the names of histograms
  labels?: string[]
  environments?: string[] // has an empty one if some series have none
  deltas?: boolean
}

// findMetrics searches all services if job is undefined, and the first service if it is empty.
export async function findMetrics(job: string | undefined, fromMs: number, toMs: number, signal: AbortSignal): Promise<Metrics> {
  const find = async (path: string, match: string[]) => (await post<string[]>(path, { 'match[]': match, start: fromMs / 1000, end: toMs / 1000 }, signal)).data
  const values = (label: string, match: string[]) => find(`label/${label}/values`, match)
  const chosen = job === '' ? ((await values('job', [`{${servedMatchers}}`]))[0] ?? '') : job
  const service = chosen === undefined ? undefined : `job=${quoted(chosen)}`
  const own = searchFor(served, service)
  const [names, calls, labels] = await Promise.all([values('__name__', own), service ? values('__name__', searchFor(outgoing, service)) : [], find('labels', own)])
  const findEnvironments = async () => {
    const used = environmentLabels.filter((label) => labels.includes(label))
    if (used.length === 0) return []
    const without = searchFor(served, [service, ...used.map((label) => `${label}=""`)].filter(Boolean).join(', '))
    const [lacking, ...named] = await Promise.all([values('__name__', without), ...used.map((label) => values(label, own))])
    return [...new Set([...(lacking.length > 0 ? [''] : []), ...named.flat().sort()])]
  }
  // Varve gives native deltas the type unknown.
  const mayBeDeltas = async ({ name }: Source) =>
    !!(await get<Record<string, Metadata[]>>('metadata', { metric: name }, signal)).data[name]?.some((m) => m.type === 'unknown')
  const histograms = [...sourcesAmong(served, names), ...sourcesAmong(outgoing, calls)]
  const [environments, ...deltas] = await Promise.all([findEnvironments(), ...histograms.map(mayBeDeltas)])
  return { served: names, outgoing: calls, labels, environments, deltas: deltas.includes(true) }
}

const overflows = (metrics: Metrics) => !!metrics.labels?.includes('otel_metric_overflow')

export function allApplications(metrics: Metrics): Content {
  const sources = sourcesAmong(served, metrics.served, metrics.deltas)
  const severalEnvironments = (metrics.environments?.length ?? 0) > 1
  return { refresh: '1m', panels: sources.length > 0 ? [serviceList(sources, severalEnvironments, overflows(metrics))] : [] }
}

// Service has the matchers of the chosen service and environment.
interface Service { matchers: string }

// figures has the columns of a table whose rows are the values of a label.
function figures(label: string, sources: Source[], { matchers }: Service): [Style, string][] {
  const range = { service: matchers, window: '$__range' }
  const now = { service: matchers, window: '5m' }
  return [
    [{ name: 'Requests', unit: 'short' }, sumBy(label, requests(total), sources, range)],
    [{ name: 'Errors', unit: 'short' }, sumBy(label, errors(total), sources, withStatus(range))],
    [{ name: 'Error rate', ...errorRateStyle }, errorShare(label, total, sources, range)],
    [{ name: 'p95', unit: 'seconds' }, highestP95(label, sources, range)],
    [{ name: 'Rate, last 5 min', unit: 'persecond' }, sumBy(label, requests(perSecond), sources, now)],
    [{ name: 'Errors, last 5 min', ...errorRateStyle }, errorShare(label, perSecond, sources, now)],
  ]
}

function table(title: string, label: string, values: [Style, string][], name = label[0].toUpperCase() + label.slice(1)): SavedPanel {
  return { title, show: 'table', layout: 'columns', columns: [{ label, name }, ...values.map((_, query) => ({ query }))], ...styled(values) }
}

function errorsByStatus(sources: Source[], { matchers }: Service): SavedPanel {
  const failed = (measure: typeof total, window: string) => `${sumBy('status', errors(measure), sources, { service: matchers, window })} > 0`
  const values: [Style, string][] = [
    [{ name: 'Errors', unit: 'short' }, failed(total, '$__range')],
    [{ name: 'Rate, last 5 min', unit: 'persecond' }, failed(perSecond, '5m')],
  ]
  return { ...table('Errors by status', 'status', values), sort: { query: 0, descending: true }, no_data: 'No request has failed in this range.' }
}

// graphs keep the form of a sum, a ratio of sums or a quantile, which "What changed?" splits by labels.
function graphs(sources: Source[], { matchers }: Service): SavedPanel[] {
  const scope = { service: matchers, window: windowName }
  const protocols = new Set(sources.map((s) => s.protocol)).size
  const durations = (percentile: number) => styled(sources.map((s) =>
    [{ name: `p${percentile}${protocols > 1 ? ` (${s.protocol})` : ''}` }, quantileBy('job', percentile / 100, s, scope)]))
  return [
    { title: 'Requests per second', unit: 'persecond', ...styled([[{ name: 'requests' }, sumBy('job', requests(perSecond), sources, scope)]]) },
    { title: 'Error rate', unit: 'ratio', ...styled([[{ name: 'errors' }, errorShare('job', perSecond, sources, scope)]]) },
    { title: 'Duration, p95', unit: 'seconds', ...durations(95) },
    // Exemplars would cover the line of p95, and the slowest would flatten it.
    { title: 'Duration, p99 and exemplars', unit: 'seconds', exemplars: true, ...durations(99) },
  ]
}

// environmentMenu begins with the series that have no environment, since their row's link names none. Production is next.
function environmentMenu(environments: string[]): Variable {
  const rank = (name: string) => (name === '' ? 0 : /^prod/i.test(name) ? 1 : 2)
  return {
    name: 'environment', label: '', kind: 'list', options: environments.toSorted((a, b) => rank(a) - rank(b)), names: { '': 'without a name' },
    match: '{job="$job"}', // The choice of another service resets this menu.
  }
}

// environmentMatchers let a series lack either label if a service uses both.
function environmentMatchers({ labels = [] }: Metrics): string[] {
  const used = environmentLabels.filter((label) => labels.includes(label))
  return used.map((label) => (used.length === 1 ? `${label}="$environment"` : `${label}=~"\${environment:regex}|"`))
}

function keyFigures(metrics: Metrics, sources: Source[], service: Service): SavedPanel {
  const values = figures('job', sources, service)
  const unknown = sumBy('job', requests(total), sources, narrowed({ service: service.matchers, window: '$__range' }, overflow))
  if (overflows(metrics)) values.push([{ ...overflowStyle, unit: 'short' }, unknown])
  return { title: 'Key figures of this range', show: 'table', layout: 'number', ...styled(values), ...(overflows(metrics) && { description: overflowNote }) }
}

export function oneApplication(metrics: Metrics): Content {
  const variables: Variable[] = [{ name: 'job', label: 'job', kind: 'label', match: `{${servedMatchers}}` }]
  if (metrics.environments?.length) variables.push(environmentMenu(metrics.environments))
  const sources = sourcesAmong(served, metrics.served, metrics.deltas)
  if (sources.length === 0) return { refresh: '1m', variables, panels: [] }
  const service = { matchers: ['job="$job"', ...environmentMatchers(metrics)].join(', ') }
  const panels = [keyFigures(metrics, sources, service), ...graphs(sources, service), errorsByStatus(sources, service)]
  const addTable = (title: string, label: string, own: Source[], name?: string) => {
    if (own.length > 0) panels.push(table(title, label, figures(label, own, service), name))
  }
  if (metrics.labels?.includes('instance')) addTable('Instances', 'instance', sources)
  if (metrics.labels?.includes('service_version')) addTable('Versions', 'service_version', sources, 'Version')
  addTable('Routes', 'route', sources)
  const calls = sourcesAmong(outgoing, metrics.outgoing, metrics.deltas)
  const callsBy = (protocol: Source['protocol']) => calls.filter((s) => s.protocol === protocol)
  addTable('Outgoing HTTP calls', 'server', callsBy('HTTP'))
  addTable('Database calls', 'operation', callsBy('database'))
  if (calls.every((s) => s.protocol === 'spans')) addTable('Outgoing calls', 'span', calls)
  return { refresh: '1m', variables, panels }
}
