// The card of the storage page that lists the days in the bucket, as varve archive list does.

import { get } from '../../shared/api'
import { count, formatNumber } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { formatTime } from '../../shared/time'

// Days is neighbouring days of a tenant in one state. Its end is exclusive.
interface Days { state: string; tenant: string; start: number; end: number; days: number; bytes: number; store?: string; host?: string; reason?: string }
interface ArchiveStatus { to: string; after?: string; days: number; bytes: number; audited?: string; error?: string; ranges: Days[]; expiring?: string[] }

// The states that need the operator come first, each with the class of its badge.
const badges: Record<string, string> = { lost: 'failed', unlisted: 'suspect', replaced: 'suspect', waiting: 'running', incomplete: '', unfinished: '', archived: 'done' }
const rank = (d: Days) => (Object.keys(badges).indexOf(d.state) + 1) || Infinity
const rowsMax = 100

export function Archive({ utc }: { utc: boolean }) {
  const { data, error } = useData('archive', (signal) => get<ArchiveStatus>('status/archive', {}, signal), 10000)
  if (data ? data.to === '' && data.ranges.length === 0 : !error) return null
  const rows = [...(data?.ranges ?? [])].sort((a, b) => rank(a) - rank(b))
  return (
    <Card title="Archive" aside={data?.audited && <span class="note">audited {formatTime(Math.floor(Date.parse(data.audited) / 1000) * 1000, utc)}</span>}>
      <Problem error={error} />
      {data?.to && <p class="note">
        {data.to} holds {formatNumber(data.bytes, 'bytes')}. {data.after === 'never' ? 'This server only reads it.' : `A day is archived after ${data.after}.`}
      </p>}
      {(data?.error || data?.expiring) && <ul class="remarks">
        {data.error && <li class="warn">The list may be out of date: {data.error}</li>}
        {data.expiring?.map((text) => <li key={text} class="bad">A lifecycle rule is too short for {text}</li>)}
      </ul>}
      {rows.length > 0 && <div class="scroll" tabIndex={0} role="region" aria-label="Archived days">
        <table class="result stacked-rows">
          <thead><tr><th>Begins</th><th>Ends</th><th>State</th><th>Tenant</th><th class="number">Days</th><th class="number">Bytes</th><th>Note</th></tr></thead>
          <tbody>{rows.slice(0, rowsMax).map((d, i) => (
            <tr key={i}>
              <td class="when lead">{formatTime(d.start, utc)}</td>
              <td class="when" data-label="Ends">{formatTime(d.end, utc)}</td>
              <td><em class={'state ' + (badges[d.state] ?? '')}>{d.state}</em></td>
              <td data-label="Tenant">{d.tenant}</td>
              <td class="number" data-label="Days">{count(d.days)}</td>
              <td class="number lead">{formatNumber(d.bytes, 'bytes')}</td>
              <td>{[d.store && `store ${d.store} on ${d.host}`, d.reason].filter(Boolean).join(': ')}</td>
            </tr>
          ))}</tbody>
        </table>
      </div>}
      {rows.length > rowsMax && <p class="note"><code>varve archive list</code> shows all {count(rows.length)} rows.</p>}
    </Card>
  )
}
