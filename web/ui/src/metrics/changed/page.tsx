// The page "What changed?": label values and metrics that differ in a marked range from the time before.

import { useRestricted } from '../../shared/access'
import { analysis } from '../../graph/answers'
import { post, type Dialect } from '../../shared/api'
import { beginning, about, count, counted, plainUnits, visible, type Unit } from '../../shared/format'
import { useData } from '../../shared/load'
import { breakable, Problem, Warnings } from '../../shared/parts'
import { RecordedNames } from '../../graph/refine'
import { asDialect, encodeQuery, formatRoute, newPanel, type Route } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { fixedMoment, formatDuration, formatTime } from '../../shared/time'
import { details, heading, measured, nowhere, sections, sentence, series, type Finding, type Report } from './model'
import { Expression } from '../../promql/expression'
import { dots, path } from '../explore/path'
import './changed.css'

interface Loaded extends Report { units: Map<string, Unit>; dialect?: Dialect }

async function load(parameters: URLSearchParams, signal: AbortSignal) {
  const [query, start, end, job, limit, baseline, jobs = 'near'] = ['expr', 'start', 'end', 'job', 'limit', 'baseline', 'jobs']
    .map((name) => parameters.get(name) ?? undefined)
  const dialect = asDialect(parameters.get('dialect'))
  const asked = post<Report>('query_changes', { query, start, end, job, jobs, limit, baseline, dialect }, signal)
  const [reply, { findUnits }] = await Promise.all([asked, analysis()])
  const { expression, leads = [], labels, metrics } = reply.data
  const chosen = parameters.get('unit') as Unit | null
  const unitOf = async (f: Finding) => (chosen && f.form === 'expression' ? chosen : (await findUnits(f.query).catch(() => plainUnits)).values)
  const findings = [...(expression ? [expression] : []), ...leads, ...labels, ...metrics]
  const units = await Promise.all(findings.map(async (f) => [f.query, await unitOf(f)] as const))
  return { data: { ...reply.data, units: new Map(units), dialect }, warnings: [...(reply.warnings ?? []), ...(reply.infos ?? [])] }
}

// graphLink opens a query with the baseline, the range, and as much again after it.
function graphLink(expr: string, r: Pick<Report, 'baselineStart' | 'start' | 'end'>, dialect?: Dialect): string {
  const to = Math.min(2 * r.end - r.start, Math.max(r.end, Math.floor(Date.now() / 1000)))
  const range = { from: fixedMoment(r.baselineStart * 1000), to: fixedMoment(to * 1000) }
  return formatRoute('query', encodeQuery({ panels: [{ ...newPanel(expr), dialect }], ...range, step: '', refresh: '' }))
}

export function ChangedPage({ route: { parameters } }: { route: Route }) {
  // A new question must not show the findings of the last one.
  return parameters.get('expr') ? <Search key={parameters.toString()} parameters={parameters} /> : <Introduction />
}

function Introduction() {
  const restricted = useRestricted()
  return (
    <section class="card changed">
      <h2>What changed?</h2>
      <p>Varve finds where a change in a graph began. It ranks the likely causes: label values, rollouts, and metrics of any job.</p>
      <ul>
        <li>Draw a graph in <a href="#/query">Query</a>, press <b>What changed?</b> below it, and mark the range.</li>
        {!restricted && <li>Or follow <b>What changed?</b> beside one of the <a href="#/alerts">alerts</a>.</li>}
      </ul>
    </section>
  )
}

const limitMax = 100

