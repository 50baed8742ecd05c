// Deleting series: a preview first, then the deletion, and the list of past ones.

import { useEffect, useRef, useState } from 'preact/hooks'
import { Action } from '../../shared/action'
import { change, get, post, type Deletion, type Labels, type Reply } from '../../shared/api'
import { Mistake } from '../../shared/form'
import { count, counted, formatNumber, seriesName, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Facts, Long, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime, parseTime, toSecond, type Ends } from '../../shared/time'
import { RangeFields } from '../../shared/timefield'
import { Expression } from '../../promql/expression'
import '../../shared/operate.css'

type Selection = { 'match[]': string; start?: number; end?: number } // in seconds
interface Counts {
  series: number; samples: number; bytesEstimated: number; minTime: number; maxTime: number; firstSeries: Labels[]
  diskBytesEstimated?: number; bytesToRewrite?: number; secondsEstimated?: number
}
// Preview keeps the selection that it counted: a time such as now-1h moves on while one reads.
interface Preview extends Reply<Counts> { selection: Selection }

function select(selector: string, range: Ends, utc: boolean): Selection {
  const at = (text: string) => {
    if (text.trim() === '') return undefined
    const ms = parseTime(text, Date.now(), utc)
    if (ms === null) throw new Mistake(`“${text}” is not a time`)
    return ms / 1000
  }
  return { 'match[]': selector, start: at(range.from), end: at(range.to) }
}

// loadPreview ends a range that reaches into the future at its newest sample, so that what arrives later stays.
async function loadPreview(selection: Selection): Promise<Preview> {
  const askedAt = Date.now()
  const reply = await post<Counts>('admin/deletions/preview', selection)
  const open = (selection.end ?? Infinity) * 1000 > askedAt && reply.data.series > 0
  return { ...reply, selection: open ? { ...selection, end: reply.data.maxTime / 1000 } : selection }
}

// The server writes a range without an end with the limits of its numbers.
const datesMax = 8e15

function rangeText(from: number, to: number, utc: boolean): string {
  const [start, end] = [from, to].map((ms) => Math.abs(ms) < datesMax && formatTime(Math.round(ms), utc))
  return start || end ? `from ${start || 'the beginning'} to ${end || 'the end'}` : 'at all times'
}

// Deletions asks for deletions, after a look at what would go, and lists them.
export function Deletions() {
  const [utc] = useUTC()
  const [selector, setSelector] = useState('')
  const [range, setRange] = useState({ from: '', to: '' })
  const [found, setFound] = useState<Preview>()
  const [failed, setFailed] = useState<Error>()
  const [busy, setBusy] = useState(false)
  const [deleting, setDeleting] = useState(false)
  const [running, setRunning] = useState(false)
  const { data, error, again } = useData('deletions', (signal) => get<{ deletions: Deletion[] }>('admin/deletions', {}, signal), running ? 5000 : 0) // each call is audited
  useEffect(() => setRunning(deleting || (data?.deletions.some((d) => d.state === 'running') ?? false)), [deleting, data])
  const attempt = async (what: () => Promise<unknown>) => {
    setFailed(undefined)
    setBusy(true)
    await what().catch(setFailed)
    setBusy(false)
  }
  // What is offered to be deleted is what was looked at: not what the fields say since.
  const edits = useRef(0)
  const forget = () => {
    edits.current++
    setFound(undefined)
  }
  const look = () => attempt(async () => {
    const before = edits.current
    const preview = await loadPreview(select(selector, range, utc))
    if (edits.current === before) setFound(preview)
  })
  // A deletion may take minutes, so the dialog only waits for the check, and the list shows the rest.
  const remove = async (seen: Preview) => {
    const now = await loadPreview(seen.selection)
    if (now.data.series > seen.data.series) {
      setFound(now)
      throw new Mistake(`This time has got samples of more series since the preview: ${count(now.data.series)} in all. Cancel, and read the new preview.`)
    }
    setFound(undefined)
    setDeleting(true)
    void attempt(() => change('admin/tsdb/delete_series', seen.selection)).then(() => { // The deletion goes on if a proxy gives up.
      setDeleting(false)
      again()
    })
  }
  return (
    <Card title="Deletions">
      <form class="toolbar" onInput={forget} onSubmit={(e) => { e.preventDefault(); void look() }}>
        <label class="selector">Series <input value={selector} placeholder='up{job="old"}' spellcheck={false} onInput={(e) => setSelector(e.currentTarget.value)} /></label>
        <RangeFields range={range} hints={{ from: 'the beginning', to: 'the newest sample' }} onSet={(from, to) => setRange({ from, to })} />
        <button type="submit" disabled={busy || selector.trim() === ''}>Preview deletion</button>
        {busy && <span class="spinner" role="status" aria-label="Working" />}
      </form>
      <Problem error={failed ?? error} />
      {found && <Previewed preview={found} utc={utc} busy={busy} onDelete={() => remove(found)} />}
      {data && data.deletions.length > 0 && <Past deletions={data.deletions} utc={utc} />}
    </Card>
  )
}

