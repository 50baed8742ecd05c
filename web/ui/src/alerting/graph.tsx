// The graph of an alerting rule: what it measures, and its threshold.

import { useMemo, useState } from 'preact/hooks'
import { analysis, ask, gapSentences, gapsOf, graphLines, type Answer, type Question } from '../graph/answers'
import { seriesMax, type Labels } from '../shared/api'
import { grid, series, shared } from '../shared/data'
import { count, formatNumber } from '../shared/format'
import { useData, useLookup } from '../shared/load'
import { Problem, Warnings } from '../shared/parts'
import { useChart } from '../graph/results'
import { isDark, useChange, useTheme, useUTC } from '../shared/store'
import { autoStep, fixedMoment } from '../shared/time'
import { seriesLabels, type Alert, type Rule } from '../shared/rules'
import { bands, type Period, type Trial } from './replay'
import { queryLink } from './shared'

const hourMs = 3600e3
const graphRefreshMs = 30e3
const points = 240

// hoursToShow reaches back to before the first alert began, a day at most.
export function hoursToShow(alerts: Alert[], now: number): number {
  const age = alerts.reduce((most, a) => Math.max(most, now - Date.parse(a.activeAt)), 0)
  return [1, 3, 6, 12].find((hours) => hours * hourMs >= 1.5 * age) ?? 24
}

// askAlerting keeps the series that alert, if it finds some.
async function askAlerting(question: Question, rule: Rule, wanted: Labels[], signal: AbortSignal): Promise<Answer & { truncated: boolean }> {
  let answer = await ask(question, signal)
  // They may be beyond the limit of an answer; the labels that they share narrow it.
  const common = Object.entries(wanted.length === 1 ? wanted[0] : shared(wanted))
  if (series(answer.data).length === seriesMax && common.length > 0) {
    const { filterBy } = await analysis()
    answer = await ask({ ...question, expr: common.reduce((expr, [k, v]) => filterBy(expr, k, v), question.expr) }, signal)
  }
  const keys = new Set(wanted.map((labels) => JSON.stringify(labels)))
  const all = series(answer.data)
  const alerting = all.filter((s) => keys.has(JSON.stringify(seriesLabels(s.metric, rule))))
  return { ...answer, truncated: all.length === seriesMax, data: { ...answer.data, result: alerting.length > 0 ? alerting : all } }
}

async function load(rule: Rule, wanted: Labels[], hours: number, signal: AbortSignal) {
  const { alertQuery, condition } = await analysis()
  const { measured, threshold, limit } = condition(rule.query)
  const exprs = limit ? [measured, limit] : [measured]
  const linked = alertQuery(rule.query, wanted.length === 1 ? wanted[0] : shared(wanted))
  const to = Math.floor(Date.now() / 1000) * 1000
  const range = { from: to - hours * hourMs, to, step: autoStep(hours * hourMs, points) }
  const answers = await Promise.all(exprs.map((expr, index) => askAlerting({ expr, index, range, dialect: rule.dialect ?? 'promql' }, rule, wanted, signal)))
  const times = grid(range.from, range.to, range.step)
  const unit = answers[0].units.values // both sides of a comparison belong on one axis
  return { data: { answers, exprs, linked, threshold, times, unit, lines: graphLines(answers, times, unit), truncated: answers.some((a) => a.truncated) } }
}

