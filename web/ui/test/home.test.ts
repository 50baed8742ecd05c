import { describe, expect, it } from 'vitest'
import { summary, type Severity } from '../src/shared/report'
import { headlined } from '../src/overview/home/headline'
import { goLimit, reason } from '../src/system/status/memory'
import { parseRoute } from '../src/frame/pages'
import { decodeQuery, encodeQuery, newPanel } from '../src/shared/route'
import { findSettings } from '../src/system/status/settings'
import { toContent, toState } from '../src/graph/saved'

describe('the front page', () => {
  it('is the page of an empty address, but not of a link with an expression', () => {
    expect(['', '#/', '#/?e0=up', '#?e0=up', '#/query'].map((hash) => parseRoute(hash).page)).toEqual(['home', 'home', 'query', 'query', 'query'])
  })
  it.each([
    ['Up for 5 s', 'Varve 1.2.3 at a:1, up for 5 s.', 'Up for 5 s', 'Varve 1.2.3 at a:1.'],
    ['5.9 GiB free', '8.1 MiB used, 5.9 GiB free. It lasts.', '5.9 GiB free', '8.1 MiB used. It lasts.'],
    ['1 of 2 down', '1 of 2 targets down.', '1 of 2 targets down', ''],
    ['1,235 samples/s', '1,235 samples per second, of which 5 are its own.', '1,235 samples per second', 'of which 5 are its own.'],
    ['3 of 3 up', '3 nodes, and n3 leads.', '3 of 3 up', '3 nodes, and n3 leads.'],
    ['2 h ago', 'The backup is good.', '2 h ago', 'The backup is good.'],
    ['Not serving', 'n1, n2 and n3.example do not serve any client.', 'Not serving', 'n1, n2 and n3.example do not serve any client.'],
  ])('says %j once, and no data format', (figure, text, ...want) => {
    const findings = [{ figure, text }, { text: 'Its directory has data format 1.' }].map((f) => ({ ...f, severity: 'ok' as const }))
    const tile = headlined({ name: 'server', state: 'ok', figure, findings })
    expect([tile.figure, ...tile.findings.map((f) => f.text)]).toEqual(want)
  })
  it('names the parts that are not in order', () => {
    const say = (states: Record<string, Severity>) =>
      summary({ state: 'ok', parts: Object.entries(states).map(([name, state]) => ({ name, state, findings: [] })) })
    expect(say({ alerts: 'ok', backup: 'off' })).toBe('Nothing needs attention.')
    expect(say({ alerts: 'ok', disk: 'unknown' })).toBe('Not known: Disk.')
    expect(say({ ha: 'warning', disk: 'unknown', novel: 'problem' })).toBe('Needs attention: Novel and HA pairs. Not known: Disk.')
  })
})

describe('a view', () => {
  const panel = { ...newPanel('a'), title: 'A & B', more: ['b'], drawing: 'stacked' as const, unit: 'bytes', week: true }
  const state = { panels: [panel], from: 'now-6h', to: 'now', step: '1m', refresh: '30s' }
  it('keeps all that the Query page has, but empty panels', () => {
    expect(toState(toContent({ ...state, panels: [panel, newPanel(' ')] }))).toEqual(state)
  })
  it('is not edited by an address of the Query page that names it', () => {
    expect(encodeQuery(decodeQuery(new URLSearchParams('e0=up&view=Shop&version=7'))).toString()).toBe('e0=up')
  })
})

describe('the status page', () => {
  it('lists changed settings first, and finds one by its meaning', () => {
    const all = [['a', '1', 'disk'], ['b', '2', 'disk'], ['c', '2', 'port']].map(([name, value, help]) => ({ name, value, help, default: '1', live: false }))
    expect(findSettings(all, 'disk').map((s) => s.name)).toEqual(['b', 'a'])
  })
  it('explains the memory limit', () => {
    const basis = { bytes: 2 ** 30, source: 'storage.memory', keyBytes: 0, gomemlimit: false }
    const node = { limitBytes: 2 ** 31, source: 'control group' }
    expect(reason(basis, node)).toMatch(/2 GiB of what the container allows\. Varve adjusts/)
    expect(reason({ ...basis, keyBytes: 2 ** 28, gomemlimit: true }, node)).toMatch(/256 MiB for keys.* GOMEMLIMIT/)
    expect(reason({ ...basis, gomemlimit: true }, node, 2 ** 63)).toMatch(/allows\.$/)
    expect([2 ** 30, Number('9223372036854775807')].map(goLimit)).toEqual(['1 GiB', 'none'])
  })
})
