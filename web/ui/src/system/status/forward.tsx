// The part of the status page about the destinations of remote_write.

import { get } from '../../shared/api'
import { about, count, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import type { When } from '../../shared/time'

// Times are Unix milliseconds.
interface Failure { time: number; text: string }
export interface Destination {
  name: string; url?: string; protocol?: string; shard?: number; state: 'ok' | 'failing' | 'removed'
  delaySeconds: number; queuedBytes: number; queueBytesMax: number; sent: number; refused: number; dropped: number
  lastError?: Failure; lastRefusal?: Failure
  gaps: { from: number; to: number; cause: string }[] // the oldest first
  uncertain?: { inferred: number; undecided: number; unconfirmed: number } // samples that the receiver may or may not have
  skippedHistory?: { from: number; to: number } // imported from before the destination was configured
  problems: string[] // what needs attention
}

// events lists what went wrong with a destination. An event is current while one of the server's problems
// names its cause. The other problems keep the server's words.
export function events(d: Destination, when: When): { text: string; current: boolean }[] {
  const failure = (what: string, f?: Failure) => (f ? [{ head: `${what} at ${when(f.time)}`, cause: f.text, newest: true }] : [])
  const known = [
    ...failure('Last error', d.lastError), ...failure('Last refusal of samples', d.lastRefusal),
    ...[...d.gaps].reverse().map((g, i) => ({ head: `Gap from ${when(g.from)} to ${when(g.to)}`, cause: g.cause, newest: i === 0 })),
  ]
  return [
    ...d.problems.filter((p) => !known.some((k) => p.endsWith(k.cause))).map((text) => ({ text, current: true })),
    ...known.map((k) => ({ text: `${k.head}: ${k.cause}`, current: k.newest && d.problems.some((p) => p.endsWith(k.cause)) })),
  ]
}

// Forwarding reports a failed request only if the node is configured to forward, or was seen to.
export function Forwarding({ configured, when }: { configured: boolean; when: When }) {
  const { data, error } = useData('forward', (signal) => get<{ destinations: Destination[]; warnings: string[] }>('status/forward', {}, signal), 5000)
  if (!data?.destinations.length && !(configured && (error || data?.warnings.length))) return null
  return (
    <Card title="Forwarding" aside={<span class="note">The counts begin when the sending node starts.</span>}>
      <Problem error={error} />
      <Warnings all={data?.warnings} />
      {data?.destinations.map((d) => <Queue key={`${d.shard} ${d.name}`} d={d} when={when} />)}
    </Card>
  )
}

const badges = { ok: 'up', failing: 'failed', removed: 'unknown' }

function Queue({ d, when }: { d: Destination; when: When }) {
  const all = events(d, when)
  const queued = `${about(d.queuedBytes, 'bytes')} of ${about(d.queueBytesMax, 'bytes')}`
  const uncertain = Object.values(d.uncertain ?? {}).reduce((sum, n) => sum + n, 0)
  const figures = d.state === 'removed' ? { Queued: queued } : {
    Delay: about(d.delaySeconds, 'seconds'), Queued: queued, Sent: count(d.sent), Refused: count(d.refused), Dropped: count(d.dropped),
    ...(uncertain > 0 && { Uncertain: count(uncertain) }),
  }
  return (
    <div class="running destination">
      <div>
        <b>{visible(d.name)}</b>{d.shard && ` from shard ${d.shard}`} <em class={`state ${badges[d.state]}`}>{d.state}</em>
      </div>
      <span class="note">{d.state === 'removed' ? 'It has left the configuration, and keeps its queue for an hour.' : `${visible(d.url ?? '')}, remote write ${d.protocol}`}</span>
      <dl>{Object.entries(figures).map(([name, value]) => <div key={name}><dt>{name}</dt><dd>{value}</dd></div>)}</dl>
      {d.skippedHistory && <span class="note">Imported history from {when(d.skippedHistory.from)} to {when(d.skippedHistory.to)} is not sent.</span>}
      {all.length > 0 && <ul class="remarks">{all.map((e, i) => <li key={i} class={e.current ? 'bad' : 'over'}>{visible(e.text)}</li>)}</ul>}
    </div>
  )
}
