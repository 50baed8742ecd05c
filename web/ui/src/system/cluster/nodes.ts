// What the state of a cluster means to those who look after it, in plain words.

import type { ClusterNode, ClusterStatus, Copies, Placed, Shard } from '../../shared/api'
import { count, formatNumber, visible } from '../../shared/format'
import { shellWord } from '../../shared/shell'
import type { Remark } from '../storage/health'

// Trail is how far the logs were at which time, the oldest first. It tells entries as time.
export type Trail = { at: number; committed: Record<string, number> }[]

const trailMax = 300

export const follow = (trail: Trail, c: ClusterStatus, at: number): Trail =>
  [...trail, { at, committed: Object.fromEntries((c.groups ?? []).map((g) => [g.name, g.committed])) }].slice(-trailMax)

// Lag is how far a node is behind in a log. Seconds are missing where the trail is too short.
export interface Lag { group: string; entries: number; seconds?: number }

// Nodes report how far they are once a second, so a few entries are always on their way.
const [usualSeconds, usualEntries] = [5, 256]

// lags are the logs in which a node is further behind than usual, or was when it went down.
export function lags(n: ClusterNode, trail: Trail): Lag[] {
  return Object.entries(n.lag).map(([group, entries]): Lag => {
    const then = trail.findLast((t) => t.committed[group] <= (n.applied[group] ?? 0))
    return { group, entries, seconds: then && (trail.at(-1)!.at - then.at) / 1000 }
  }).filter((l) => l.entries > 0 && (n.state === 'down' || (l.seconds === undefined ? l.entries > usualEntries : l.seconds > usualSeconds)))
}

// lagText says what a node lacks.
export const lagText = (all: Lag[]) => all.map(({ group, entries, seconds }) => {
  const counted = `${count(entries)} ${entries === 1 ? 'entry' : 'entries'}`
  return seconds === undefined ? `${counted} of ${visible(group)}` : `the last ${formatNumber(seconds, 'seconds', 2)} of ${visible(group)} (${counted})`
}).join(', ')

const sentence = (parts: string[]) => [parts.slice(0, -1).join(', '), ...parts.slice(-1)].filter(Boolean).join(' and ')

// list writes names as in a sentence.
export const list = (names: string[]) => sentence(names.map(visible))

// Trouble is what is wrong with a node, the worst first.
export const troubles = ['down', 'silent', 'unreachable', 'outrun', 'copying', 'late', ''] as const
export type Trouble = (typeof troubles)[number]

export function trouble(n: ClusterNode, trail: Trail): Trouble {
  if (n.copying) return 'copying'
  if (n.state === 'down') return 'down'
  if (n.behind) return 'outrun'
  if (n.state !== 'up') return 'silent'
  if (n.unreachable) return 'unreachable'
  return lags(n, trail).length > 0 ? 'late' : ''
}

export const connected = (n: ClusterNode) => n.state === 'up' && !n.unreachable

// condition is a node's state, unless the node is up and takes no writes.
export function condition(n: ClusterNode, c: ClusterStatus): string {
  if (n.state !== 'up') return n.state
  if (n.unreachable) return 'unreachable'
  return c.problems?.some((p) => p.node === n.name && p.kind === 'unready') ? 'unready' : 'up'
}

// brief says it after the name of one node, and after those of several.
const brief: Record<Trouble, [string, string]> = {
  down: ['is down', 'are down'], silent: ['is silent', 'are silent'], outrun: ['needs a new copy', 'need a new copy'],
  unreachable: ['is unreachable', 'are unreachable'],
  copying: ['copies the data', 'copy the data'], late: ['is behind', 'are behind'], '': ['', ''],
}

// full says more of one node.
function full(n: ClusterNode, wrong: Trouble, when: (time: string) => string): string {
  const name = visible(n.name)
  switch (wrong) {
    case 'down':
    case 'silent':
      return n.heard ? `${name} was last seen ${when(n.heard)}.` : `${name} has been unreachable since this node started.`
    case 'unreachable':
      return `${name} runs, but has no connection with a leader.`
    case 'outrun':
      return `${name} was unreachable for too long to catch up from the log: it copies all data again.`
    case 'copying':
      return `${name} rejoins once it has copied all data.`
    default:
      return `${name} lags behind the leader.`
  }
}

// Verdict is one sentence on the cluster, and what is behind it. It changes only when the
// state does, as it is read out.
export interface Verdict { state: Remark['state']; text: string; reasons: string[] }

// shardsOf returns the shards that have not ended. It returns none for a cluster of one shard.
export function shardsOf(c: ClusterStatus): Shard[] {
  const shards = c.sharding?.shards.filter((s) => s.state !== 'ended') ?? []
  return shards.length > 1 ? shards : []
}

// outage says which requests fail because of a shard. It is empty if none do.
function outage(s: Shard, placed: Placed[]): string {
  if (s.state === 'forming') return ''
  const writes = s.slots > 0 ? ['writes of its series'] : []
  if (s.majority) return s.full && s.slots > 0 ? `Shard ${s.number} has full disks: writes of its series are refused.` : ''
  const hasKeys = s.number === 1 || placed.some((p) => p.parts.some((part) => part.shard === s.number))
  const keys = hasKeys ? [`requests for ${placed.length > 0 ? 'its ' : ''}keys and documents`] : []
  return `Shard ${s.number} has no majority: ${sentence([...writes, ...keys, 'queries that need its samples'])} fail.`
}

