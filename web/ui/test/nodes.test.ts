import { describe, expect, it } from 'vitest'
import type { ClusterNode, ClusterStatus, Copies, Placed, Shard, Sharding } from '../src/shared/api'
import { condition, follow, judge, judgeCopies, lags, lagText, present, quorums, secondsLeft, trouble, withCopies } from '../src/system/cluster/nodes'
import { partsText } from '../src/system/cluster/placed'
import { moveText } from '../src/system/cluster/shards'

const node = (name: string, more: Partial<ClusterNode> = {}): ClusterNode => ({
  name, raftId: name, address: `${name}:7481`, http: `${name}:7480`, version: '1.0', self: name === 'a', state: 'up', heard: '12:00', role: 'voter',
  leads: [], applied: { samples: 900 }, lag: { samples: 0 }, behind: false, copying: false, ...more,
})
const group = { name: 'samples', leader: 'a', term: 1, applied: 900, committed: 900, error: '' }
const cluster = (nodes: ClusterNode[], more: Partial<ClusterStatus> = {}): ClusterStatus => ({ alone: false, cluster: 'x', node: 'a', complete: true, waiting: '', groups: [group], nodes, ...more })
const said = (c: ClusterStatus) => judge(c, [], String)
const [a, b, c] = ['a', 'b', 'c'].map((name) => node(name))
const down = { state: 'down', heard: '11:00' }

describe('a cluster', () => {
  it('is well', () => {
    expect(said(cluster([a, b, c]))).toEqual({ state: 'good', text: 'All is well: 3 nodes are up and have the same data, and any one of them may fail.', reasons: [] })
    expect(said(cluster(['a', 'b', 'c', 'd', 'e'].map((name) => node(name)))).text).toContain('any 2 of them')
  })
  it('does not show a node that takes no writes as up', () => {
    const status = cluster([a, b, node('c', { unreachable: true })])
    expect(said(status).text).toBe('Writes and queries work, but c is unreachable.')
    expect(said(status).reasons).toContain('No other voting node may fail now.')
    status.problems = [{ node: 'b', kind: 'unready', text: 'it is behind' }]
    expect(status.nodes!.map((n) => condition(n, status))).toEqual(['up', 'unready', 'unreachable'])
  })
  it('shows the problems that nodes publish', () => {
    const problems = [{ node: 'b', kind: 'damage', text: 'a table is damaged' }]
    expect(said(cluster([a, b, c], { problems }))).toEqual({ state: 'warn', text: 'Writes and queries work, but b has a problem.', reasons: ['b: a table is damaged'] })
    expect(said(cluster([a, b, c], { notReady: 'it is behind' })).state).toBe('bad')
  })
  it('tells of copies that are lost or have no policy', () => {
    const copies = (state: Copies['state']): Copies[] => [{
      keyspace: 'k', copies: 1, w: 1, r: 1, state, repairing: false,
      nodes: [{ node: 'b', state: 'ok', keys: 0, repairs: 0, peers: [], lost: '10:00' }],
    }]
    const told = (state: Copies['state'], third = c) =>
      withCopies(said(cluster([a, b, third], { copies: copies(state) })), judgeCopies(copies(state), String))
    expect(told('ok').state).toBe('good')
    expect(told('degraded').text).toContain('the copies of k are degraded')
    expect(told('no policy')).toMatchObject({ state: 'warn', text: 'The copies of k have no policy.' })
    expect(told('lost').reasons).toEqual([expect.stringContaining('may lack writes from before 10:00')])
    const both = told('lost', node('c', down))
    expect(both).toMatchObject({ state: 'bad', text: 'The keys of k are lost.' })
    expect(both.reasons).toContain('Writes and queries work, but c is down.')
  })
  it('tells which keyspaces need more nodes than a majority', () => {
    const keyspace = (name: string, on: string, copies: number, w: number, r: number): Copies => ({
      keyspace: name, copies, w, r, state: 'ok', repairing: false, nodes: [...on].map((node) => ({ node, state: 'ok', keys: 0, repairs: 0, peers: [] })),
    })
    const [one, five, loose] = [keyspace('one', 'c', 1, 1, 1), keyspace('five', 'abc', 5, 4, 2), keyspace('loose', 'abc', 3, 1, 1)]
    expect(quorums(five)).toEqual({ n: 3, w: 3, r: 2 })
    expect(said(cluster([a, b, c], { copies: [loose] })).text).toContain('any one of them may fail')
    expect(said(cluster([a, b, c], { copies: [one, five, loose] }))).toEqual({
      state: 'good', text: 'All is well: 3 nodes are up. If a node fails, requests for one and five may fail.',
      reasons: ['The keyspace one lies only on c.', 'The keyspace five lies on a, b and c: a write needs 3 of them, and a read 2.'],
    })
    const copies: Copies[] = [{ ...one, fails: 'reads and writes' }, { ...five, fails: 'writes' }, loose]
    expect(said(cluster([a, b, node('c', down)], { copies })))
      .toMatchObject({ state: 'bad', text: 'Too few copies are up and complete: reads and writes of one fail; writes of five fail.' })
    expect(said(cluster([a, node('b', down), node('c', down)], { copies, groups: [{ ...group, leader: '' }] })).reasons)
      .toContain('The keys of loose need no leader, and can be read and written.')
  })
  it('goes on without one node', () => {
    const v = said(cluster([a, b, node('c', down)]))
    expect([v.state, v.text]).toEqual(['warn', 'Writes and queries work, but c is down.'])
    expect(v.reasons).toEqual(['c was last seen 11:00.', 'No other voting node may fail now.'])
  })
  it('refuses requests without a majority', () => {
    const rest = [a, node('b', down), node('c', down)]
    expect(said(cluster(rest, { groups: [{ ...group, leader: '' }] }))).toMatchObject({ state: 'bad', text: expect.stringContaining('refused: 1 of 3 voting nodes') })
    expect(said(cluster(rest)).state).toBe('warn') // somebody leads: only the heartbeats are missing
    expect(said(cluster([a, b, c], { groups: [{ ...group, leader: '' }] })).text).toContain('have elected a leader of the samples')
  })
  it('says what a node on its way waits for', () => {
    expect(said(cluster([], { groups: [], waiting: 'responses from b' }))).toMatchObject({ state: 'warn', reasons: ['It waits for this: responses from b.'] })
    expect(said(cluster([], { groups: [], copy: { from: 'b:7481', done: 1, total: 2 } })).text).toContain('copies the data of b:7481')
    expect(said(cluster([a, b], { complete: false })).text).toContain('accepts writes once all')
  })
  it('says when a node has stopped to follow', () => {
    expect(said(cluster([a, b, c], { groups: [{ ...group, error: 'disk is gone' }] }))).toMatchObject({ state: 'bad', reasons: ['It accepts no more samples: disk is gone'] })
  })
  it('warns of what is half done', () => {
    const copying = { role: 'learner', copying: true, state: 'unknown', heard: null }
    expect(said(cluster([a, node('b', copying), node('c', copying)])).text).toBe('Writes and queries work, but b and c copy the data.')
    expect(said(cluster([a, b, node('c', { version: '1.1' })])).text).toBe('Writes and queries work, but the upgrade is not finished.')
    expect(said(cluster([a, node('b', { role: 'learner' })])).text).toBe('Writes and queries work, but nothing can be written without a.')
  })
  it('lists a node once that comes back with another store', () => {
    const again = [a, b, node('c', { raftId: 'old', state: 'unknown', heard: null }), node('c', { raftId: 'new', role: 'learner', copying: true, state: 'unknown', heard: null })]
    expect(present(again, []).map((n) => n.raftId)).toEqual(['new', 'a', 'b'])
    expect(said(cluster(again)).text).toBe('Writes and queries work, but c copies the data.')
  })
})

