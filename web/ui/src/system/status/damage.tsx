// What of the stored data cannot be read, and what to do then.

import { get, metrics, type Damage, type DamagedPart } from '../../shared/api'
import { count, counted, formatNumber, percentage } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import { useData, useLookup } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { formatTime } from '../../shared/time'

type Metrics = Map<string, number>

// damaged are the sentences about damage that the node has met; none if there is none.
export function damaged(m: Metrics): string[] {
  const v = (name: string) => m.get('varve_' + name) ?? 0
  const all: string[] = []
  // The counters also count what a repair has taken away since.
  if (v('mend_repairs_total') > 0 && v('mend_pending') === 0 && v('kv_set_aside_bytes') === 0) return all
  const say = (n: number, noun: string, rest: string) => { if (n > 0) all.push(`${counted(n, noun)} ${rest}`) }
  say(v('mend_pending'), 'damaged place', 'not repaired.')
  say(v('tsdb_damaged_rows_total'), 'damaged row', 'left out of query results.')
  say(v('kv_corrupt_tables_total'), 'damaged file', 'in the store.')
  say(v('kv_corrupt_blocks_total'), 'damaged block', 'in files of the store.')
  say(v('tsdb_damaged_log_places_total'), 'place', 'of the log left out at the start: what was written last may be missing.')
  if (v('kv_set_aside_bytes') > 0) all.push(`${formatNumber(v('kv_set_aside_bytes'), 'bytes')} of damaged files set aside in the directory store/damaged.`)
  return all
}

// missing says what answers lack of a partition.
export function missing(part: DamagedPart['part']): string {
  const words: Record<string, string> = { samples: 'some samples', index: 'series that cannot be found', all: 'everything', 'set aside': 'samples that were set aside' }
  return words[part] ?? part
}

const partsShown = 100

// Damaged shows nothing when there is nothing.
export function Damaged({ since, utc }: { since: string; utc: boolean }) {
  const own = useData('metrics', metrics, 10000)
  const found = own.data ? damaged(own.data) : []
  const more = useLookup(found.length > 0 ? 'damage ' + found.join() : undefined, (signal) => get<{ damage?: Damage }>('status/tsdb/blocks', {}, signal))
  const parts = more.data?.damage?.parts ?? []
  if (found.length === 0) return <Problem error={own.error} />
  return (
    <Card title="Damaged data" class="alarm">
      <ul class="remarks">{found.map((text) => <li key={text} class="bad">{text}</li>)}</ul>
      <p class="note">Counted since the node started, {since}. Damaged data is never part of a result. Queries warn when some of it is missing.</p>
      <Problem error={more.error} />
      {parts.length > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Damaged partitions">
          <table class="result">
            <thead><tr><th>Partition start</th><th>Resolution</th><th>Missing from results</th></tr></thead>
            <tbody>
              {parts.slice(0, partsShown).map((p) => (
                <tr key={`${p.tenant} ${p.generation} ${p.resolution} ${p.start} ${p.part}`}><td class="when">{formatTime(p.start, utc)}</td><td>{p.resolution}</td><td>{missing(p.part)}</td></tr>
              ))}
            </tbody>
          </table>
          {parts.length > partsShown && <p class="note">The first {partsShown} of {count(parts.length)}.</p>}
        </div>
      )}
      <h3>What to do</h3>
      <ol class="steps">
        <li>Check the disk, which may be failing. With the node stopped, <code>varve check</code> lists what is damaged, and changes nothing.</li>
        <li>With the node stopped, <code>varve check --repair</code> makes the data directory usable, and keeps the damaged one beside it. If acknowledged data is lost, it lists the loss and changes nothing without <code>--accept-loss</code>.</li>
        <li>Senders that still hold their samples fill the gap when they send them again.</li>
      </ol>
      <p class="note">A member of a cluster needs none of this: it repairs itself. <Manual to="docs/operating/DAMAGE.md#on-a-single-node" /> has more.</p>
    </Card>
  )
}

interface Found { kind: string; cause: string; what: string; found: string }
interface Mending {
  pending: (Found & { error?: string })[]
  repairs: (Found & { repaired: string; source?: string })[]
  scrub: { running: boolean; finished?: string; bytes: number; totalBytes: number; error?: string }
}

// Repairs shows the scrubber, the damage that awaits repair, and past repairs.
export function Repairs({ utc }: { utc: boolean }) {
  const status = useData('repairs', (signal) => get<Mending>('status/damage', {}, signal), 10000)
  if (!status.data) return <Problem error={status.error} />
  const { pending, repairs, scrub } = status.data
  const when = (time: string) => formatTime(Date.parse(time), utc)
  const rows = [
    ...pending.slice(0, partsShown).map((p) => ({ ...p, state: p.error ? `not repaired yet: ${p.error}` : 'not repaired' })),
    ...[...repairs].reverse().map((r) => ({ ...r, state: `repaired ${when(r.repaired)}${r.source ? ` from ${r.source}` : ''}` })),
  ]
  return (
    <Card title="Checks and repairs">
      <p class="note">
        {scrub.running && `The scrubber is checking all data: ${percentage(Math.min(0.99, scrub.bytes / Math.max(scrub.totalBytes, 1)))} done. `}
        {scrub.error && `It is held up: ${scrub.error}. `}
        {scrub.finished ? `The last check ended ${when(scrub.finished)}.` : 'No check has ended yet.'} <code>varve scrub</code> starts one.
      </p>
      {rows.length > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Damage and repairs">
          <table class="result">
            <thead><tr><th>Found</th><th>Data</th><th>Cause</th><th>State</th></tr></thead>
            <tbody>
              {rows.map((r, i) => <tr key={i}><td class="when">{when(r.found)}</td><td>{r.what}</td><td>{r.cause}</td><td>{r.state}</td></tr>)}
            </tbody>
          </table>
        </div>
      )}
    </Card>
  )
}