// shardFaults says what is wrong with the shards. It leaves out the nodes of this node's shard, which have more to tell.
function shardFaults(c: ClusterStatus, when: (time: string) => string): { faults: string[]; reasons: string[] } {
  const shards = shardsOf(c)
  const away = shards.filter((s) => s.number !== c.sharding?.shard).flatMap((s) => s.nodes.filter((n) => !n.up).map((n) => n.name))
  const faults = away.length > 0 ? [`${list(away)} ${away.length > 1 ? 'do' : 'does'} not respond`] : []
  const reasons: string[] = []
  for (const { number, detour } of shards) {
    if (!detour) continue
    faults.push(`shard ${number} is on a detour`)
    reasons.push(`The other shards have received the new samples of shard ${number} since ${when(detour.since)}.`)
  }
  if (c.sharding?.replacements.some((r) => r.state === 'blocked')) faults.push('the replacement of a node is blocked')
  if (c.transactions) faults.push('transactions over shards wait')
  const warnings = c.sharding?.warnings ?? []
  if (warnings.length > 0) faults.push(warnings.length > 1 ? 'there are warnings' : 'there is a warning')
  return { faults, reasons: [...reasons, ...warnings.map(visible)] }
}

// quorums returns the N, W and R that apply. A keyspace may have fewer nodes than its policy asks for.
export const quorums = ({ nodes: { length: n }, w, r }: Copies) => ({ n, w: Math.min(w, n), r: Math.min(r, n) })

// needs says how many of its nodes a keyspace needs.
function needs(k: Copies): string {
  const { n, w, r } = quorums(k)
  const lies = `The keyspace ${visible(k.keyspace)} lies ${n === 1 ? 'only ' : ''}on ${list(k.nodes.map((one) => one.node))}`
  return n === 1 ? `${lies}.` : `${lies}: a write needs ${w} of them, and a read ${r}.`
}

// tolerated is how many of its nodes may fail before a request does.
const tolerated = (k: Copies) => Math.max(k.nodes.length - Math.max(k.w, k.r), 0)

// judgeCopies tells of the keyspaces that are lost or have no policy, if there are any.
export function judgeCopies(all: Copies[] = [], when: (time: string) => string): Verdict | undefined {
  const [lost, unnamed] = ['lost', 'no policy'].map((state) => all.filter((k) => k.state === state))
  const names = (some: Copies[]) => list([...new Set(some.map((k) => k.keyspace))])
  const reasons = [
    ...lost.map((k) => `${visible(k.keyspace)} has lost copies, and may lack writes from before ${when(k.nodes.find((n) => n.lost)!.lost!)}. `
      + `Import its keys, and run varve cluster accept-loss ${shellWord(`keyspace/${k.keyspace}`)}.`),
    ...unnamed.map((k) => `Requests do not see the keys of ${visible(k.keyspace)} on ${list(k.nodes.map((n) => n.node))}. `
      + `Declare it again, or drop them with DELETE /kv/repair/${visible(k.keyspace)}.`),
  ]
  if (lost.length > 0) return { state: 'bad', text: `The keys of ${names(lost)} are lost.`, reasons }
  if (unnamed.length > 0) return { state: 'warn', text: `The copies of ${names(unnamed)} have no policy.`, reasons }
}

// withCopies adds the verdict of judgeCopies to that of judge, and puts the worse one first.
export function withCopies(nodes: Verdict, copies?: Verdict): Verdict {
  if (!copies) return nodes
  if (nodes.state === 'good') return copies
  const [first, second] = copies.state === 'bad' && nodes.state !== 'bad' ? [copies, nodes] : [nodes, copies]
  return { ...first, reasons: [...first.reasons, second.text, ...second.reasons] }
}

