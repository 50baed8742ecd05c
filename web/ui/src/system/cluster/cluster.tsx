// The cluster page: whether all is well, and which node needs what.

import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import { ofNode, useAccess } from '../../shared/access'
import { get, type ClusterNode, type ClusterStatus } from '../../shared/api'
import { CopiesCard } from './copies'
import { lasting } from '../../shared/duration'
import { formatNumber, visible } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import {
  condition, connected, follow, judge, judgeCopies, lags, lagText, list, present, secondsLeft, shardsOf, trouble, withCopies,
  type Trail, type Trouble, type Verdict,
} from './nodes'
import { useData } from '../../shared/load'
import { Card, Facts, Problem } from '../../shared/parts'
import { Placements, Transactions } from './placed'
import { LayoutsCard, Planner } from './plans'
import { Moves, Replacements, Shards, Spares } from './shards'
import { useUTC } from '../../shared/store'
import { toSecond } from '../../shared/time'
import { shellWord } from '../../shared/shell'

export function ClusterPage() {
  const { data: access, error: refused } = useAccess()
  const trail = useRef<Trail>([])
  // A node on its way into the cluster answers this, and not yet who asks.
  const key = access?.wholeNode || (!access && refused) ? 'cluster' : undefined
  const { data, error } = useData(key, async (signal) => {
    const reply = await get<ClusterStatus>('status/cluster', {}, signal)
    trail.current = follow(trail.current, reply.data, Date.now())
    return reply
  }, 2000)
  if (access && !access.wholeNode) return <Card title="Nodes"><p class="empty">{ofNode(access, 'The state of the cluster is')}</p></Card>
  if (!data) return <Problem error={error} />
  if (data.alone) return <><Problem error={error} /><CopiesAlone c={data} /><Alone /></>
  return <Together c={data} trail={trail.current} error={error} />
}

function Judged({ state, text, reasons }: Verdict) {
  return (
    <section class={`card verdict ${state}`} role="status">
      <h2>{text}</h2>
      {reasons.length > 0 && <ul>{reasons.map((r) => <li key={r}>{r}</li>)}</ul>}
    </section>
  )
}

function CopiesAlone({ c }: { c: ClusterStatus }) {
  const [utc] = useUTC()
  const verdict = judgeCopies(c.copies, toSecond(utc))
  return verdict ? <Judged {...verdict} /> : null
}

function Together({ c, trail, error }: { c: ClusterStatus; trail: Trail; error?: Error }) {
  const [utc] = useUTC()
  const when = toSecond(utc)
  const nodes = c.groups?.length ? present(c.nodes ?? [], trail) : []
  const others = list(nodes.filter((n) => !n.self).map((n) => n.http))
  const verdict: Verdict = error ? {
    state: 'bad', text: `This node has not responded since ${when(trail.at(-1)!.at)}: this page shows the state at that time.`,
    reasons: [`${visible(error.message)}.`, ...(others ? [`Other nodes may respond: ${others}.`] : [])],
  } : judge(c, trail, when)
  const now = nodes.find((n) => n.self)?.heard ?? ''
  const shards = shardsOf(c)
  // Another shard's failure is no reason to reset this one.
  const refused = verdict.state === 'bad' && !shards.some((s) => s.number === c.sharding?.shard && s.majority)
  return (
    <>
      <Judged {...withCopies(verdict, judgeCopies(c.copies, when))} />
      {c.copy && <Copy from={c.copy.from} done={c.copy.done} total={c.copy.total} />}
      {c.sharding && <>
        {shards.length > 0 && <Shards shards={shards} />}
        {c.sharding.replacements.length > 0 && <Replacements all={c.sharding.replacements} when={when} />}
        {c.transactions && <Transactions all={c.transactions} />}
        {c.sharding.moves.length > 0 && <Moves moves={c.sharding.moves} paused={c.sharding.paused} />}
        {c.sharding.keys && shards.length > 0 && <Placements all={c.sharding.keys} />}
        {c.sharding.spares.length > 0 && <Spares spares={c.sharding.spares} />}
        {(shards.length > 0 || c.sharding.layouts) && <LayoutsCard layouts={c.sharding.layouts} />}
        {shards.length > 0 && <Planner sharding={c.sharding} />}
        {shards.length > 0 && <h2 class="section">Shard {c.sharding.shard}, which this node is part of</h2>}
      </>}
      {nodes.length > 0 && <Facts rows={[
        ['Nodes up', `${nodes.filter(connected).length} of ${nodes.length}`],
        ...(c.groups ?? []).map((g): [string, string] => [`Leader of ${visible(g.name)}`, visible(g.leader) || 'none']),
        ['This node', visible(c.node ?? '')],
      ]} />}
      <div class="columns even">
        {nodes.map((n) => <Member key={n.raftId} n={n} state={condition(n, c)} trail={trail} now={now} when={when} refused={refused} />)}
      </div>
      {c.copies?.map((k) => <CopiesCard key={`${k.keyspace}/${k.id}`} k={k} when={when} />)}
    </>
  )
}