describe('how far a node is behind', () => {
  const at = (committed: number) => cluster([], { groups: [{ ...group, committed }] })
  const trail = [100, 200, 1000].reduce((t, committed, i) => follow(t, at(committed), i * 10_000), [] as ReturnType<typeof follow>)
  it('is told as time where the page has seen it', () => {
    const late = node('b', { applied: { samples: 250 }, lag: { samples: 750 } })
    expect(lagText(lags(late, trail))).toBe('the last 10 s of samples (750 entries)')
    expect(trouble(late, trail)).toBe('late')
    expect(lagText(lags(node('b', { applied: { samples: 1 }, lag: { samples: 1999 } }), trail))).toBe('1,999 entries of samples')
  })
  it('leaves out what is on its way', () => {
    expect(lags(node('b', { applied: { samples: 1000 }, lag: { samples: 3 } }), trail)).toEqual([])
    expect(lags(node('b', { applied: { samples: 1 }, lag: { samples: 99 } }), [])).toEqual([])
    expect(lagText(lags(node('b', { ...down, applied: { samples: 1 }, lag: { samples: 1 } }), []))).toBe('1 entry of samples')
  })
  it('is bounded in what it remembers', () => {
    expect(Array.from({ length: 400 }).reduce<ReturnType<typeof follow>>((t, _, i) => follow(t, at(i), i), [])).toHaveLength(300)
  })
})

