// The answers of a panel: asking for them, and showing them as graph, table, plan or JSON.

import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { useAccess, useRestricted } from '../shared/access'
import { askEach, gapsOf, graphLines, letter, lineUnit, type Answer, type Failure, type GraphLine, type Question, type Range } from './answers'
import { explain, post, type ExemplarSeries } from '../shared/api'
import { grid, heatmap, lonePoints, series } from '../shared/data'
import { visible, type Unit } from '../shared/format'
import { isAway, isOutage, isRefusal, useCode, useLate, useLookup, useStanding } from '../shared/load'
import { Problem } from '../shared/parts'
import type { Panel } from '../shared/route'
import { isDark, remember, useTheme, useUTC } from '../shared/store'
import { toSecond } from '../shared/time'
import { Table } from './table'
import { distinctDots, dots, ExemplarList, type Dot } from './traces'
import type { Place } from './links'

interface Outcome { answers: Answer[]; failures: Failure[]; tookMs?: number; askedAt?: number; kept?: boolean; away?: boolean }

const nothing: Outcome = { answers: [], failures: [] }

// Pace is what the panels of a page share of its refresh. underWay counts those that wait, and unreached those that met an outage.
export interface Pace { underWay: number; unreached: number }

// useAnswers is useData for the questions of a panel, and asks whenever they change. A question that fails leaves the others'
// answers; if all fail, the last answers are kept as old ones. Only what somebody has typed goes into the history.
export function useAnswers(questions: Question[], { pace }: { pace: Pace }, typed = true, askAll = askEach) {
  const [outcome, setOutcome] = useState(nothing)
  const [busy, setBusy] = useState<AbortController | null>(null)
  useEffect(() => {
    if (questions.length === 0) return setOutcome(nothing)
    const control = new AbortController()
    const start = performance.now()
    const askedAt = Date.now()
    setBusy(control)
    pace.underWay++
    void askAll(questions, control.signal).then((all) => {
      pace.underWay--
      setBusy((latest) => (latest === control ? null : latest))
      if (control.signal.aborted) return
      const answers = all.filter((a) => 'data' in a)
      const failures = all.filter((a) => 'error' in a).filter((f, i, failed) => failed.findIndex((other) => other.index === f.index) === i)
      const tookMs = performance.now() - start
      setOutcome((old) => {
        const away = failures.some((f) => isAway(f.error, !!old.away))
        return answers.length > 0 ? { answers, failures, away, tookMs, askedAt } : { ...old, failures, away, kept: old.answers.length > 0 }
      })
      if (typed) for (const a of answers) remember(a.written ?? a.expr)
    })
    return () => control.abort()
  }, [questions])
  const { answers, failures, askedAt, tookMs, kept, away } = outcome
  const outage = failures.find((f) => isOutage(f.error))?.error
  useEffect(() => {
    if (!away) return
    pace.unreached++
    return () => {
      pace.unreached--
    }
  }, [away])
  const late = useLate(!!busy, tookMs)
  // A refused expression says nothing about the rest of the page, and nor does a typed one that runs long for the first time.
  const failing = !!outage || (!!kept && failures.some((f) => !isRefusal(f.error)))
  const shared = failing || (late && (!typed || answers.length > 0))
  useStanding({ askedAt, old: shared, error: outage })
  const cancel = () => {
    busy?.abort()
    setBusy(null)
    setOutcome((last) => ({ ...last, kept: true }))
  }
  const old = answers.length > 0 && (!!kept || late)
  const oldNote = old && !shared && <OldNote askedAt={askedAt!} />
  return { answers, failures, tookMs, old, oldNote, cancel: busy ? cancel : undefined }
}

function OldNote({ askedAt }: { askedAt: number }) {
  const [utc] = useUTC()
  return <p class="warning">This is an old result, from {toSecond(utc)(askedAt)}.</p>
}

// useChart loads the chart's code.
export const useChart = (wanted = true) => useCode(() => import('./chart'), wanted)

export interface Actions {
  onZoom(from: number, to: number): void
  onPan(share: number): void
  onFilter(index: number, label: string, value: string): void
}

