// Why an answer has no series: the part that is empty, and corrections that the server has tried.

import { useRestricted } from '../shared/access'
import type { Answer } from './answers'
import { post } from '../shared/api'
import { counted, visible } from '../shared/format'
import { useLookup, useOld } from '../shared/load'
import { Warnings } from '../shared/parts'
import { reasonText, useRefused } from '../shared/refusals'
import { SeesOnly } from '../shared/restricted'
import { formatRoute } from '../shared/route'
import '../shared/operate.css' // The first import places a sheet, and those of the pages have to come after this one.
import { Expression } from '../promql/expression'
import './why.css'

interface Correction { text: string; query: string; start?: number; end?: number }
interface Finding { kind: string; expr: string; text: string; metric?: string; job?: string; corrections: Correction[] }
interface Report { empty: boolean; findings: Finding[] }

interface Props {
  answer: Answer
  tag: string // the expression's letter, if there are several
  onQuery(text: string): void
  onRange(from: number, to: number): void // in seconds
}

// againMs is how far the time moves before a page that refreshes asks again.
const againMs = 30_000

// The findings of these kinds may mean that samples never arrived.
const missingSeries = ['metric', 'label', 'value', 'apart', 'time']

export function Why({ answer, tag, onQuery, onRange }: Props) {
  const { expr, range, at, dialect } = answer
  const times = at === undefined ? { start: range.from / 1000, end: range.to / 1000, step: range.step } : { time: at / 1000 }
  const key = JSON.stringify([dialect, times.step, Math.floor(range.from / againMs), Math.floor((at ?? range.to) / againMs)])
  const { data, warnings, error } = useLookup(key, (signal) => post<Report>('query_why', { query: expr, dialect, ...times, timeout: 20 }, signal))
  const correct = ({ query, start, end }: Correction) =>
    end === undefined ? onQuery(query) : onRange(start ?? end - (range.to - range.from) / 1000, end)
  const old = useOld()
  const unrestricted = useRestricted() === null
  const missing = data?.findings.filter((f) => missingSeries.includes(f.kind)) ?? []
  return (
    <section class="why" aria-label={`Why ${tag || 'the result'} is empty`} aria-live="polite">
      {tag && <h3>{tag} has no series</h3>}
      {error ? <p class="note">The cause could not be found: {visible(error.message)}</p> : !data && <p class="note">Looking for the cause…</p>}
      {data && !data.empty && <p>The query has series by now. Run it again.</p>}
      {data?.findings.map((f) => (
        <div key={f.text} class="finding">
          <p><Coded text={f.text} /> {f.job && unrestricted && <a href={formatRoute('targets', new URLSearchParams({ job: f.job }))}>Show the job’s targets</a>}</p>
          {f.corrections.map((c) => (
            <div key={c.text} class="correction">
              <button type="button" disabled={old} onClick={() => correct(c)}><span><Coded text={c.text} /></span></button>
              {c.end === undefined && <Expression inline text={c.query} />}
            </div>
          ))}
        </div>
      ))}
      <Warnings all={warnings?.filter((w) => !answer.warnings.includes(w))} />
      <SeesOnly />
      {missing.length > 0 && unrestricted && <NeverArrived metrics={missing.flatMap((f) => f.metric ?? [])} />}
    </section>
  )
}

// Coded shows what stands between backticks as code.
const Coded = ({ text }: { text: string }) => <>{visible(text).split('`').map((part, i) => (i % 2 ? <code key={i}>{part}</code> : part))}</>

function NeverArrived({ metrics }: { metrics: string[] }) {
  const all = useRefused(againMs).data?.senders ?? []
  const named = (series = '') => metrics.find((name) => series.split('{')[0] === name || series.includes(`__name__=${JSON.stringify(name)}`))
  const own = all.find((e) => named(e.series))
  const search = new URLSearchParams(own ? { search: named(own.series)! } : {})
  return (
    <>
      {own && <p class="warning">Samples of <code>{visible(named(own.series)!)}</code> were refused: {reasonText(own.reason)}.</p>}
      <p class="note">
        If the series should be there, look at <a href="#/targets">the targets</a> and
        at <a href={formatRoute('refused', search)}>refused samples</a>{all.length > 0 && !own && ` (${counted(all.length, 'kind')} in the last day)`}.
      </p>
    </>
  )
}
