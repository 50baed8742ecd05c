// What the series of one day take, and how another day differs. The address holds the choices.

import { useEffect, useRef, useState } from 'preact/hooks'
import { get } from '../../shared/api'
import { visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { breakable, Card, Facts, Problem } from '../../shared/parts'
import { useChange } from '../../shared/store'
import { NextSteps } from './next'
import { countBy, difference, formatAmount, formatDifference, narrow, shiftDate, tableLink, uncounted, type Measure, type StoredDay, type UsageReport, type UsageRow } from './usage'
import '../../shared/operate.css'

export const choiceNames = ['date', 'compare', 'match', 'label', 'sort', 'limit'] as const
export type Choices = Record<(typeof choiceNames)[number], string>
interface Chooser { choices: Choices; choose(changed: Partial<Choices>): void }

export const rowsDefault = '10'
const measures: Measure[] = ['bytes', 'series', 'samples']
const headings: Record<Measure, string> = { bytes: 'Bytes', series: 'Series', samples: 'Samples', values: 'Values' }

export function Daily({ choices, choose }: Chooser) {
  const { data, error, loading, again } = useData(JSON.stringify(choices), async (signal) => {
    const { match, ...rest } = choices
    const reply = await get<UsageReport>('status/cardinality', { ...rest, limit: choices.limit || rowsDefault, 'match[]': match }, signal)
    return { data: { report: reply.data, warnings: reply.warnings ?? [], choices } }
  })
  const days = useData('days', (signal) => get<{ days: StoredDay[] }>('status/cardinality/days', {}, signal))
  const date = choices.date || data?.report.date || ''
  return (
    <section aria-label="By day" aria-busy={loading}>
      <Card title="By day (UTC)" aside={<span class="note">{loading && <span class="spinner" role="status" aria-label="Counting" />} Bars: bytes on disk of all series, with downsampled copies</span>}>
        <Days days={days.data?.days ?? []} choices={{ ...choices, date }} choose={choose} />
        <Controls choices={{ ...choices, date }} choose={choose} again={again} />
        <Problem error={error ?? days.error} />
        {data?.warnings.map((w) => <p key={w} class="warning">{visible(w)}</p>)}
      </Card>
      {data && <Report report={data.report} choices={data.choices} choose={choose} />}
    </section>
  )
}

// Days draws the disk space of each day as a bar that chooses the day.
function Days({ days, choices, choose }: Chooser & { days: StoredDay[] }) {
  const strip = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const chosen = strip.current?.querySelector<HTMLElement>('[aria-pressed=true]')
    if (strip.current) strip.current.scrollLeft = chosen ? chosen.offsetLeft - strip.current.clientWidth / 2 : strip.current.scrollWidth
  }, [days.length])
  if (days.length === 0) return null
  const most = Math.max(1, ...days.map((d) => d.bytes))
  return (
    <div class="days" ref={strip} role="group" aria-label="Disk space of all series">
      {days.map((d) => (
        <button key={d.date} type="button" title={d.date} aria-pressed={d.date === choices.date}
          class={d.date === choices.compare ? 'baseline' : ''} onClick={() => choose({ date: d.date })}>
          <span>{formatAmount(d.bytes, 'bytes')}</span><i style={{ height: `${2 + (d.bytes / most) * 46}px` }} /><span>{d.date.slice(5)}</span>
        </button>
      ))}
    </div>
  )
}

function Controls({ choices, choose, again }: Chooser & { again(): void }) {
  const [selector, setSelector] = useState(choices.match)
  useChange(choices.match, () => setSelector(choices.match))
  const submit = (e: Event) => {
    e.preventDefault()
    if (selector.trim() === choices.match) again()
    else choose({ match: selector.trim() })
  }
  // A date that is half typed is not valid, and asks nothing.
  const dateField = (name: 'date' | 'compare') => (
    <input type="date" min="1970-01-01" max="9999-12-31" value={choices[name]} onChange={(e) => e.currentTarget.validity.valid && choose({ [name]: e.currentTarget.value })} />
  )
  return (
    <form class="toolbar daily" onSubmit={submit}>
      <label class="date">Date {dateField('date')}</label>
      <label class="date">Compare with {dateField('compare')}</label>
      {choices.compare
        ? <button type="button" onClick={() => choose({ compare: '' })}>No comparison</button>
        : <button type="button" disabled={Number.isNaN(Date.parse(choices.date))} onClick={() => choose({ date: choices.date, compare: shiftDate(choices.date, -1) })}>The day before</button>}
      <label>Rows <select value={choices.limit || rowsDefault} onChange={(e) => choose({ limit: e.currentTarget.value })}>{[10, 20, 50, 100, 500].map((n) => <option key={n} value={n}>{n}</option>)}</select></label>
      <label class="selector">Selector <input value={selector} placeholder='{job="api"}' spellcheck={false} autocapitalize="off" onInput={(e) => setSelector(e.currentTarget.value)} /></label>
      <button type="submit" class="primary">Count</button>
      {(choices.match || choices.label) && <button type="button" onClick={() => choose({ match: '', label: '' })}>All series</button>}
    </form>
  )
}

