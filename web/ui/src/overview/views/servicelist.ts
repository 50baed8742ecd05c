// Builds the table of the built-in dashboard Applications, with its PromQL. applications.ts calls serviceList. The table has a row for
// each service and environment that reports OpenTelemetry request metrics. A row shows the state (Failing, Slow, Silent or OK), the
// error rate, the 95th percentile of the duration, and the request rate.
//
// A Source is one histogram of request durations that exists in the data, such as http_server_request_duration_seconds. It is native
// or classic, and s.only has its extra matchers. The helpers from requests.ts write PromQL that works for both kinds.

import { applicationView, styled, type Mapping, type SavedPanel, type Style, type TableColumn } from '../../shared/view'
import { apart, counted, countName, environmentLabels, errorShare, firstOf, highestP95, inSeconds, overflow, perSecond } from './requests'
import { requests, selector, sumBy, type Source } from './requests'

// The rates of the table cover the last five minutes of the range.
const now = { window: '5m' }
// The limits of the states. The text in description, below, explains them to the user.
const failingAbove = 0.01
const slowFactor = 3
const slowMarginSeconds = 0.1 // keeps a rise from 2 ms to 10 ms unmarked
const slowFromRequests = 5 // With fewer requests in the window, a service never counts as slow.
const silentAfter = '3m' // Applications needs an export at least every two minutes.

export const errorRateStyle: Style = { unit: 'ratio', steps: [{ from: failingAbove / 2, level: 'warning' }], above: failingAbove }
// The column for the requests that overflowNote explains. Number.MIN_VALUE makes any value above zero a warning.
export const overflowStyle: Style = { name: 'Status unknown', steps: [{ from: Number.MIN_VALUE, level: 'warning' }] }
export const overflowNote = 'An SDK has reached its cardinality limit, and counts some requests as otel.metric.overflow. Their status is unknown, so the error rate leaves them out.'

// OpenTelemetry has an old and a new name for the environment's label. The inner aggregations group by both (stored). byRow then
// copies whichever is set into the label environment, and aggregates to one series for each row of the table.
const stored = ['job', ...environmentLabels].join(', ')
const byRow = (expr: string, aggregation = 'sum') => `${aggregation} by (job, environment) (${firstOf(environmentLabels, expr, 'environment')})`
// ofSources writes an expression for each source, and aggregates all of them to the table's rows.
const ofSources = (sources: Source[], each: (s: Source) => string, aggregation = 'sum') =>
  byRow(apart(sources.map((s) => `${aggregation} by (${stored}) (${each(s)})`)), aggregation)

const errorRate = (sources: Source[]) => errorShare(stored, perSecond, sources, now, byRow)

// sentWithin has the value 1 for each row whose service has sent a sample within the window.
const sentWithin = (sources: Source[], window: string) => ofSources(sources, (s) => `present_over_time(${selector(countName(s), s.only)}[${window}])`, 'group')

// slow selects the rows whose mean duration is far above its median of the two hours before. It compares means, because they need no
// buckets. A median over two hours still shows the normal duration during the first hour of an incident.
function slow(sources: Source[]): string {
  const rate = (s: Source, name: string) => `rate(${selector(name, s.only)}[${now.window}])`
  const seconds = ofSources(sources, (s) => inSeconds(s, s.native ? `histogram_sum(${rate(s, s.name)})` : rate(s, `${s.name}_sum`)))
  const served = ofSources(sources, (s) => counted(s, rate(s, countName(s))))
  const mean = `${seconds}\n/ (${served} >= ${slowFromRequests} / ${now.window})`
  return `${mean}\n> ${slowFactor} * quantile_over_time(0.5, (${mean})[2h:${now.window}] offset ${now.window}) + ${slowMarginSeconds}`
}

// The query returns a state as a number, and stateWords maps it back to its name. The table marks values below OK as bad.
const states = { Failing: -2, Slow: -1, Silent: 0, OK: 1 }
const stateWords = Object.entries(states).map(([text, value]): Mapping => ({ from: value, to: value, text }))

// state returns the PromQL for the column State. "0 * (expr) + value" gives each row that meets a condition the number of its state.
// "or" keeps the first state that a row has.
function state(sources: Source[]): string {
  const sending = sentWithin(sources, silentAfter)
  const reasons: [number, string][] = [
    [states.Silent, `${sentWithin(sources, '$__range')}\nunless ${sending}`],
    [states.Failing, `${errorRate(sources)} > ${failingAbove}`],
    [states.Slow, slow(sources)],
    [states.OK, sending],
  ]
  return reasons.map(([value, expr]) => `0 * (${expr}) + ${value}`).join('\nor\n')
}

const description = `Failing: over ${100 * failingAbove} % of the requests fail. ` +
  `Slow: the mean duration exceeds ${slowFactor} times its median of the two hours before by ${1000 * slowMarginSeconds} ms. ` +
  `Silent: the service has sent within the range, but not in the last ${parseInt(silentAfter)} minutes.`

// serviceList returns the table panel. severalEnvironments adds the column Environment. overflows adds the column Status unknown.
export function serviceList(sources: Source[], severalEnvironments: boolean, overflows: boolean): SavedPanel {
  const rate = (service?: string) => byRow(sumBy(stored, requests(perSecond), sources, { ...now, service }))
  const values: [Style, string][] = [
    [{ name: 'State', unit: 'state', below: states.OK, mappings: stateWords }, state(sources)],
    [{ name: 'Error rate', ...errorRateStyle }, errorRate(sources)],
    [{ name: 'p95', unit: 'seconds' }, byRow(highestP95(stored, sources, now), 'max')],
    [{ name: 'Requests', unit: 'persecond' }, rate()],
  ]
  if (overflows) values.push([{ ...overflowStyle, unit: 'persecond' }, rate(overflow)])
  const columns: TableColumn[] = [
    { label: 'job', name: 'Service' },
    ...(severalEnvironments ? [{ label: 'environment', name: 'Environment' }] : []),
    ...values.map((_, query) => ({ query })),
  ]
  return {
    title: 'Services in the last 5 minutes of the range, worst first', show: 'table', layout: 'columns', link: applicationView, columns,
    description: overflows ? `${description} ${overflowNote}` : description, ...styled(values),
  }
}
