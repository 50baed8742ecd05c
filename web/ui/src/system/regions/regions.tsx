// The regions page: how this region stands with its peers, and what they have yet to exchange.

import { ofNode, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { about, count, percentage, visible } from '../../shared/format'
import { Listing, State } from '../../shared/listing'
import { list, type Verdict } from '../cluster/nodes'
import { useData } from '../../shared/load'
import { breakable, Card, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { toSecond, type When } from '../../shared/time'
import { versionsLink } from './versions'

interface Peer {
  name: string; state: 'up' | 'unreachable' | 'refused'; rttSeconds: number; clockOffsetSeconds: number
  sampleLagSeconds: number | null; keyLagSeconds: number | null; queuedBytes: number; lastError?: string; lastErrorTime?: string
  stuck?: boolean // lastError keeps samples in the queue
}
interface Keyspace { keyspace: string; rule: string; sites: string[] | null; home: string; unsent: number; conflicts: number; state: string; lastError?: string }
// A Copy fetches samples of a peer. It closes a gap, unless somebody has asked for history.
interface Copy {
  peer: string; tenant: string; history: boolean; cause: string; state: 'copying' | 'done' | 'cancelled'
  progress: number; samples: number; refused: number; began: string; notes?: string[]; lastError?: string
}
interface Refusals { from: string; to: string; samples: number; first: string; last: string; tenant: string; reason: string }
interface Conflict { time: string; keyspace: string; key: string }
export interface Regions {
  name: string; peers: Peer[]; keyspaces: Keyspace[]; warnings: string[]
  details: { copies?: Copy[]; deletions?: { region: string; tenant: string }[]; refusals?: Refusals[]; conflicts?: Conflict[] }
}

// The limits of the shipped alerts.
const [lagSecondsMax, offsetSecondsMax] = [60, 1]
const [conflictsMax, conflictKeyBytesMax] = [100, 256]

// useRegions asks only for somebody who sees the whole node.
export function useRegions(every = 0) {
  const access = useAccess()
  const { data, error } = useData(access.data?.wholeNode ? 'regions' : undefined, (signal) => get<Regions>('status/regions', {}, signal), every)
  return { access: access.data, data, error: error ?? access.error, used: !!data && (data.name !== '' || data.keyspaces.length > 0) }
}

// stuck says that a peer which is up takes no samples. Its other errors are past ones.
const stuck = (p: Peer) => p.stuck ?? false

const sound = (k: Keyspace) => k.state === 'ok' || k.state === 'not held here'

export function judgeRegions(r: Regions): Verdict {
  if (!r.name) return { state: 'warn', text: 'This node has no region.name, so its keyspaces with regions are read-only.', reasons: r.warnings }
  const up = r.peers.filter((p) => p.state === 'up')
  const fault = (names: string[], text: (names: string) => string) => (names.length > 0 ? [text(list([...new Set(names)]))] : [])
  const peers = (all: Peer[], test: (p: Peer) => boolean) => all.filter(test).map((p) => p.name)
  const faults = [
    ...fault(peers(r.peers, (p) => p.state !== 'up'), (names) => `Region ${r.name} has no link to ${names}.`),
    ...fault(peers(up, stuck), (names) => `Samples for ${names} stay queued.`),
    ...fault(peers(up, (p) => Math.max(p.sampleLagSeconds ?? 0, p.keyLagSeconds ?? 0) > lagSecondsMax), (names) => `Region ${r.name} is over a minute behind ${names}.`),
    ...fault(peers(up, (p) => Math.abs(p.clockOffsetSeconds) > offsetSecondsMax), (names) => `The clock differs by over a second from that of ${names}.`),
    ...fault(r.keyspaces.filter((k) => !sound(k)).map((k) => k.keyspace), (names) => `The keys of ${names} may differ between regions.`),
    ...(r.peers.length === 0 ? [`Region ${r.name} has no peers.`] : []),
  ]
  if (faults.length + r.warnings.length === 0) return { state: 'good', text: `All is well: region ${r.name} reaches all its peers.`, reasons: [] }
  return { state: 'warn', text: faults[0] ?? `Region ${r.name} reaches its peers, but has warnings.`, reasons: [...faults.slice(1), ...r.warnings] }
}

export function RegionsPage() {
  const { access, data, error, used } = useRegions(2000)
  const when = toSecond(useUTC()[0])
  const absent = (access && ofNode(access, 'The state of regions is')) || (data && !used && 'This node is in no region. Start it with --region.name and --region.peers.')
  if (absent) return <Card title="Regions"><p class="empty">{absent}</p></Card>
  if (!data) return <Problem error={error} />
  const { state, text, reasons } = error ? { state: 'bad', text: 'This node does not respond: this page shows its last response.', reasons: [error.message] } : judgeRegions(data)
  const { copies, deletions, refusals, conflicts = [] } = data.details
  return (
    <>
      <section class={`card verdict ${state}`} role="status">
        <h2>{visible(text)}</h2>
        {reasons.length > 0 && <ul>{reasons.map((r) => <li key={r}>{visible(r)}</li>)}</ul>}
      </section>
      {data.peers.length > 0 && <Peers all={data.peers} when={when} />}
      {data.keyspaces.length > 0 && <Keyspaces all={data.keyspaces} />}
      {copies && <Copies all={copies} when={when} />}
      {deletions && (
        <Card title="Pending deletions">
          <Listing label="Pending deletions" rows={deletions} columns={[['Tenant', (d) => d.tenant, 'lead'], ['Waits for', (d) => d.region]]} />
        </Card>
      )}
      {refusals && <Refused all={refusals} when={when} />}
      {data.keyspaces.length > 0 && <Conflicts all={conflicts} when={when} />}
    </>
  )
}

const seconds = (s: number | null) => (s === null ? '–' : about(s, 'seconds'))

function Peers({ all, when }: { all: Peer[]; when: When }) {
  return (
    <Card title="Peers" aside={<span class="note">A lag is how far this region is behind the peer. Queued samples wait here for the peer.</span>}>
      <Listing label="Peers" rows={all} columns={[
        ['Peer', (p) => p.name, 'lead'],
        ['State', (p) => <State text={p.state} tone={p.state === 'up' ? 'up' : 'failed'} />, 'lead'],
        ['Round trip', (p) => seconds(p.state === 'up' ? p.rttSeconds : null), 'number'],
        ['Sample lag', (p) => seconds(p.sampleLagSeconds), 'number'],
        ['Key lag', (p) => seconds(p.keyLagSeconds), 'number'],
        ['Queued', (p) => about(p.queuedBytes, 'bytes'), 'number'],
        ['Clock offset', (p) => seconds(p.state === 'up' ? p.clockOffsetSeconds : null), 'number'],
        ['Last error', (p) => p.lastError && <span class={p.state === 'up' && !stuck(p) ? 'note' : 'reason'}>{p.lastErrorTime && `${when(p.lastErrorTime)}: `}{visible(p.lastError)}</span>, 'line'],
      ]} />
    </Card>
  )
}

const Reason = ({ text }: { text?: string }) => (text ? <div class="reason">{visible(text)}</div> : null)

function Keyspaces({ all }: { all: Keyspace[] }) {
  const tone = (k: Keyspace) => (k.state === 'ok' ? 'up' : sound(k) ? '' : /^(filling|starting)/.test(k.state) ? 'suspect' : 'failed')
  const ruled = new Set(all.filter((k) => k.rule).map((k) => k.keyspace))
  return (
    <Card title="Keyspaces" aside={<span class="note">Conflicts are counted since the leader started.</span>}>
      <Listing label="Keyspaces" rows={all} columns={[
        ['Keyspace', (k) => <a href={versionsLink(k.keyspace)}>{visible(k.keyspace)}</a>, 'lead'],
        ['Rule', (k) => (k.rule ? <code class="label">{visible(k.rule)}</code> : ruled.has(k.keyspace) ? 'other keys' : 'all keys')],
        ['Regions', (k) => list(k.sites ?? [])],
        ['Home', (k) => k.home || 'none'],
        ['Unsent', (k) => count(k.unsent), 'number'],
        ['Conflicts', (k) => count(k.conflicts), 'number'],
        ['State', (k) => <><State text={k.state} tone={tone(k)} /><Reason text={k.lastError} /></>, 'line'],
      ]} />
    </Card>
  )
}

function Copies({ all, when }: { all: Copy[]; when: When }) {
  const state = (c: Copy) => (c.state === 'copying' ? <State text={`copying, ${percentage(c.progress)}`} tone="suspect" /> : <State text={c.state} tone={c.state === 'done' ? 'up' : ''} />)
  return (
    <Card title="Gaps and copy jobs">
      <Listing label="Gaps and copy jobs" rows={[...all].sort((a, b) => Number(b.state === 'copying') - Number(a.state === 'copying'))} columns={[
        ['Job', (c) => `${c.history ? 'history' : 'gap'} from ${c.peer}`, 'lead'],
        ['Tenant', (c) => c.tenant],
        ['Cause', (c) => c.cause],
        ['Began', (c) => when(c.began)],
        ['Samples', (c) => count(c.samples), 'number'],
        ['Refused', (c) => count(c.refused), 'number'],
        ['State', (c) => <>{state(c)}<Reason text={c.lastError} />{c.notes?.map((n) => <div key={n} class="note">{visible(n)}</div>)}</>, 'line'],
      ]} />
    </Card>
  )
}

function Refused({ all, when }: { all: Refusals[]; when: When }) {
  return (
    <Card title="Refused samples" aside={<span class="note">They are not sent again.</span>}>
      <Listing label="Refused samples" rows={all} columns={[
        ['Direction', (r) => `${r.from} to ${r.to}`, 'lead'],
        ['Samples', (r) => count(r.samples), 'number'],
        ['First', (r) => when(r.first)],
        ['Last', (r) => when(r.last)],
        ['Last reason', (r) => `tenant ${r.tenant}: ${r.reason}`, 'line'],
      ]} />
    </Card>
  )
}

// exact says that the status has neither shortened a key nor replaced bytes of it.
export const exact = (key: string) => !key.includes('\ufffd') && new TextEncoder().encode(key).length < conflictKeyBytesMax

function Conflicts({ all, when }: { all: Conflict[]; when: When }) {
  // Each shard sends its own list.
  const recent = [...all].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, conflictsMax)
  return (
    <Card title="Recent conflicts" aside={<span class="note">The last {conflictsMax} that this region merged. A key leads to its concurrent values.</span>}>
      {recent.length === 0 ? <p class="empty">This region has merged none since the leader started. A peer may have.</p> : (
        <Listing label="Recent conflicts" rows={recent} columns={[
          ['When', (c) => when(c.time), 'lead'],
          ['Keyspace', (c) => c.keyspace, 'lead'],
          ['Key', (c) => (exact(c.key) ? <a href={versionsLink(c.keyspace, c.key)}>{breakable(c.key)}</a> : <>{breakable(c.key)} <span class="note">shortened, or not UTF-8</span></>), 'line'],
        ]} />
      )}
    </Card>
  )
}
