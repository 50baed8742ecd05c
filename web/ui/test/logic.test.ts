import { describe, expect, it } from 'vitest'
import { against, ofNode } from '../src/shared/access'
import { sums, type Access, type Block, type Series, type Target } from '../src/shared/api'
import { bytesByMetric, selectors } from '../src/metrics/cardinality/cardinality'
import { errorAt } from '../src/metrics/query/codemirror'
import { colour } from '../src/graph/colours'
import { damaged, missing } from '../src/system/status/damage'
import { classicHeatmap, grid, lines, matches, nativeHeatmap, shared, stack, telling } from '../src/shared/data'
import { beginning, cell, csv, formatNumber, placesFor, seriesName, unitNames, visible, type Unit } from '../src/shared/format'
import { jobs, remarks } from '../src/system/storage/health'
import { summary } from '../src/system/status/memory'
import { resolve } from '../src/metrics/query/query'
import { subject, total } from '../src/system/storage/retention'
import { parseRoute } from '../src/frame/pages'
import { decodeQuery, encodeQuery, formatRoute, newPanel } from '../src/shared/route'
import { lanes, partitions } from '../src/system/storage/storage'
import { chosen } from '../src/metrics/targets/targets'
import { autoStep, fixedTime, formatDuration, formatTime, parseDuration, parseTime, shownTime } from '../src/shared/time'

const now = Date.UTC(2026, 2, 1, 12, 0, 0)

describe('time', () => {
  it('reads durations', () => {
    expect(parseDuration('1h30m')).toBe(5400e3)
    expect(parseDuration('250ms')).toBe(250)
    expect(parseDuration('')).toBeNull()
    expect(parseDuration('5 apples')).toBeNull()
    expect(formatDuration(5400e3)).toBe('1h30m')
    expect(formatDuration(0)).toBe('0s')
  })
  it('reads times', () => {
    expect(parseTime('now', now, true)).toBe(now)
    expect(parseTime('now-1h', now, true)).toBe(now - 3600e3)
    expect(parseTime('-1d', now, true)).toBe(now - 86400e3)
    expect(parseTime('2026-03-01 11:30', now, true)).toBe(now - 1800e3)
    expect(parseTime('2026-03-01T11:30:15.5Z', now, false)).toBe(now - 1784.5e3)
    expect(parseTime('1772366400', now, true)).toBe(now)
    expect(parseTime('noon', now, true)).toBeNull()
  })
  it('writes what it reads', () => {
    for (const t of [now, now + 1, now - 86400e3 * 400]) expect(parseTime(formatTime(t, true), 0, true)).toBe(t)
    for (const t of [now, now + 1]) expect(parseTime(formatTime(t, false), 0, false)).toBe(t)
  })
  it('names moments alike for everybody', () => {
    expect(fixedTime('2026-03-01 12:00', true)).toBe('2026-03-01 12:00:00Z')
    expect(fixedTime(formatTime(now, false), false)).toBe('2026-03-01 12:00:00Z')
    expect(fixedTime(String(now / 1000), false)).toBe('2026-03-01 12:00:00Z')
    expect(shownTime('2026-03-01 12:00:00Z', true)).toBe('2026-03-01 12:00:00')
    expect(shownTime('2026-03-01 12:00:00Z', false)).toBe(formatTime(now, false))
    for (const text of ['now', 'now-1h', '-5m', 'nonsense', '']) expect(shownTime(fixedTime(text, true), true)).toBe(text)
  })
  it('chooses steps', () => {
    expect(autoStep(3600e3, 500)).toBe(10)
    expect(autoStep(60e3, 500)).toBe(1)
    expect(autoStep(365 * 86400e3 * 10, 100)).toBe(37 * 86400)
  })
})