interface Props extends Actions {
  panel: Panel
  answers: Answer[]
  compact?: boolean
  quiet?: boolean // does not ask why an answer is empty
  place?: Place // of a dashboard, for the links of its tables
  overlayFor?(range: Range): ComponentChildren
  onExplain(index: number, from: number, to: number): void
  onCorrect(index: number, text: string): void
}

export function Results(p: Props) {
  const [utc] = useUTC()
  const traceURL = useAccess().data?.traceURL ?? ''
  const { view, unit, more } = p.panel
  // The answers of the view before stay until those of this one come.
  if (p.answers.length === 0 || (p.answers[0].at !== undefined) !== (view === 'table')) return null
  if (p.panel.layout) return <Figures {...p} />
  if (view === 'graph') return <><Graph {...p} utc={utc} traceURL={traceURL} />{p.answers.map((a) => <IfEmpty key={a.index + a.expr + a.earlier} {...p} answer={a} />)}</>
  return (
    <>
      {p.answers.filter((a) => !a.earlier).map((a) => (
        <div key={a.index}>
          {more.length > 0 && <h2 class="answered">{letter(a.index)}</h2>}
          {view === 'table' && <Table data={a.data} unit={(unit as Unit) || a.units.values} utc={utc} traceURL={traceURL} onFilter={(label, value) => p.onFilter(a.index, label, value)} />}
          {view === 'table' && <IfEmpty key={a.expr} {...p} answer={a} />}
          {view === 'json' && <Raw answer={a} />}
        </div>
      ))}
    </>
  )
}

// Figures loads the code of the layouts.
function Figures(p: Props) {
  const { data: figures, error } = useCode(() => import('./figures'))
  const linked = useRestricted() === null // Views are closed to a restricted caller.
  if (!figures) return error ? <Problem error={error} /> : <p class="empty coming" />
  const Layout = p.panel.layout === 'number' ? figures.Numbers : figures.Columns
  const [first] = p.answers
  const origin = { atMs: first.at!, rangeMs: first.clock && first.clock.to - first.clock.from, place: p.place }
  return (
    <>
      <Layout {...p.panel} answers={p.answers} origin={linked ? origin : undefined} />
      <IfEmpty key={first.expr} {...p} answer={first} />
    </>
  )
}

// IfEmpty says why an answer has no series. Its code comes with the first such answer.
function IfEmpty({ answer, answers, panel, quiet, onCorrect, onZoom }: Props & { answer: Answer }) {
  // A named expression may lack series beside others, as the swap of a host that has none.
  const optional = panel.styles?.[answer.index]?.name && (answer !== answers[0] || answers.some((a) => a.data.result.length > 0))
  const wanted = !quiet && !optional && !answer.earlier && !panel.no_data
  const empty = wanted && answer.data.result.length === 0
  const { data: why } = useCode(() => import('./why'), empty)
  const tag = panel.more.length > 0 ? letter(answer.index) : ''
  return empty && why ? <why.Why answer={answer} tag={tag} onQuery={(text) => onCorrect(answer.index, text)} onRange={onZoom} /> : null
}

