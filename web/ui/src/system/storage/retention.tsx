// What retention would remove: by the policies in force, or by others before they are.

import { get, postText, type RetentionReport, type RetentionStatus } from '../../shared/api'
import { count, counted, formatNumber } from '../../shared/format'
import type { Remark } from './health'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { useState } from 'preact/hooks'

// subject says in words what a policy is about.
export function subject(r: RetentionReport, i: number): string {
  const p = r.policies[i]!
  const of = p.tenant ? ` of tenant ${p.tenant}` : ''
  const at = p.resolution === 'any' ? '' : ` at resolution ${p.resolution}`
  const last = i === r.policies.length - 1
  return (last ? (i === 0 ? 'all series' : 'all others') : p.match?.join(' ') || 'all series') + of + at
}

// total is what all policies and the limit of bytes remove together.
export function total(r: RetentionReport): string {
  const sum = (f: (p: RetentionReport['policies'][number]) => number) => r.policies.reduce((n, p) => n + f(p), 0)
  const samples = sum((p) => p.samples)
  const age = samples === 0 ? 'Nothing has expired' : `${counted(samples, 'sample')} would expire, about ${formatNumber(sum((p) => p.bytesEstimated), 'bytes')}`
  if (r.size.limit === 0) return age + '.'
  const limit = `the limit of ${formatNumber(r.size.limit, 'bytes')}`
  return `${age}; ` + (r.size.partitions === 0 ? `${limit} removes nothing more.` : `${limit} would also remove ${counted(r.size.partitions, 'partition')}, ${formatNumber(r.size.bytes, 'bytes')}.`)
}

// notices are what an operator has to act on: data that is about to go, then policies that do not fit.
export function notices(s: RetentionStatus): Remark[] {
  return [
    ...s.grace.map((g): Remark => ({ state: 'bad', text: g.text })),
    ...s.warnings.map((w): Remark => ({ state: 'warn', text: w.charAt(0).toUpperCase() + w.slice(1) + '.' })),
  ]
}

// RetentionNotices is shown only while there are notices.
export function RetentionNotices() {
  const { data } = useData('retention', (signal) => get<RetentionStatus>('status/retention', {}, signal), 10000)
  const all = data ? notices(data) : []
  if (all.length === 0) return null
  return (
    <Card title="Check the retention settings">
      <ul class="remarks">{all.map((r) => <li key={r.text} class={r.state}>{r.text}</li>)}</ul>
    </Card>
  )
}

// Retention asks and changes nothing: neither samples nor policies.
export function Retention() {
  const [utc] = useUTC()
  const [text, setText] = useState('')
  const [report, setReport] = useState<RetentionReport | undefined>()
  const [failed, setFailed] = useState<Error | undefined>()
  const [busy, setBusy] = useState(false)
  const ask = async (policies: string) => {
    setFailed(undefined)
    setReport(undefined)
    setBusy(true)
    try {
      setReport((await postText<RetentionReport>('admin/retention/dry_run', policies)).data)
    } catch (e) {
      setFailed(e as Error)
    }
    setBusy(false)
  }
  return (
    <Card title="Retention">
      <div class="toolbar">
        <button type="button" disabled={busy} onClick={() => void ask('')}>Preview retention</button>
        <label class="policies">Other policies
          <textarea rows={3} value={text} placeholder={'- {match: up, keep: 7d}'} spellcheck={false} onInput={(e) => setText(e.currentTarget.value)} />
        </label>
        <button type="button" disabled={busy || text.trim() === ''} onClick={() => void ask(text)}>Preview these policies</button>
        {busy && <span class="spinner" role="status" aria-label="Working" />}
      </div>
      <Problem error={failed} />
      {report && <>
        <p class="note" role="status">As of {formatTime(Math.floor(Date.parse(report.asOf) / 1000) * 1000, utc)}: {total(report)} Samples that are not flushed yet are not counted. This preview removed nothing.</p>
        {report.grace?.map((g) => <p key={g.text} class="note">{g.text}</p>)}
        <div class="scroll" tabIndex={0} role="region" aria-label="Retention">
          <table class="result stacked-rows">
            <thead><tr><th>Policy</th><th>Keeps</th><th class="number">Partitions</th><th class="number">Series × partitions</th><th class="number">Samples</th><th class="number">Estimated bytes</th></tr></thead>
            <tbody>
              {report.policies.map((p, i) => (
                <tr key={i}>
                  <td class="line"><code>{subject(report, i)}</code></td>
                  <td data-label="Keeps">{p.keep}</td>
                  <td class="number" data-label="Partitions">{count(p.partitions)}</td>
                  <td class="number" data-label="Series × partitions">{count(p.series)}</td>
                  <td class="number" data-label="Samples">{count(p.samples)}</td>
                  <td class="number" data-label="Estimated bytes">{formatNumber(p.bytesEstimated, 'bytes')}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      </>}
    </Card>
  )
}