export function AlertGraph({ rule, alerts }: { rule: Rule; alerts: Alert[] }) {
  const [theme] = useTheme()
  const [utc] = useUTC()
  const { data: chart, error: chartError } = useChart()
  const wanted = useMemo(() => alerts.map((a) => seriesLabels(a.labels, rule)), [alerts])
  const hours = hoursToShow(alerts, Date.now())
  const { data, error } = useData(JSON.stringify([rule.query, hours, wanted]), (signal) => load(rule, wanted, hours, signal), graphRefreshMs)
  const problem = (error ?? chartError) && <Problem error={error ?? chartError} />
  if (!data || !chart) return problem || <p class="empty coming">Loading…</p>
  const { answers, exprs, linked, threshold, unit } = data
  const unsaid = gapSentences(answers.flatMap((a) => [...a.warnings, ...a.infos])).filter((text) => !rule.warnings?.includes(text))
  const zoom = (from: number, to: number) => { location.hash = queryLink(linked, fixedMoment(Math.floor(from) * 1000), fixedMoment(Math.ceil(to) * 1000), rule.dialect) }
  return (
    <>
      {problem}
      <p class="note same">
        {threshold && <span class="threshold">alerts at {threshold.op} {formatNumber(threshold.value, unit)}</span>}
        {exprs.length > 1 && <span>A is the value, B its threshold.</span>}
        {data.truncated && <span>Only the first {count(seriesMax)} series were read; search for an alert to see its series.</span>}
        <a href={queryLink(linked, `now-${hours}h`, 'now', rule.dialect)}>Open in Query</a>
      </p>
      {data.lines.length === 0
        ? <><Warnings all={unsaid} /><p class="empty">No values in the last {hours} h.</p></>
        : <chart.Chart times={data.times} lines={data.lines} heat={null} drawing="lines" unit={unit} threshold={threshold?.value}
            gaps={gapsOf(answers)} utc={utc} dark={isDark(theme)} onZoom={zoom} />}
    </>
  )
}

const replayPoints = 700

// ReplayGraph shades the times at which a rule would have fired. A zoom leaves the replay as it is.
export function ReplayGraph({ measured, limit, threshold, period, firings, unit, dialect }: Trial) {
  const [theme] = useTheme()
  const [utc] = useUTC()
  const { data: chart, error: chartError } = useChart()
  const [zoomed, setZoomed] = useState<Period>()
  useChange(period, () => setZoomed(undefined))
  const { from, to } = zoomed ?? period
  const { data, error } = useLookup(JSON.stringify([measured, limit, from, to, unit]), async (signal) => {
    const step = autoStep(to - from, replayPoints)
    // The last point is at the end, so that a series shows in its first minutes.
    const range = { from: to - Math.ceil((to - from) / step / 1000) * step * 1000, to, step }
    const answers = await Promise.all((limit ? [measured, limit] : [measured]).map((expr, index) => ask({ expr, index, range, dialect }, signal)))
    const times = grid(range.from, to, step)
    const lines = graphLines(answers, times, unit)
    // On a new server, all values would hide at the right edge.
    const first = times.findIndex((_, i) => lines.some((l) => l.values[i] !== null))
    if (!zoomed && first > 0.9 * times.length) setZoomed({ from: times[first - 1] * 1000, to })
    return { data: { range, times, unit, answers, lines } }
  })
  if (error ?? chartError) return <Problem error={error ?? chartError} />
  if (!data || !chart) return <p class="empty coming">Loading…</p>
  const shaded = bands(firings, data.range).map((b) => <div class="fired" style={{ right: `${100 - b.right}%`, width: `${b.right - b.left}%` }} />)
  return (
    <>
      <p class="note same">
        {threshold && <span class="threshold">alerts at {threshold.op} {formatNumber(threshold.value, data.unit)}</span>}
        {shaded.length > 0 && <span><i class="fired" />would have fired</span>}
        {series(data.answers[0].data).length === seriesMax && <span>The graph reads {count(seriesMax)} series. The count of firings covers all series.</span>}
        {zoomed && zoomed !== period && <button type="button" onClick={() => setZoomed(period)}>Zoom out</button>}
      </p>
      {data.lines.length === 0
        ? <p class="empty">The graph has no values in this time.</p>
        : <chart.Chart times={data.times} lines={data.lines} heat={null} drawing="lines" unit={data.unit} threshold={threshold?.value}
            gaps={gapsOf(data.answers)} overlay={shaded} utc={utc} dark={isDark(theme)}
            onZoom={(start, end) => setZoomed({ from: Math.floor(start) * 1000, to: Math.ceil(end) * 1000 })} />}
    </>
  )
}