function Search({ parameters }: { parameters: URLSearchParams }) {
  const [utc] = useUTC()
  const { data: report, warnings, error } = useData('report', (signal) => load(parameters, signal))
  const expr = parameters.get('expr')!
  const linkWith = (name: string, value: string) => {
    const changed = new URLSearchParams(parameters)
    if (value === '') changed.delete(name)
    else changed.set(name, value)
    return formatRoute('changed', changed)
  }
  const chooseJob = (e: SubmitEvent) => {
    e.preventDefault()
    location.hash = linkWith('job', String(new FormData(e.currentTarget as HTMLFormElement).get('job')).trim())
  }
  const parts = report && sections(report)
  const marked = Number(parameters.get('end')) - Number(parameters.get('start'))
  const whole = report?.expression && measured(expr, report.expression)
  return (
    <div class="changed">
      <section class="card subject">
        <div>
          <h2>What changed?</h2>
          <Expression text={expr} />
          {report?.expression && (
            <p>
              {report.onset && <b>The change began at {clock(report.onset, report, utc)}. </b>}
              <Sentence finding={report.expression} report={report} />{report.expression.daily && ' It did the same a day earlier.'}
            </p>
          )}
          {whole && <p class="note">The figures are those of <Expression inline text={beginning(whole, 200)} />.</p>}
          {report && (
            <p class="note">
              {formatDuration((report.end - report.start) * 1000)} from {formatTime(report.start * 1000, utc)}, against
              the {formatDuration((report.start - report.baselineStart + report.step) * 1000)} before.
              {' '}<a href={graphLink(expr, report, report.dialect)}>Mark another range</a>
              {report.onset && marked > 0 && <> · <a href={linkWith('baseline', String(4 * marked))}>Keep the range as marked</a></>}
            </p>
          )}
        </div>
        {report?.expression && <Spark finding={report.expression} report={report} />}
      </section>
      <Problem error={error} />
      <Warnings all={warnings} />
      {!report && !error && <p class="empty" role="status"><span class="spinner" /> Searching labels, rollouts and metrics…</p>}
      {report && parts && (
        <>
          {report.notes.filter((text) => !report.remarks?.includes(text)).map((text) => <p key={text} class="warning">{visible(text)}</p>)}
          {parts.causes.length > 0 && <Findings title="Likely causes" list={parts.causes} report={report} none="" />}
          {(parts.causes.length + parts.alternatives.length === 0 || parts.leads.length > 0) && (
            <Findings title={parts.causes.length > 0 ? 'Weaker leads' : 'Best leads'} list={parts.leads} report={report}
              caveat={parts.causes.length > 0 ? '' : nowhere(report.expression)} none={report.expression ? 'There are no leads.' : nowhere(null)} />
          )}
          {parts.alternatives.length > 0 && (
            <Findings title="Next best labels" list={parts.alternatives} report={report} none=""
              caveat={parts.causes.length > 0 ? 'Check these if the labels above seem too wide or too narrow. They describe the same cause.' : nowhere(report.expression)} />
          )}
          <RecordedNames expr={expr} onExpand={(text) => { location.hash = linkWith('expr', text) }} />
          <Findings title="What else changed" list={parts.others} report={report} none="No other metric stands out." />
          {parts.daily.length > 0 && (
            <details open={report.expression?.daily}>
              <summary>{counted(parts.daily.length, 'change')} that also happened a day earlier</summary>
              <Findings title="Also a day earlier" list={parts.daily} report={report} none="" />
            </details>
          )}
          {report.remarks?.map((text) => <p key={text} class="note">{visible(text)}</p>)}
          <form class="toolbar" onSubmit={chooseJob}>
            <span class="note">
              Searched {counted(report.searched, 'metric')} with {count(report.series)} series
              {report.selector && <> of <Expression inline text={report.selector} /></>}
              {report.otherJobs > 0 && ` and ${counted(report.otherJobs, 'other job')}`}.
            </span>
            {parameters.get('jobs') !== 'all' && <a class="button" href={linkWith('jobs', 'all')}>Search all jobs</a>}
            {report.limited && !parameters.has('limit') && (
              <a class="button" href={linkWith('limit', String(limitMax))}>Show weaker changes</a>
            )}
            <label>Begin with job <input name="job" defaultValue={parameters.get('job') ?? ''} /></label>
            <button type="submit">Search</button>
          </form>
        </>
      )}
    </div>
  )
}

function unitOf(f: Finding, report: Loaded): Unit {
  if (f.rollout || f.form === 'restarts') return 'short'
  return f.form === 'age' ? 'seconds' : report.units.get(f.query)!
}

const clock = (t: number, report: Report, utc: boolean) => formatTime(t * 1000, utc).slice(report.end - report.baselineStart > 86400 ? 5 : 11, 16)

function Sentence({ finding, report }: { finding: Finding; report: Loaded }) {
  const [utc] = useUTC()
  return <>{visible(sentence(finding, unitOf(finding, report), (t) => clock(t, report, utc)))}</>
}

function Findings({ title, list, report, none, caveat }: { title: string; list: Finding[]; report: Loaded; none: string; caveat?: string }) {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {caveat && list.length > 0 && <p class="note">{caveat}</p>}
      {list.length === 0 ? <p class="note">{none}</p> : (
        <ol class="findings">
          {list.map((f) => (
            <li key={f.query} class="card">
              <h3>
                <a href={graphLink(f.query, report, f.metric || f.rollout ? 'promql' : report.dialect)} title={visible(f.query)}>
                  <b>{breakable(heading(f))} </b>
                  <span>{breakable(series(f))}</span>
                </a>
              </h3>
              <Spark finding={f} report={report} />
              <p><Sentence finding={f} report={report} /></p>
              <p class="note">{visible(details(f).join(' '))}</p>
            </li>
          ))}
        </ol>
      )}
    </section>
  )
}

// Spark is a small graph with the range shaded. Its axis includes zero, so that a small change looks small.
function Spark({ finding, report }: { finding: Finding; report: Loaded }) {
  const [utc] = useUTC()
  const points = finding.rollout ? finding.points.map((v) => v ?? 0) : finding.points
  const values = points.filter((v) => v !== null)
  const [low, high] = [Math.min(0, ...values), Math.max(0, ...values)]
  const x = (i: number) => (100 * i) / (points.length - 1)
  const start = x((report.start - report.baselineStart) / report.step)
  return (
    <div class="spark" aria-hidden="true">
      <span>{about(-low > high ? low : high, unitOf(finding, report))}</span>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none">
        <rect x={start} width={100 - start} height="100" />
        <path d={path(points, low, high)} />
        <path class="dot" d={dots(points, low, high)} />
      </svg>
      <div><time>{clock(report.baselineStart, report, utc)}</time><time>{clock(report.end, report, utc)}</time></div>
    </div>
  )
}