// Past shows no negative bytes: what is left of a partition may pack worse than the whole did.
function Past({ deletions, utc }: { deletions: Deletion[]; utc: boolean }) {
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Deletions">
      <table class="result stacked-rows">
        <thead><tr><th>Requested</th><th>Selector and time</th><th>State</th>{['Series', 'Samples', 'Freed', 'Took'].map((name) => <th key={name} class="number">{name}</th>)}</tr></thead>
        <tbody>
          {deletions.toReversed().map((d) => (
            <tr key={d.asked + d.selectors.join()}>
              <td class="when lead">{toSecond(utc)(d.asked)}</td>
              <td class="line"><Expression text={d.selectors.join(' ')} /><div class="note">{rangeText(d.minTime, d.maxTime, utc)}</div></td>
              <td class="lead"><em class={'state ' + d.state}>{d.state}</em>{progress(d)}{d.error && visible(d.error)}{d.warning && visible(d.warning)}</td>
              <td class="number" data-label="Series">{count(d.series)}</td>
              <td class="number" data-label="Samples">{count(d.samples)}</td>
              <td class="number" data-label="Freed">{formatNumber(Math.max(0, d.bytesFreed), 'bytes')}</td>
              <td class="number" data-label="Took">{formatNumber(d.seconds, 'seconds')}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}

const progress = (d: Deletion) =>
  (d.steps ? ` step ${d.step} of ${d.steps} ` : '') + (d.state === 'running' ? ` (${d.partitions} of ${d.partitionsAffected} partitions) ` : '')

function Previewed({ preview, utc, busy, onDelete }: { preview: Preview; utc: boolean; busy: boolean; onDelete(): Promise<void> }) {
  const { 'match[]': selector, start = -Infinity, end = Infinity } = preview.selection
  const { series, samples, bytesEstimated, diskBytesEstimated, bytesToRewrite, secondsEstimated, minTime, maxTime, firstSeries } = preview.data
  const effort = secondsEstimated ? `${formatNumber(bytesToRewrite ?? 0, 'bytes')} in about ${formatNumber(secondsEstimated, 'seconds')}` : 'not known'
  return (
    <section class="deletion-preview" aria-label="Deletion preview">
      {preview.warnings?.map((w) => <p key={w} class="warning">{visible(w)}</p>)}
      {series === 0 ? <p class="empty" role="status">No series of this selector has samples in this time.</p> : <>
        <Facts rows={[['Series', count(series)], ['Samples', count(samples)], ['Estimated bytes', formatNumber(diskBytesEstimated || bytesEstimated, 'bytes')], ['Oldest', formatTime(minTime, utc)], ['Newest', formatTime(maxTime, utc)], ['To rewrite', effort]]} />
        <ul>{firstSeries.map(seriesName).map((name) => <li key={name}><Long text={name} /></li>)}</ul>
        {series > firstSeries.length && <p class="note">and {count(series - firstSeries.length)} more</p>}
        <Action name={`Delete samples of ${count(series)} series…`} class="danger" title="Delete samples" verb="Delete permanently" danger
          refusal={busy ? 'Another request is under way.' : ''} act={onDelete}
          question={`Delete ${counted(samples, 'sample')} in ${count(series)} series of ${selector}, ${rangeText(start * 1000, end * 1000, utc)}? This cannot be undone.`} />
      </>}
    </section>
  )
}