describe('numbers', () => {
  it('have units', () => {
    expect(formatNumber(1536, 'bytes')).toBe('1.5 KiB')
    expect(formatNumber(0.00042, 'seconds')).toBe('420 µs')
    expect(formatNumber(-1234567, 'short')).toBe('-1.235 M')
    expect(formatNumber(0.25, 'ratio')).toBe('25 %')
    expect(formatNumber(NaN, 'short')).toBe('NaN')
    expect(formatNumber(-Infinity, 'bytes')).toBe('-Inf')
    expect(formatNumber(0.1 + 0.2, 'none')).toBe('0.30000000000000004')
  })
  it('tell close values apart', () => {
    const [low, high] = [1e9 + 20, 1e9 + 40]
    expect(formatNumber(low + 1, 'short')).toBe('1 G')
    expect(formatNumber(low + 1, 'short', placesFor(low, high))).toBe('1.000000021 G')
    expect([placesFor(0, 5), placesFor(3, 3), placesFor(Infinity, -Infinity)]).toEqual([4, 4, 4])
    expect(cell(14660123, 'short')).toBe('14,660,123')
    expect(cell(0.12345678, 'short')).toBe('0.1235')
  })
  it('are written in every unit', () => {
    expect(Object.keys(unitNames).map((u) => formatNumber(5400, u as Unit))).toEqual(['5.4 k', '5400', '5.273 KiB', '90 min', '5400 %', '540000 %', '5.4 k/s', '5.273 KiB/s', '5.4 s'])
  })
  it('write series and tables', () => {
    expect(seriesName({ __name__: 'up', job: 'a"b' })).toBe('up{job="a\\"b"}')
    expect(seriesName({ __name__: 'a.b', 'x-y': '1' })).toBe('{"a.b", "x-y"="1"}')
    expect(seriesName({})).toBe('{}')
    expect(csv([['a,b', 'c"d'], ['1', '2']])).toBe('"a,b","c""d"\n1,2\n')
  })
})

describe('texts of others', () => {
  it('do not turn what follows', () => {
    const turned = '\u202ezzz\u2066\u200f\u061c'
    expect(seriesName({ a: turned, b: 'zzz123' })).toBe('{a="\\u202ezzz\\u2066\\u200f\\u061c", b="zzz123"}')
    expect(lines([{ metric: { a: turned } }, { metric: { a: '1' } }], [0], 1)[0].brief).toBe('a="\\u202ezzz\\u2066\\u200f\\u061c"')
    expect(seriesName({ __name__: 'a\u202e', 'b\u202e': '1' })).toBe('{"a\\u202e", "b\\u202e"="1"}')
    expect(seriesName({ __name__: 'a', b: '\x9b\x7f' })).toBe('a{b="\\u009b\\u007f"}')
  })
  it('stay as they are otherwise', () => {
    for (const text of ['שלום 123', 'سلام', '👩‍🚀', 'a\\u202e', 'sum(a)\n\t+ 1']) expect(visible(text)).toBe(text)
    expect(visible('\x1b[2K\u2028\r')).toBe('\\u001b[2K\\u2028\\u000d')
  })
  it('are cut between characters', () => {
    expect([beginning('abc', 3), beginning('abcd', 3), beginning('ab😀d', 3)]).toEqual(['abc', 'abc…', 'ab…'])
  })
  it('are found by their pair', () => {
    expect(selectors('a=1', [])).toEqual(['{"a"="1"}'])
    expect(selectors('x=y=1=2', ['a', 'x=y'])).toEqual(['{"x=y"="1=2"}'])
    expect(selectors('path=/?a=b', ['pat', 'path'])).toEqual(['{"path"="/?a=b"}'])
    expect(selectors('x=y=1', ['x', 'x=y'])).toEqual(['{"x"="y=1"}', '{"x=y"="1"}'])
    expect(selectors('x=y=1', [])).toEqual(['{"x"="y=1"}'])
  })
})

describe('addresses', () => {
  it('carry the state of the query page', () => {
    const state = {
      panels: [{ ...newPanel('rate(a{b="#?&"}[5m])'), drawing: 'stacked' as const, exemplars: true }, { ...newPanel('up'), view: 'table' as const, unit: 'bytes' }],
      from: '2026-01-01 00:00:00', to: 'now', step: '1m', refresh: '10s',
    }
    const route = parseRoute(formatRoute('query', encodeQuery(state)))
    expect(route.page).toBe('query')
    expect(decodeQuery(route.parameters)).toEqual(state)
  })
  it('may be written by hand', () => {
    expect(parseRoute('#/query?e0=up{job=~"a?b?"}&from=now-1d').parameters.get('from')).toBe('now-1d')
  })
  it('fall back on what there is', () => {
    expect(parseRoute('#/nonsense?x=1').page).toBe('home')
    expect(decodeQuery(new URLSearchParams('e0=a&v0=nonsense')).panels[0].view).toBe('graph')
    expect(decodeQuery(new URLSearchParams()).panels).toHaveLength(1)
  })
})