function Graph({ panel, answers, utc, traceURL, overlayFor, ...actions }: Props & { utc: boolean; traceURL: string }) {
  const [theme] = useTheme()
  const { data: chart, error } = useChart()
  const [first] = answers
  const chosen = (panel.unit || undefined) as Unit | undefined
  const times = useMemo(() => grid(first.range.from, first.range.to, first.range.step), [first])
  const lines = useMemo(() => graphLines(answers, times, chosen, panel.styles), [answers, chosen, panel.styles])
  const heat = useMemo(() => (panel.drawing === 'heatmap' ? heatmap(series(first.data), times, first.range.step) : null), [first, panel.drawing])
  const exemplars = useExemplars(answers, panel.exemplars, chosen)
  if (lines.length === 0) return <p class="empty">{visible(panel.no_data ?? 'No series in this range.')}</p>
  return (
    <>
      <Problem error={error} />
      {panel.drawing === 'heatmap' && heat === null && <p class="note">A heatmap needs native histograms, or buckets with the label le: sum by (le) (rate(…_bucket[5m])).</p>}
      {heat && panel.more.length > 0 && <p class="note">A heatmap shows one expression: {letter(first.index)}.</p>}
      {answers.some((a) => a.earlier) && !lines.some((l) => l.earlier) && <p class="note">There are no values a week before.</p>}
      {!chart && !error && <p class="empty coming" />}
      {chart && <chart.Chart look={panel} times={times} lines={lines} heat={heat} drawing={panel.drawing} unit={heat ? (chosen ?? first.units.bounds) : lines[0].unit}
        utc={utc} dark={isDark(theme)} gaps={gapsOf(answers)} exemplars={exemplars} traceURL={traceURL} overlay={overlayFor?.(first.range)} {...actions} />}
      {answers.filter((a) => !a.earlier).map((a) => <IfSparse key={a.index + a.expr} answer={a} lines={lines} compact={actions.compact} />)}
      {exemplars.length > 0 && <ExemplarList list={exemplars} template={traceURL} utc={utc} />}
    </>
  )
}

const raggedFromPoints = 3 // without a neighbour, in one line

// IfSparse looks for a window that is too short. That costs a request, so a dashboard looks only where both signs meet.
function IfSparse({ answer, lines, compact }: { answer: Answer; lines: GraphLine[]; compact?: boolean }) {
  const ragged = useMemo(() => lines.some((l) => l.index === answer.index && lonePoints(l.values, 3).length >= raggedFromPoints), [lines])
  const brief = /\[[1-5]?\ds\]/.test(answer.expr)
  const suspect = answer.data.result.length > 0 && (compact ? ragged && (brief || /\[(60s|1m|2m)\]/.test(answer.expr)) : ragged || brief)
  const { data: code } = useCode(() => import('./sparse'), suspect)
  return code ? <code.ShortWindow answer={answer} /> : null
}

function useExemplars(answers: Answer[], wanted: boolean, chosen?: Unit): Dot[] {
  const current = answers.filter((a) => !a.earlier)
  const load = async (a: Answer, signal: AbortSignal) => {
    const { data } = await post<ExemplarSeries[]>('query_exemplars', { query: a.expr, dialect: a.dialect, start: a.range.from / 1000, end: a.range.to / 1000 }, signal)
    return dots(data, chosen ?? (a.units.bounds !== 'short' ? a.units.bounds : lineUnit(a) === 'seconds' || lineUnit(a) === 'bytes' ? lineUnit(a) : 'short'))
  }
  const key = JSON.stringify([current.map((a) => [a.expr, a.range]), chosen])
  const { data } = useLookup(wanted ? key : undefined, async (signal) =>
    ({ data: distinctDots((await Promise.all(current.map((a) => load(a, signal).catch(() => [])))).flat()) }))
  return data ?? noDots
}

const noDots: Dot[] = []

// Explained does not wait for the answer: a query that is slow or over a limit has a plan too.
export function Explained({ question: { expr, range, dialect }, answers }: { question: Question; answers: Answer[] }) {
  const plan = useLookup(JSON.stringify([expr, range, dialect]), (signal) => explain(expr, range.from, range.to, range.step, signal, dialect))
  const { data: code, error } = useCode(() => import('./plan'))
  if (!code) return <Problem error={error} />
  return <code.Plan explanation={plan.error ? null : (plan.data ?? null)} stats={answers.find((a) => a.expr === expr)?.data.stats} />
}

const jsonCharactersMax = 500_000

// Raw writes JSON with each point on a line of its own.
function Raw({ answer }: { answer: Answer }) {
  const text = useMemo(() => visible(JSON.stringify(answer.data, null, 1).replace(/\[\s+(-?[\d.e+]+),\s+("[^"]*")\s+\]/g, '[$1, $2]').slice(0, jsonCharactersMax)), [answer])
  return <pre class="json" tabIndex={0}>{text}</pre>
}
