// Who has last read each metric, and the policy for the metrics that nobody reads.

import { useState } from 'preact/hooks'
import { get } from '../../shared/api'
import { lasting } from '../../shared/duration'
import { count, counted, percentage, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { useParameter } from '../../shared/parameter'
import { breakable, Card, download, Problem } from '../../shared/parts'
import { parseDuration } from '../../shared/time'
import { formatAmount } from './usage'

interface Metric { name: string; series: number; bytes: number; lastRead?: string; by?: string; unread: boolean; spared?: string }
interface Report {
  knownSeconds: number; date: string; bytes: number; unreadBytes: number; metricCount: number; metrics: Metric[]
  broad?: { selector: string; metrics: number }[]; ignored?: string[]; obstacles?: string[]; missed?: string[]; policy?: string
}

const periods = ['1d', '7d', '30d', '90d', '365d'] // The address may name any other.

export function Unread({ limit, onPick }: { limit: number; onPick(name: string, date: string): void }) {
  const [since, setSince] = useParameter('unread', '30d')
  const [ignore, setIgnore] = useState<string[]>([])
  const [search, setSearch] = useParameter('metric')
  const { data: r, error, loading, old } = useData(JSON.stringify([since, ignore]), (signal) => get<Report>('status/usage', { since, ignore }, signal))
  const rows = r?.metrics.filter((m) => m.name.includes(search.trim())).slice(0, limit) ?? []
  const most = Math.max(1, ...rows.map((m) => m.bytes))
  const reasons = [...r?.obstacles ?? [], ...r?.missed ?? []]
  return (
    <section aria-label="Who reads what" aria-busy={loading}>
      <Card title="Unread metrics first" aside={loading && <span class="spinner" role="status" aria-label="Loading reads" />}>
        <div class="toolbar daily">
          <label class="date">Unread for <select value={since} onChange={(e) => setSince(e.currentTarget.value)}>{[...new Set([...periods, since])].map((p) => <option key={p} value={p}>{periods.includes(p) ? counted(parseInt(p), 'day') : p}</option>)}</select></label>
          <label class="date">Metric <input type="search" value={search} spellcheck={false} autocapitalize="off" onInput={(e) => setSearch(e.currentTarget.value)} /></label>
          <button type="button" disabled={loading || old || !r?.policy} onClick={() => download('unread.yml', 'application/yaml', r!.policy!)}>Download policy</button>
        </div>
        <Problem error={error} />
        {r?.knownSeconds === 0 && <p>Reads are not known, so a metric that seems unread may have readers.</p>}
        {r && r.knownSeconds > 0 && <p><strong>{percentage(r.unreadBytes / Math.max(1, r.bytes))}</strong> of the bytes of {r.date} were not read in the last {lasting(Math.min(r.knownSeconds, (parseDuration(since) ?? 0) / 1000))}. Reads are known for {lasting(r.knownSeconds)}.</p>}
        {reasons.length > 0 && <div class="note">No policy is advised:<ul>{reasons.map((text) => <li key={text}>{visible(text)}</li>)}</ul></div>}
        {r?.broad?.map((b) => (
          <p key={b.selector} class="note">
            <code>{breakable(b.selector)}</code> makes {counted(b.metrics, 'metric')} count as read. <button type="button" onClick={() => setIgnore([...ignore, b.selector])}>Ignore</button>
          </p>
        ))}
        {ignore.length > 0 && <p class="note">You ignore {counted(ignore.length, 'selector')}. <button type="button" onClick={() => setIgnore([])}>Undo</button></p>}
        {r && rows.length > 0 && (
          <table class="bars ranking" aria-label="Last reads">
            <thead><tr><th>Name</th><th class="number">Bytes</th><th class="number samples">Series</th><th class="number">Last read</th></tr></thead>
            <tbody>
              {rows.map((m) => (
                <tr key={m.name}>
                  <td><div class="bar" style={{ width: `${(m.bytes / most) * 100}%` }} /><button type="button" class="link" onClick={() => onPick(m.name, r.date)}>{breakable(m.name)}</button></td>
                  <td class="number">{formatAmount(m.bytes, 'bytes')}</td>
                  <td class="number samples">{count(m.series)}</td>
                  <td class="number">{m.lastRead ?? 'never'}<small class="change">{[m.by && `by ${m.by}`, m.spared].filter(Boolean).join(', ')}</small></td>
                </tr>
              ))}
            </tbody>
          </table>
        )}
        {r && <p class="note">{count(rows.length)} of {counted(r.metricCount, 'metric')}. The list has only the metrics with samples on {r.date}. The policy keeps unread metrics for two days, and leaves out new and built-in metrics. Varve never applies it by itself.</p>}
      </Card>
    </section>
  )
}