function Copy({ from, done, total }: { from: string; done: number; total: number }) {
  const first = useRef({ at: Date.now(), done })
  if (done < first.current.done) first.current = { at: Date.now(), done }
  const left = secondsLeft(first.current, { at: Date.now(), done, total })
  return (
    <Card title="Copying">
      <div class="running">
        <b>Data of {visible(from)}</b>
        <span class="cost">{formatNumber(done, 'bytes')} of {formatNumber(total, 'bytes')}{left !== undefined && `, about ${lasting(left)} left`}</span>
        <progress max={total} value={done} aria-label="Copied" />
      </div>
    </Card>
  )
}

interface MemberProps { n: ClusterNode; state: string; trail: Trail; now: string; when(time: string): string; refused: boolean }

// Member is a node, with what to do about it. now is the time by the clock that heard it.
function Member({ n, state, trail, now, when, refused }: MemberProps) {
  const wrong = trouble(n, trail)
  const behind = lags(n, trail)
  const ago = now && n.heard ? (Date.parse(now) - Date.parse(n.heard)) / 1000 : 0
  const rows: [string, ComponentChildren][] = [
    ...(n.state === 'up' ? [] : [['Last seen', n.heard ? `${when(n.heard)}, ${lasting(ago)} ago` : 'not yet'] as [string, string]]),
    ['Role', (n.role === 'voter' ? 'votes' : 'keeps a copy, has no vote') + (n.leads.length ? `, leader of ${list(n.leads)}` : '')],
    ['Lag', behind.length > 0 ? lagText(behind) : lacks[wrong] ?? 'none'],
    // A node tells its version and its HTTP address itself, so those of a stopped one may be unknown.
    ['Version', visible(n.version) || 'unknown until it responds'],
    ['Address', n.http ? <code>{visible(n.http)}</code> : <>unknown until it responds; its cluster port is <code>{visible(n.address)}</code></>],
  ]
  return (
    <Card title={n.name} class={wrong === 'down' ? 'alarm' : ''} aside={<span>{n.self && <em class="state">this node</em>}<em class={'state ' + (state === n.state ? state : 'suspect')}>{n.copying ? 'copying' : states[state] ?? state}</em></span>}>
      <dl class="pairs">{rows.map(([name, value]) => <div key={name}><dt>{name}</dt><dd>{value}</dd></div>)}</dl>
      {wrong !== '' && <ToDo wrong={wrong} name={n.name} refused={refused} />}
    </Card>
  )
}

const lacks: Partial<Record<Trouble, string>> = { copying: 'until the copy ends', outrun: 'more than the log has', down: 'unknown', silent: 'unknown' }
const states: Record<string, string> = { suspect: 'silent', unknown: 'not seen' }

function ToDo({ wrong, name, refused }: { wrong: Trouble; name: string; refused: boolean }) {
  const node = visible(name)
  const steps: ComponentChildren[] = {
    down: refused ? [
      <>Start it again, or another one that is down. Requests are served as soon as enough nodes vote.</>,
      <>If most nodes are lost permanently, <code>varve cluster reset</code> goes on with the data of one that is left. Read <Manual to="docs/operating/CLUSTER-FAILURES.md#most-nodes-are-lost" /> first.</>,
    ] : [
      <>Start it again. It catches up by itself, however long it was down.</>,
      <>If its disk or machine is lost, start a new node with the same settings, the name {node} and an empty data directory. It copies the data and replaces the old node.</>,
      <>If it will not come back, remove it from the cluster: <code>varve cluster remove {shellWord(name)}</code>. <Manual to="docs/operating/CLUSTER-FAILURES.md#a-node-is-down" /> has more.</>,
    ],
    silent: [<>Wait for half a minute: then it is back, or down.</>],
    unreachable: [<>Check TCP port 7481 and the MTU between the nodes, and stop no other node. <Manual to="docs/operating/CLUSTER-FAILURES.md#a-node-does-not-serve" /> has more.</>],
    outrun: [<>Nothing. If it takes long, its log says why.</>],
    copying: [<>Nothing: it rejoins once it has copied all data.</>],
    late: [<>Wait. If its lag keeps growing, its disk, CPU or network is too slow: watch it with <code>varve cluster status</code>. <Manual to="docs/operating/CLUSTER-FAILURES.md#a-node-is-behind" /> has more.</>],
    '': [],
  }[wrong]
  return <><h3>What to do</h3><ol class="steps">{steps.map((step, i) => <li key={i}>{step}</li>)}</ol></>
}

// Alone tells how a node gets company.
function Alone() {
  return (
    <Card title="This is a single node">
      <p>If it fails, nothing can be read or written until it is back. In a cluster of three nodes, each has all data and any one may fail. To make this node the first of three:</p>
      <ol class="steps">
        <li>Make a secret, and copy the file to all three machines: <code>openssl rand -hex 32 &gt; cluster.secret</code></li>
        <li>Let the machines reach each other at port 7481, TCP and UDP.</li>
        <li>Start Varve on the two new ones with an empty data directory, where a is this machine, and b and c are the new ones: <code>varve serve --cluster.join=a,b,c --cluster.secret-file=cluster.secret</code></li>
        <li>Start this node again with the same two settings added to its own. It keeps its data and goes on serving, while the others copy it.</li>
      </ol>
      <p class="note">Then this page shows their progress. <Manual to="docs/operating/CLUSTER-CHANGES.md#from-one-node-to-three" /> has more.</p>
    </Card>
  )
}
