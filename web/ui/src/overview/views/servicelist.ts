// The table of Applications: one row for each service and environment, and what is wrong with it now.

import { applicationView, styled, type Mapping, type SavedPanel, type Style, type TableColumn } from '../../shared/view'
import { apart, counted, countName, environmentLabels, errorShare, firstOf, highestP95, inSeconds, overflow, perSecond, plainRate } from './requests'
import { requests, selector, sumBy, type Source } from './requests'

const now = { window: '5m' }
const failingAbove = 0.01
const slowFactor = 3
const slowMarginSeconds = 0.1 // keeps a rise from 2 ms to 10 ms unmarked
const slowFromRequests = 5 // within the window
const silentAfter = '3m' // Applications needs an export at least every two minutes.

export const errorRateStyle: Style = { unit: 'ratio', steps: [{ from: failingAbove / 2, level: 'warning' }], above: failingAbove }
export const overflowStyle: Style = { name: 'Status unknown', steps: [{ from: Number.MIN_VALUE, level: 'warning' }] }
export const overflowNote = 'An SDK has reached its cardinality limit, and counts some requests as otel.metric.overflow. Their status is unknown, so the error rate leaves them out.'

// The expressions group by the labels as they are stored. byRow then gives both names of the environment one label.
const stored = ['job', ...environmentLabels].join(', ')
const byRow = (expr: string, aggregation = 'sum') => `${aggregation} by (job, environment) (${firstOf(environmentLabels, expr, 'environment')})`
const ofSources = (sources: Source[], each: (s: Source) => string, aggregation = 'sum') =>
  byRow(apart(sources.map((s) => `${aggregation} by (${stored}) (${each(s)})`)), aggregation)

const errorRate = (sources: Source[]) => errorShare(stored, perSecond, sources, now, byRow)

const sentWithin = (sources: Source[], window: string) => ofSources(sources, (s) => `present_over_time(${selector(countName(s), s.only)}[${window}])`, 'group')

// slow compares mean durations, which need no buckets. The median of the two hours before stays usual for an hour of an incident.
function slow(sources: Source[]): string {
  const rate = (s: Source, name: string) => `rate(${selector(name, s.only)}[${now.window}])`
  const seconds = ofSources(sources, (s) => inSeconds(s, s.native ? `histogram_sum(${rate(s, s.name)})` : rate(s, `${s.name}_sum`)))
  const served = ofSources(sources, (s) => counted(s, rate(s, countName(s))))
  const mean = `${seconds}\n/ (${served} >= ${slowFromRequests} / ${now.window})`
  return `${mean}\n> ${slowFactor} * quantile_over_time(0.5, (${mean})[2h:${now.window}] offset ${now.window}) + ${slowMarginSeconds}`
}

// A state below 1 is marked.
const states = { Failing: -2, Slow: -1, Silent: 0, OK: 1 }
const stateWords = Object.entries(states).map(([text, value]): Mapping => ({ from: value, to: value, text }))

// state gives each row the first reason that holds.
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

export function serviceList(sources: Source[], severalEnvironments: boolean, overflows: boolean): SavedPanel {
  const rate = (service?: string) => byRow(sumBy(stored, requests(perSecond), sources, { ...now, service }))
  const values: [Style, string][] = [
    [{ name: 'State', unit: 'state', below: states.OK, mappings: stateWords }, state(sources)],
    [{ name: 'Error rate', ...errorRateStyle }, errorRate(sources)],
    [{ name: 'p95', unit: 'seconds' }, byRow(highestP95(stored, sources, now, plainRate), 'max')],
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