// judge says how the cluster is. when writes a time.
export function judge(c: ClusterStatus, trail: Trail, when: (time: string) => string): Verdict {
  const [groups, nodes] = [c.groups ?? [], present(c.nodes ?? [], trail)]
  const voters = (c.nodes ?? []).filter((n) => n.role === 'voter')
  const up = voters.filter(connected).length
  const needed = Math.floor(voters.length / 2) + 1
  const wrong = troubles.filter((t) => t !== '').map((t) => ({ t, of: nodes.filter((n) => trouble(n, trail) === t) })).filter(({ of }) => of.length > 0)
  const faults = wrong.map(({ t, of }) => `${list(of.map((n) => n.name))} ${brief[t][of.length > 1 ? 1 : 0]}`)
  const reasons = wrong.flatMap(({ t, of }) => of.map((n) => full(n, t, when)))
  const problems = c.problems ?? []
  const troubled = [...new Set(problems.map((p) => p.node))]
  if (troubled.length > 0) faults.push(`${list(troubled)} ${troubled.length > 1 ? 'have problems' : 'has a problem'}`)
  const published = problems.map((p) => `${visible(p.node)}${p.kind === 'unready' ? ' is not ready' : ''}: ${visible(p.text)}`)
  const shards = shardsOf(c)
  const beyond = shardFaults(c, when)
  const verdict = (state: Verdict['state'], text: string): Verdict => ({ state, text, reasons: [...reasons, ...published, ...beyond.reasons] })

  if (c.copy) return verdict('warn', `This node copies the data of ${visible(c.copy.from)}, and serves once the copy is complete.`)
  if (c.waiting) {
    reasons.splice(0, reasons.length, `It waits for this: ${visible(c.waiting)}.`)
    return verdict('warn', c.spare ? 'This node is a spare: it serves no client until it is part of a shard.' : 'This node does not serve yet.')
  }
  const ended = groups.filter((g) => g.error)
  if (ended.length > 0) {
    reasons.unshift(...ended.map((g) => `It accepts no more ${visible(g.name)}: ${visible(g.error)}`))
    return verdict('bad', 'This node no longer follows the others: look at its log, and start it again.')
  }
  // Who is heard is one matter, whether there is a majority another: the leaders tell.
  const leaderless = groups.filter((g) => !g.leader).map((g) => g.name)
  const copies = (c.copies ?? []).filter((k) => k.state !== 'no policy')
  const working = copies.filter((k) => !k.fails).map((k) => k.keyspace)
  if (leaderless.length > 0 && working.length > 0) reasons.push(`The keys of ${list(working)} need no leader, and can be read and written.`)
  if (leaderless.length > 0 && up < needed) return verdict('bad', `Writes and queries are refused: ${up} of ${voters.length} voting nodes are reachable, and ${needed} are needed.`)
  if (leaderless.length > 0) return verdict('warn', `Requests wait until the nodes have elected a leader of the ${list(leaderless)}.`)
  if (c.complete === false) return verdict('warn', 'The cluster is new: it accepts writes once all of its nodes have joined.')

  if (c.notReady) return verdict('bad', 'Requests do not work on this node.')
  const [worst, ...outages] = shards.map((s) => outage(s, c.sharding?.keys ?? [])).filter(Boolean)
  if (worst) {
    reasons.unshift(...outages)
    return verdict('bad', worst)
  }

  const versions = [...new Set(nodes.map((n) => n.version).filter(Boolean))]
  if (versions.length > 1) {
    faults.push('the upgrade is not finished')
    reasons.push(`The nodes run different versions: ${list(versions)}.`)
  }
  const degraded = copies.filter((k) => k.state === 'degraded' && !k.fails).map((k) => k.keyspace)
  if (degraded.length > 0) faults.push(`the copies of ${list(degraded)} are degraded`)
  if (up <= needed && voters.length > 1) reasons.push(`No other voting node ${shards.length > 0 ? 'of this shard ' : ''}may fail now.`)
  if (voters.length === 1 && faults.length === 0) {
    faults.push(`nothing can be written without ${visible(voters[0].name)}`)
    reasons.push('Of three nodes, any one may fail.')
  }
  faults.push(...beyond.faults)
  const failing = copies.filter((k) => k.fails)
  if (failing.length > 0) {
    reasons.unshift(...failing.map(needs), `Other writes and queries work${faults.length > 0 ? `, but ${sentence(faults)}` : ''}.`)
    return verdict('bad', `Too few copies are up and complete: ${failing.map((k) => `${k.fails} of ${visible(k.keyspace)} fail`).join('; ')}.`)
  }
  if (faults.length > 0) return verdict('warn', `Writes and queries work, but ${sentence(faults)}.`)
  const fragile = copies.filter((k) => tolerated(k) < up - needed)
  reasons.push(...fragile.map(needs))
  if (shards.length > 0) return verdict('good', `All is well: ${shards.flatMap((s) => s.nodes).length} nodes are up, in ${shards.length} shards.`)
  if (fragile.length > 0) {
    const failure = up - needed === 1 ? 'a node fails' : `${up - needed} nodes fail`
    return verdict('good', `All is well: ${nodes.length} nodes are up. If ${failure}, requests for ${list(fragile.map((k) => k.keyspace))} may fail.`)
  }
  return verdict('good', `All is well: ${nodes.length} nodes are up and have the same data, and any ${up - needed === 1 ? 'one' : up - needed} of them may fail.`)
}

// present are the nodes without former lives of them, those in trouble first.
export function present(all: ClusterNode[], trail: Trail): ClusterNode[] {
  const place = (n: ClusterNode) => troubles.indexOf(trouble(n, trail))
  return all
    .filter((n) => n.state === 'up' || !all.some((other) => other !== n && other.name === n.name && (other.state === 'up' || other.copying)))
    .sort((a, b) => place(a) - place(b) || a.name.localeCompare(b.name))
}

// secondsLeft tells how long a copy takes from now, by its pace since it was first seen.
export function secondsLeft(first: { at: number; done: number }, now: { at: number; done: number; total: number }): number | undefined {
  return now.done > first.done ? ((now.at - first.at) / 1000) * ((now.total - now.done) / (now.done - first.done)) : undefined
}