describe('charts', () => {
  const times = grid(0, 30e3, 10)
  const series: Series[] = [
    { metric: { a: '1' }, values: [[0, '1'], [10, 'NaN'], [30, '4']] },
    { metric: { a: '2' }, values: [[0, '2'], [30, '+Inf']] },
  ]
  it('place points on the grid', () => {
    expect(times).toEqual([0, 10, 20, 30])
    expect(lines(series, times, 10).map((l) => l.values)).toEqual([[1, null, null, 4], [2, null, null, null]])
    expect(stack(lines(series, times, 10))[1].values).toEqual([3, null, null, 4])
  })
  it('name series by what tells them apart', () => {
    const all = [{ __name__: 'a', job: 'x', i: '1', p: '1' }, { __name__: 'a', job: 'x', i: '2', p: '1' }, { __name__: 'a', job: 'x', i: '2' }]
    expect(shared(all as Series['metric'][])).toEqual({ __name__: 'a', job: 'x' })
    const named = lines(all.map((metric) => ({ metric: metric as Series['metric'] })), times, 10)
    expect(named.map((l) => l.brief)).toEqual(['i="1", p="1"', 'i="2", p="1"', 'i="2"'])
    expect(named[0].name).toBe('a{job="x", i="1", p="1"}')
    const containers = ['a', 'b'].map((pod) => ({ __name__: 'm', id: pod.repeat(41), pod, uid: pod }))
    expect(telling(containers)).toEqual(['pod', 'uid', 'id'])
    expect(lines([{ metric: { a: '1' } }], times, 10)[0].brief).toBe('{a="1"}')
    expect(lines([{ metric: {} }], times, 10, 'sum(a)')[0].brief).toBe('sum(a)')
  })
  it('give sixty series colours of their own', () => {
    for (const dark of [true, false]) {
      const all = Array.from({ length: 60 }, (_, i) => colour(i, dark))
      expect(new Set(all).size).toBe(60)
      expect(all.every((c) => /^#[0-9a-f]{6}$/.test(c))).toBe(true)
    }
  })
  it('draw classic histograms', () => {
    const h = classicHeatmap([
      { metric: { le: '+Inf' }, values: [[0, '10']] }, { metric: { le: '1' }, values: [[0, '4']] }, { metric: { le: '2', i: 'x' }, values: [[0, '5']] },
      { metric: { le: '2', i: 'y' }, values: [[0, '1']] },
    ], times, 10)!
    expect(h.bounds).toEqual([0, 1, 2, Infinity])
    expect(h.counts.map((c) => c[0])).toEqual([4, 2, 4])
    expect(h.top).toBe(4)
    expect(classicHeatmap(series, times, 10)).toBeNull()
  })
  it('keep the colours of a heatmap from one extreme cell', () => {
    const many = Array.from({ length: 200 }, (_, i) => i * 10)
    const values = many.map((t): [number, string] => [t, t === 50 ? '1e9' : '3'])
    expect(classicHeatmap([{ metric: { le: '1' }, values }, { metric: { le: '2' }, values }], many, 10)!.top).toBe(3)
  })
  it('draw native histograms', () => {
    const h = nativeHeatmap([{ metric: {}, histograms: [
      [0, { count: '3', sum: '1', buckets: [[0, '0', '2', '2'], [0, '2', '4', '1']] }],
      [10, { count: '1', sum: '1', buckets: [[0, '1', '2', '1']] }],
    ] }], times, 10)!
    expect(h.bounds).toEqual([0, 1, 2, 4])
    expect(h.counts.map((c) => [c[0], c[1]])).toEqual([[1, 0], [1, 1], [1, 0]])
  })
})

describe('ranges', () => {
  it('stand on multiples of the step', () => {
    const r = resolve({ panels: [], from: 'now-1h', to: 'now', step: '7s', refresh: '' }, now, true, 300)
    if (typeof r === 'string') throw new Error(r)
    expect(r.from % 7000).toBe(0)
    expect((r.to - r.from) % 7000).toBe(0)
    expect(r.to).toBeLessThanOrEqual(now)
  })
  it('say what is wrong', () => {
    const long = resolve({ panels: [], from: 'now-1m', to: 'now', step: '5m', refresh: '' }, now + 100e3, true, 300)
    expect(long).toEqual({ from: now, to: now, step: 300 }) // one step, which begins before the range
    expect(resolve({ panels: [], from: 'x', to: 'now', step: '', refresh: '' }, now, true, 300)).toContain('“x” is not a time')
    expect(resolve({ panels: [], from: 'now', to: 'now-1h', step: '', refresh: '' }, now, true, 300)).toContain('ends before')
    expect(resolve({ panels: [], from: 'now-1h', to: 'now', step: '0s', refresh: '' }, now, true, 300)).toContain('is not a step')
  })
})

describe('finding metrics', () => {
  it('prefers what is written together', () => {
    const names = ['node_cpu_seconds_total', 'go_memory_cpu', 'cpu', 'nothing']
    const sorted = names.filter((n) => matches(n, 'cpu') !== null).sort((a, b) => matches(b, 'cpu')! - matches(a, 'cpu')!)
    expect(sorted[0]).toBe('cpu')
    expect(sorted).not.toContain('nothing')
    expect(matches('node_cpu_seconds_total', 'ncst')).not.toBeNull()
  })
})

describe('storage', () => {
  const stats = { numSamples: 10, numSeries: 2, numExemplars: 0, numFlushes: 1, chunkBytes: 1, numBytes: 20 }
  const block = (id: string, state: string, minTime: number): Block =>
    ({ id, tenant: 0, generation: 1, state, minTime, maxTime: minTime + 5, stats, metrics: [{ name: 'a', numSeries: 1, numSamples: 1, numBytes: 7 }] })
  it('adds generations of a partition', () => {
    const day = '0000000000800001a20ada2c000000'
    const [p, ...others] = partitions([block(day + '00000001', 'flushed', 5), block(day + '00000002', 'sealed', 1)])
    expect(others).toHaveLength(0)
    expect(p).toMatchObject({ start: 1, end: 10, samples: 20, bytes: 40, series: 2, states: ['flushed', 'sealed'] })
    expect(bytesByMetric([block(day, 'sealed', 1), block(day, 'sealed', 2)])).toEqual([{ name: 'a', value: 14 }])
  })
})

describe('the node', () => {
  it('adds up its metrics', () => {
    const m = sums('# HELP a A.\na{x="1 2"} 3\na{x="}"} 4\nb_total 1e3\nc NaN\n')
    expect([...m]).toEqual([['a', 7], ['b_total', 1000]])
  })
  it('says the worst first', () => {
    const m = new Map([['varve_kv_free_bytes', 1], ['varve_kv_reserve_bytes', 1024], ['varve_tsdb_frozen_epochs', 3], ['varve_tsdb_damaged_rows_total', 0]])
    expect(remarks(m).map((r) => r.state)).toEqual(['bad', 'warn', 'good'])
    expect(remarks(m)[0].text).toContain('writes are refused until there are 1 KiB')
    expect(remarks(new Map([['varve_kv_free_bytes', 1e9]])).every((r) => r.state === 'good')).toBe(true)
  })
  it('tells damage, and nothing where there is none', () => {
    const m = (all: Record<string, number>) => new Map(Object.entries(all).map(([name, value]) => ['varve_' + name, value]))
    expect(damaged(m({ tsdb_damaged_rows_total: 0, kv_corrupt_tables_total: 0, kv_set_aside_bytes: 0 }))).toEqual([])
    const all = damaged(m({ tsdb_damaged_rows_total: 1200, kv_corrupt_tables_total: 1, tsdb_damaged_log_places_total: 2, kv_set_aside_bytes: 2048 }))
    expect(all.map((text) => text.split(' ').slice(0, 3).join(' '))).toEqual(['1,200 damaged rows', '1 damaged file', '2 places of', '2 KiB of'])
    expect(remarks(m({ kv_free_bytes: 1e9, tsdb_damaged_log_places_total: 1 }))[0]).toMatchObject({ state: 'bad' })
    expect([missing('index'), missing('new kind')]).toEqual(['series that cannot be found', 'new kind'])
  })
  it('tells who holds the memory', () => {
    const use = { name: 'queries', bytes: 3 << 20, peakBytes: 9 << 20, refused: 0 }
    expect(summary({ limitBytes: 64 << 20, waiting: 0, uses: [use, { ...use, name: 'writes', bytes: 1 << 20 }], kept: [] })).toBe('4 MiB of 64 MiB are used, nobody waits')
    expect(summary({ limitBytes: 64 << 20, waiting: 1, uses: [], kept: [] })).toBe('0 B of 64 MiB are used, 1 request waits')
  })
  it('knows what somebody may', () => {
    const anybody: Access = { user: '', tenant: 'anonymous', scopes: ['read', 'write', 'admin'], wholeNode: true, adminAPI: true }
    expect([against(anybody), ofNode(anybody, 'These are')]).toEqual(['', ''])
    expect(against({ ...anybody, adminAPI: false })).toContain('--web.enable-admin-api')
    expect(against({ ...anybody, user: 'ann', scopes: ['read'], adminAPI: false })).toContain('the scope admin, which ann does not have')
    expect(ofNode({ ...anybody, tenant: 'blue', wholeNode: false }, 'These are')).toBe('These are of the whole node, and not shown to the tenant blue.')
  })
  it('shows jobs with their progress', () => {
    const m = new Map([['varve_tsdb_seals_running', 1], ['varve_tsdb_seal_samples', 200], ['varve_tsdb_seal_samples_done', 50], ['varve_tsdb_seal_start_time_seconds', 10]])
    expect(jobs(m, 12_000)).toEqual([{ name: 'Compacting a partition', text: '50 of 200 samples, for 2 s', done: 50, of: 200 }])
    expect(jobs(new Map(), 0)).toEqual([])
    const long = new Map(Object.entries({
      tsdb_downsample_partitions: 90, tsdb_downsample_partitions_done: 2, tsdb_downsample_samples: 900, tsdb_downsample_samples_done: 25, tsdb_downsample_start_time_seconds: 10,
      tsdb_deletion_partitions: 4, tsdb_deletion_partitions_done: 1, tsdb_deletion_start_time_seconds: 11, tsdb_expired_partitions: 3,
    }).map(([name, value]) => ['varve_' + name, value]))
    expect(jobs(long, 12_000)).toEqual([
      { name: 'Downsampling', text: '2 of 90 partitions, 25 of 900 samples, for 2 s', done: 25, of: 900 },
      { name: 'Deleting samples', text: '1 of 4 partitions, for 1 s', done: 1, of: 4 },
      { name: 'Removing expired data', text: '3 partitions waiting to be rewritten' },
    ])
  })
  it('places partitions on lanes', () => {
    const p = (start: number, end: number, state: string, resolution: string) =>
      ({ key: `${start}${resolution}`, start, end, tenant: 0, blocks: [], samples: 1, series: 1, bytes: 1, states: [state], resolution })
    const found = lanes([p(0, 50, 'sealed', 'raw'), p(0, 50, 'sealed', '5m')], 20, 100, String)
    expect(found.map((l) => [l.resolution, l.bars.map((b) => [b.state, b.left, b.width])])).toEqual([
      ['raw', [['sealed', 0, 50], ['head', 80, 20]]], ['5m', [['downsampled', 0, 50]]],
    ])
  })
  it('says what retention would remove', () => {
    const going = { resolution: 'any', keep: '1w', partitions: 1, series: 1, samples: 600, bytesEstimated: 1024 }
    const size = { limit: 0, partitions: 0, bytes: 0 }
    const one = { asOf: '', policies: [{ ...going, samples: 0 }], size }
    expect([subject(one, 0), total(one)]).toEqual(['all series', 'Nothing has expired.'])
    const two = { asOf: '', policies: [{ ...going, match: ['up', 'down'], resolution: 'raw', tenant: 'a' }, going], size: { limit: 4096, partitions: 2, bytes: 2048 } }
    expect([subject(two, 0), subject(two, 1)]).toEqual(['up down of tenant a at resolution raw', 'all others'])
    expect(total(two)).toBe('1,200 samples would expire, about 2 KiB; the limit of 4 KiB would also remove 2 partitions, 2 KiB.')
  })
  it('shows targets in trouble first', () => {
    const t = (scrapePool: string, health: string, lastError = '') => ({ scrapePool, health, lastError, scrapeUrl: 'http://' + scrapePool, labels: { job: scrapePool }, lastScrape: '', lastScrapeDuration: 0 }) as Target
    const all = [t('a', 'up'), t('b', 'unknown'), t('c', 'down', 'refused')]
    expect(chosen(all, '', '').map((x) => x.scrapePool)).toEqual(['c', 'b', 'a'])
    expect(chosen(all, 'up', '').map((x) => x.scrapePool)).toEqual(['a'])
    expect(chosen(all, '', 'job=b').map((x) => x.scrapePool)).toEqual(['b'])
    expect(chosen(all, '', 'REFUSED').map((x) => x.scrapePool)).toEqual(['c'])
  })
  it('finds where a mistake is', () => {
    expect(errorAt('invalid parameter "query": 1:8: parse error: unexpected end', 'rate(a[')).toBe(7)
    expect(errorAt('2:3: parse error: x', 'ab\ncdef')).toBe(5)
    expect(errorAt('1:18: parse error: x', 'a{b="ä€😀"} c d')).toBe(12) // the server counts bytes
    expect(errorAt('query timed out', 'up')).toBeNull()
  })
})