function Report({ report, choices, choose }: Chooser & { report: UsageReport }) {
  if (report.total.series === 0 && !report.total.baseline) return <p class="empty">No series {choices.match && 'of this selector '}had samples on {report.date}.</p>
  const compared = report.compare !== undefined
  const sorted = { compared, columns: measures, by: measures.find((m) => m === choices.sort) ?? 'bytes', onSort: (sort: Measure) => choose({ sort }) }
  // Series that are gone are found on the day on which they were there.
  const link = (row: UsageRow, expr: string) => tableLink(expr, row.series > 0 ? report.date : report.compare)
  const metric = (row: UsageRow) => narrow(choices.match, '__name__', '=', row.name!)
  // The steps are about a whole metric, so the selector must name nothing else.
  const only = report.metrics.map((m) => m.name!).find((name) => [name, narrow('', '__name__', '=', name)].includes(choices.match))
  const pair = (row: UsageRow) => narrow(choices.match, row.name!, '=', row.value!)
  return (
    <>
      <Facts rows={measures.map((m) => [m === 'bytes' ? 'Estimated bytes, with memory' : headings[m], <Figure key={m} row={report.total} measure={m} compared={compared} />])} />
      {only && <NextSteps metric={only} label={report.labels.find((l) => l.name !== '__name__')} />}
      <div class="columns rankings">
        <Ranking title="Metrics" rows={report.metrics} {...sorted} onPick={(r) => choose({ match: metric(r) })} link={(r) => link(r, `last_over_time(${uncounted(metric(r))}[1d])`)} />
        <Ranking title="Labels" rows={report.labels} compared={compared} columns={['bytes', 'series', 'values']} by="values" onPick={(r) => choose({ label: r.name })}
          link={(r) => link(r, countBy(r.name!, [narrow(choices.match, r.name!, '!=', '')], '1d'))} />
        <Ranking title={choices.label ? `Values of ${choices.label}` : 'Label pairs'} rows={report.pairs} {...sorted} onPick={(r) => choose({ match: pair(r), label: '' })}
          link={(r) => link(r, countBy('__name__', [pair(r)], '1d'))} />
      </div>
      <p class="note">
        {compared && `The largest changes from ${report.compare} come first. `}Choose a name to look inside it.
        Bytes here are estimates of samples and index. Unlike the bars, they count what is still in memory, and no downsampled copies.
        They shrink when a day is compacted.
      </p>
    </>
  )
}

function Figure({ row, measure, compared }: { row: UsageRow; measure: Measure; compared: boolean }) {
  const change = difference(row, measure)
  return <>{formatAmount(row[measure] ?? 0, measure)}{compared && <small class={`change ${change > 0 ? 'grew' : change < 0 ? 'shrank' : ''}`}>{formatDifference(change, measure)}</small>}</>
}

interface RankingProps {
  title: string; rows: UsageRow[]; columns: Measure[]; by: Measure; compared: boolean
  onSort?(by: Measure): void; onPick(row: UsageRow): void; link(row: UsageRow): string
}

function Ranking({ title, rows, columns, by, compared, onSort, onPick, link }: RankingProps) {
  const size = (row: UsageRow) => Math.abs(difference(row, by))
  const most = Math.max(1, ...rows.map(size))
  const name = (row: UsageRow) => (row.value === undefined ? row.name! : `${row.name}=${row.value}`)
  const heading = (m: Measure) => headings[m] + (m === by ? ' ↓' : '')
  if (rows.length === 0) return <Card title={title}><p class="empty">These series have none.</p></Card>
  return (
    <Card title={title}>
      <table class="bars ranking" aria-label={visible(title)}>
        <thead>
          <tr>
            <th>Name</th>
            {columns.map((m) => <th key={m} class={`number ${m}`} aria-sort={m === by ? 'descending' : undefined}>{onSort ? <button type="button" class="link" onClick={() => onSort(m)}>{heading(m)}</button> : heading(m)}</th>)}
            <th><span class="unseen">Query</span></th>
          </tr>
        </thead>
        <tbody>
          {rows.map((r) => (
            <tr key={JSON.stringify([r.name, r.value])}>
              <td><div class="bar" style={{ width: `${(size(r) / most) * 100}%` }} /><button type="button" class="link" onClick={() => onPick(r)}>{breakable(name(r))}</button></td>
              {columns.map((m) => <td key={m} class={`number ${m}`}><Figure row={r} measure={m} compared={compared} /></td>)}
              <td class="number"><a href={link(r)} aria-label={`Query ${visible(name(r))}`}>Query</a></td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  )
}