it('says how long a copy takes', () => {
  expect(secondsLeft({ at: 0, done: 100 }, { at: 10_000, done: 200, total: 500 })).toBe(30)
  expect(secondsLeft({ at: 0, done: 100 }, { at: 10_000, done: 100, total: 500 })).toBeUndefined()
})

describe('a cluster of shards', () => {
  const nodes = (names: string, away = '') => [...names].map((name) => ({ name, up: !away.includes(name), leads: false }))
  const shard = (number: number, more: Partial<Shard> = {}): Shard => ({
    number, state: 'active', summary: 'ok', nodes: nodes(number === 1 ? 'abc' : 'def'), majority: true, full: false, slots: 8192, series: 0, bytes: 0, ...more,
  })
  const beside = (second: Partial<Shard>, more: Partial<Sharding> = {}) =>
    said(cluster([a, b, c], { sharding: { shard: 1, paused: false, shards: [shard(1), shard(2, second)], spares: [], moves: [], warnings: [], replacements: [], ...more } }))
  const detour = { since: '11:00', slots: 8192 }

  it('is well', () => {
    expect(beside({})).toEqual({ state: 'good', text: 'All is well: 6 nodes are up, in 2 shards.', reasons: [] })
    expect(beside({ state: 'forming', majority: false, slots: 0 }).state).toBe('good')
  })
  it('is a plain cluster once the other shards have ended', () => {
    expect(beside({ state: 'ended', majority: false, nodes: [] })).toEqual(said(cluster([a, b, c])))
  })
  it('names what is wrong in other shards', () => {
    expect(beside({ nodes: nodes('def', 'e') }).text).toBe('Writes and queries work, but e does not respond.')
    expect(beside({ slots: 0, detour }).text).toBe('Writes and queries work, but shard 2 is on a detour.')
    expect(beside({}, { warnings: ['one zone'] })).toEqual({ state: 'warn', text: 'Writes and queries work, but there is a warning.', reasons: ['one zone'] })
  })
  it('says which requests fail', () => {
    expect(beside({ majority: false }).text).toBe('Shard 2 has no majority: writes of its series and queries that need its samples fail.')
    expect(beside({ majority: false, slots: 0, detour })).toEqual({
      state: 'bad', text: 'Shard 2 has no majority: queries that need its samples fail.',
      reasons: ['The other shards have received the new samples of shard 2 since 11:00.'],
    })
    expect(beside({ full: true }).text).toContain('full disks')
    expect(beside({}, { shard: 2, shards: [shard(1, { majority: false }), shard(2)] }).text).toContain('keys and documents')
  })
  it('knows which shards have keys', () => {
    const on = (shard: number): Placed[] => [{ kind: 'keyspace', name: 'k', wanted: shard, parts: [{ shard, slots: 16384 }], slotsLeft: 0, summary: 'ok' }]
    expect(beside({ majority: false }, { keys: on(2) }).text).toContain('requests for its keys and documents')
    expect(beside({ majority: false }, { keys: on(3) }).text).not.toContain('keys')
    expect(partsText(on(2)[0].parts)).toBe('shard 2')
    expect(partsText([{ shard: 1, slots: 4096 }, { shard: 3, slots: 12288 }])).toBe('shards 1 (25 %) and 3 (75 %)')
  })
  it('is not well while a replacement is blocked or a transaction waits', () => {
    const drain = { shard: 2, node: 'd', drain: true, since: '', bytes: 0, bytesDone: 0, summary: '' }
    expect(beside({}, { replacements: [{ ...drain, state: 'running' }] }).state).toBe('good')
    expect(beside({}, { replacements: [{ ...drain, state: 'blocked' }] }).text).toContain('the replacement of a node is blocked')
    const transactions = [{ id: '1', shard: 1, anchor: 2, seconds: 3, keys: 1, keyspaces: null }]
    expect(said(cluster([a, b, c], { transactions })).text).toBe('Writes and queries work, but transactions over shards wait.')
  })
  it('tells a spare from a node that waits', () => {
    expect(said(cluster([], { spare: true, waiting: 'grow' })).text).toContain('is a spare')
  })
  it('says how far a move is', () => {
    const move = { from: 1, to: [2], days: 4, daysDone: 1, bytes: 4096, bytesDone: 1024, secondsLeft: 30 }
    expect(moveText(move, false)).toBe('1 of 4 days, 1 KiB of about 4 KiB, about 30 s left')
    expect(moveText({ ...move, waiting: 'e is down' }, false)).toMatch(/KiB, waits: e is down$/)
    expect(moveText({ ...move, waiting: 'e is down' }, true)).toMatch(/KiB, paused/)
  })
})
