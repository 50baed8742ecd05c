// Deleting series: a preview first, then the deletion, and the list of past ones.

import { useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, change, get, post, type Deletion, type Labels, type Reply } from '../../shared/api'
import { count, formatNumber, seriesName, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Facts, Long, Problem } from '../../shared/parts'
import { useChange, useUTC } from '../../shared/store'
import { formatTime, parseTime } from '../../shared/time'
import { Expression } from '../../promql/expression'
import '../../shared/operate.css'

type Selection = { 'match[]': string; start?: number; end?: number }
interface Counts {
  series: number; samples: number; bytesEstimated: number; minTime: number; maxTime: number; firstSeries: Labels[]
  diskBytesEstimated?: number; bytesToRewrite?: number; secondsEstimated?: number
}
// Preview keeps the selection that it counted: a time such as now-1h moves on while one reads.
interface Preview extends Reply<Counts> { selection: Selection }

// Deletions asks for deletions, after a look at what would go, and lists them.
export function Deletions() {
  const [utc] = useUTC()
  const [selector, setSelector] = useState('')
  const [from, setFrom] = useState('')
  const [to, setTo] = useState('')
  const [found, setFound] = useState<Preview | null>(null)
  const [failed, setFailed] = useState<Error | undefined>()
  const [busy, setBusy] = useState(false)
  const [deleting, setDeleting] = useState(false)
  const [running, setRunning] = useState(false)
  const { data, error, again } = useData('deletions', (signal) => get<{ deletions: Deletion[] }>('admin/deletions', {}, signal), running ? 5000 : 0) // each call is audited
  useEffect(() => setRunning(deleting || (data?.deletions.some((d) => d.state === 'running') ?? false)), [deleting, data])
  const range = (): Selection => {
    const at = (text: string) => {
      if (text.trim() === '') return undefined
      const ms = parseTime(text, Date.now(), utc)
      if (ms === null) throw new ApiError(`“${text}” is not a time`, 'bad_data', 0)
      return ms / 1000
    }
    return { 'match[]': selector, start: at(from), end: at(to) }
  }
  const attempt = async (what: () => Promise<void>) => {
    setFailed(undefined)
    setBusy(true)
    try {
      await what()
    } catch (e) {
      setFailed(e as Error)
    }
    setBusy(false)
  }
  // What is offered to be deleted is what was looked at: not what the fields say since.
  const edits = useRef(0)
  const forget = () => {
    edits.current++
    setFound(null)
  }
  useChange(utc, forget) // the fields mean other times
  const look = () => attempt(async () => {
    const before = edits.current
    const selection = range()
    const reply = await post<Counts>('admin/deletions/preview', selection)
    if (edits.current === before) setFound({ ...reply, selection })
  })
  const remove = (selection: Selection) => attempt(async () => {
    setDeleting(true)
    try {
      await change('admin/tsdb/delete_series', selection)
      setFound(null)
    } finally { // the deletion goes on if a proxy gives up
      setDeleting(false)
      again()
    }
  })
  const edited = (set: (v: string) => void) => (e: { currentTarget: HTMLInputElement }) => { set(e.currentTarget.value); forget() }
  return (
    <Card title="Deletions">
      <form class="toolbar" onSubmit={(e) => { e.preventDefault(); void look() }}>
        <label class="selector">Series <input value={selector} placeholder='up{job="old"}' spellcheck={false} onInput={edited(setSelector)} /></label>
        <label>From <input value={from} placeholder="the beginning" onInput={edited(setFrom)} /></label>
        <label>To <input value={to} placeholder="the end" onInput={edited(setTo)} /></label>
        <button type="submit" disabled={busy || selector.trim() === ''}>Preview deletion</button>
        {busy && <span class="spinner" role="status" aria-label="Working" />}
      </form>
      <Problem error={failed ?? error} />
      {found && <Previewed preview={found} utc={utc} busy={busy} onDelete={() => void remove(found.selection)} />}
      {(data?.deletions.length ?? 0) > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Deletions">
          <table class="result stacked-rows">
            <thead><tr><th>Requested</th><th>Series</th><th>State</th><th class="number">Samples</th><th class="number">Freed</th><th class="number">Took</th></tr></thead>
            <tbody>
              {data!.deletions.toReversed().map((d) => (
                <tr key={d.asked + d.selectors.join()}>
                  <td class="when lead">{formatTime(Math.floor(Date.parse(d.asked) / 1000) * 1000, utc)}</td>
                  <td class="line"><Expression text={d.selectors.join(' ')} /></td>
                  <td class="lead"><em class={'state ' + d.state}>{d.state}</em>{progress(d)}{d.error && visible(d.error)}{d.warning && visible(d.warning)}</td>
                  <td class="number" data-label="Samples">{count(d.samples)} of {count(d.series)} series</td>
                  <td class="number" data-label="Freed">{formatNumber(d.bytesFreed, 'bytes')}</td>
                  <td class="number" data-label="Took">{formatNumber(d.seconds, 'seconds')}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </Card>
  )
}

const progress = (d: Deletion) =>
  (d.steps ? ` step ${d.step} of ${d.steps} ` : '') + (d.state === 'running' ? ` (${d.partitions} of ${d.partitionsAffected} partitions) ` : '')

function Previewed({ preview, utc, busy, onDelete }: { preview: Preview; utc: boolean; busy: boolean; onDelete(): void }) {
  const { series, samples, bytesEstimated, diskBytesEstimated, bytesToRewrite, secondsEstimated, minTime, maxTime, firstSeries } = preview.data
  const effort = secondsEstimated ? `${formatNumber(bytesToRewrite ?? 0, 'bytes')} in about ${formatNumber(secondsEstimated, 'seconds')}` : 'not known'
  return (
    <section class="deletion-preview" aria-label="Deletion preview">
      {preview.warnings?.map((w) => <p key={w} class="warning">{visible(w)}</p>)}
      {series === 0 ? <p class="empty" role="status">No series of this selector has samples in this time.</p> : <>
        <Facts rows={[['Series', count(series)], ['Samples', count(samples)], ['Estimated bytes', formatNumber(diskBytesEstimated || bytesEstimated, 'bytes')], ['Oldest', formatTime(minTime, utc)], ['Newest', formatTime(maxTime, utc)], ['To rewrite', effort]]} />
        <ul>{firstSeries.map(seriesName).map((name) => <li key={name}><Long text={name} /></li>)}</ul>
        {series > firstSeries.length && <p class="note">and {count(series - firstSeries.length)} more</p>}
        <button type="button" class="danger" disabled={busy} onClick={onDelete}>Delete samples of {count(series)} series permanently</button>
      </>}
    </section>
  )
}
