import { describe, expect, it } from 'vitest'
import type { Group } from '../src/alerting/model'
import type { Target } from '../src/api'
import {
  alertsFinding, diskFinding, doubted, finding, refusedFinding, targetsFinding, unknown, writesFinding, type Overview,
} from '../src/home/findings'
import { summary } from '../src/home/home'
import { reason } from '../src/memory'
import { parseRoute } from '../src/pages'
import { decodeQuery, encodeQuery, newPanel } from '../src/route'
import { findSettings } from '../src/settings'
import { toContent, toState } from '../src/views/saved'

const overview = (disk: Partial<Overview['disk']>, writes: Partial<Overview['writes']> = {}): Overview => ({
  disk: { usedBytes: 1, freeBytes: 1000, reserveBytes: 10, outlook: 'lasts', text: '', ...disk },
  writes: { samplesPerSecond: 5, ownPerSecond: 1, refusedSamples: 0, failedRequests: 0, ...writes },
})

describe('the front page', () => {
  const good = finding('good', 'fine', 'All is well.')
  it('is the page of an empty address, but not of a link with an expression', () => {
    expect(['', '#/', '#/?e0=up', '#?e0=up', '#/query'].map((hash) => parseRoute(hash).page)).toEqual(['home', 'home', 'query', 'query', 'query'])
  })
  it('never calls fine what it does not know', () => {
    expect(summary([{ title: 'A', found: good }]).state).toBe('good')
    expect(summary([{ title: 'A', found: good }, { title: 'B' }]).state).toBe('unknown')
    expect(summary([{ title: 'A', found: good }, { title: 'B', found: unknown('') }])).toEqual({ state: 'unknown', text: 'Not known: B.' })
    expect(doubted(good, ['shard 2 is away'])).toEqual({ state: 'unknown', figure: 'Not known', lines: [{ text: 'shard 2 is away' }] })
    expect(doubted(finding('bad', '1 down'), ['shard 2 is away']).state).toBe('bad')
    expect(targetsFinding([{ health: 'unknown' } as Target], 0).state).toBe('unknown')
    expect(targetsFinding([{ health: 'up' } as Target], 1).state).toBe('warn')
    expect(writesFinding(overview({}, { unknown: 'why' })).state).toBe('unknown')
    expect(writesFinding(overview({}, { failedRequests: 1 })).state).toBe('warn')
  })
  it('tells of what no alert reports', () => {
    const failing = [{ rules: [{ type: 'recording', health: 'err' }] }] as Group[]
    expect(alertsFinding([], 0, failing)).toMatchObject({ state: 'warn', lines: [{ link: '#/rules?state=failing' }] })
    expect(targetsFinding([{ health: 'up', scrapePool: 'a' } as Target], 0, ['a', 'b']).lines[0].text).toBe('1 job without targets: b')
    expect(targetsFinding([], 0, ['b']).state).toBe('warn')
  })
  it('speaks to a tenant of its own rules, targets and refusals', () => {
    expect(alertsFinding([], 0, [], 'team').lines).toEqual([{ text: 'The tenant team has no alerting rules.' }])
    expect(targetsFinding([], 0, [], 'team').lines).toEqual([{ text: 'This server scrapes nothing for the tenant team.' }])
    const senders = [{ reason: 'too_old', last: '1970-01-01T00:00:00Z' }]
    expect(refusedFinding(senders, 299e3)).toMatchObject({ state: 'warn', lines: [{ text: 'too old' }] })
    expect(refusedFinding(senders, 301e3)).toBeNull()
  })
  it('grades the disk', () => {
    const disks: Partial<Overview['disk']>[] = [
      {}, { outlook: 'unknown' }, { outlook: 'unknown', freeBytes: 15 }, { outlook: 'fills', days: 200 }, { outlook: 'fills', days: 20 },
      { outlook: 'fills', days: 2 }, { outlook: 'full' },
    ]
    expect(disks.map((d) => diskFinding(overview(d)).state)).toEqual(['good', 'unknown', 'warn', 'good', 'warn', 'bad', 'bad'])
  })
})

describe('a view', () => {
  const panel = { ...newPanel('a'), title: 'A & B', more: ['b'], drawing: 'stacked' as const, unit: 'bytes', week: true }
  const state = { panels: [panel], from: 'now-6h', to: 'now', step: '1m', refresh: '30s' }
  it('keeps all that the Query page has, but empty panels', () => {
    expect(toState(toContent({ ...state, panels: [panel, newPanel(' ')] }))).toEqual(state)
  })
  it('keeps in the address the version that is edited', () => {
    const edited = { ...state, saved: { name: 'x y', version: 1893585600001 } }
    expect(decodeQuery(encodeQuery(edited))).toEqual(edited)
  })
})

describe('the status page', () => {
  it('lists changed settings first, and finds one by its meaning', () => {
    const all = [['a', '1', 'disk'], ['b', '2', 'disk'], ['c', '2', 'port']].map(([name, value, help]) => ({ name, value, help, default: '1', live: false }))
    expect(findSettings(all, 'disk').map((s) => s.name)).toEqual(['b', 'a'])
  })
  it('explains the memory limit', () => {
    const basis = { bytes: 2 ** 30, source: 'storage.memory', keyBytes: 0, gomemlimit: false }
    expect(reason(basis, 0.85 * 2 ** 30)).toBe('The memory limit of Go is 85 % of the 1 GiB that storage.memory allows.')
    expect(reason(basis, 0.85 * 0.75 * 2 ** 30)).toMatch(/256 MiB are for keys.* 85 % of the rest/)
  })
})
