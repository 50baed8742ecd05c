// What has fired, read from the stored series ALERTS. It outlives the rules.

import { post, queryInstant, type Labels, type QueryData, type Series } from '../shared/api'
import { series } from '../shared/data'
import { lasting } from '../shared/duration'
import { seriesName } from '../shared/format'
import type { Group } from '../shared/rules'
import type { Firing, Period } from './replay'

const alertsMax = 300 // label sets that are read
const steps = 1440 // A pause within one step may go unseen. A firing cannot.

export const storedAlerts = (labels: Labels) => seriesName({ __name__: 'ALERTS', ...labels, alertstate: 'firing' })

// edgesQuery gives the times of each firing's first and last sample, so that a long firing costs two points.
function edgesQuery(alerts: string, step: number, end: number, ofEachName: number): string {
  const earlier = `${alerts} offset ${step}s`
  const edges = Object.entries({
    first: `ts_of_first_over_time(${alerts}[${step}s]) unless ${earlier}`,
    last: `(ts_of_last_over_time(${alerts}[${step}s]) or timestamp(${earlier})) unless ${alerts}`,
    ongoing: `timestamp(${alerts}) and on () vector(time()) == ${end}`,
  }).map(([edge, expr]) => `label_replace(${expr}, "alertstate", "${edge}", "", "")`)
  const newest = `topk by (alertname) (${ofEachName}, ts_of_last_over_time(${alerts}[${step * steps}s] @ ${end}))`
  return `(${edges.join(' or ')}) and ignoring (alertstate) topk(${alertsMax}, ${newest})`
}

// fairShare is how many alerts of each name fit, so that a storm of one hides no other.
export function fairShare(counts: number[]): { each: number; omitted: number } {
  const taken = (each: number) => counts.reduce((sum, n) => sum + Math.min(n, each), 0)
  let each = alertsMax
  while (each > 1 && taken(each) > alertsMax) each--
  return { each, omitted: taken(Infinity) - Math.min(alertsMax, taken(each)) }
}

// loadFired reads the alerts of one name, or of all if it is empty.
export async function loadFired(lengthMs: number, name: string, signal: AbortSignal) {
  const end = Math.floor(Date.now() / 1000)
  const step = lengthMs / 1000 / steps
  const period = { from: end * 1000 - lengthMs, to: end * 1000 }
  const counted = await queryInstant(`count by (alertname) (last_over_time(${storedAlerts({})}[${step * steps}s]))`, period.to, signal, undefined, 'promql')
  const names = series(counted.data).map((s) => ({ name: s.metric.alertname ?? '', alerts: Number(s.value![1]) }))
  const { each, omitted } = fairShare(names.filter((n) => !name || n.name === name).map((n) => n.alerts))
  const selector = storedAlerts(name ? { alertname: name } : {})
  const asked = { query: edgesQuery(selector, step, end, each), start: period.from / 1000 + step, end, step, dialect: 'promql', max_source_resolution: 'raw' }
  const { data, warnings } = names.length > 0 ? await post<QueryData>('query_range', asked, signal) : counted
  return { data: { period, selector, omitted, names: names.map((n) => n.name).sort(), edges: series(data) }, warnings }
}

// findRule tells namesakes apart by their fixed labels, such as the severity.
export function findRule(groups: Group[], labels: Labels) {
  const named = groups.flatMap((g) => g.rules.filter((r) => r.name === labels.alertname && !r.received).map((r) => ({ ...r, interval: g.interval })))
  return named.find((r) => Object.entries(r.labels ?? {}).every(([k, v]) => v.includes('{{') || labels[k] === v)) ?? named[0]
}

// inMinutes writes the length of a firing whose last round is a guess.
export const inMinutes = (seconds: number) => (seconds < 45 ? 'under 1 min' : `about ${lasting(60 * Math.round(seconds / 60))}`)

// firingsOf pairs the edges, the newest firing first. One that began before the period begins with it.
export function firingsOf(edges: Series[], period: Period, groups: Group[]): Firing[] {
  const alerts = new Map<string, { labels: Labels; points: { edge: string; step: number; at: number }[] }>()
  for (const { metric: { alertstate: edge, ...labels }, values = [] } of edges) {
    const key = seriesName(labels)
    if (!alerts.has(key)) alerts.set(key, { labels, points: [] })
    alerts.get(key)!.points.push(...values.map(([step, at]) => ({ edge, step: step * 1000, at: Number(at) * 1000 })))
  }
  // A deleted rule leaves no interval behind. Most groups share one, so another group's stands in.
  const usual = groups.find((g) => g.interval <= 60)?.interval ?? 0
  return [...alerts.values()].flatMap(({ labels, points }) => {
    const rule = findRule(groups, labels)
    const roundMs = (rule?.interval ?? usual) * 1000
    const firings: Firing[] = []
    let from = period.from
    let seen = -Infinity
    for (const { edge, step, at } of points.sort((a, b) => a.step - b.step || a.edge.localeCompare(b.edge))) {
      // The series of a slow group vanishes between two rounds.
      if (edge === 'first') from = at - seen < 1.1 * roundMs ? (firings.pop()?.from ?? at) : at
      else if (edge === 'ongoing') firings.push({ labels, from, to: period.to, ongoing: true })
      else firings.push({ labels, from, to: Math.min(at + roundMs, rule ? step : period.to) }) // It has fired until the next round.
      seen = at
    }
    return firings.filter((f) => f.to > period.from)
  }).sort((a, b) => b.from - a.from)
}
