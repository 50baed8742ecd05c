import { afterEach, expect, it, vi } from 'vitest'
import { describe, find, group, type Described } from '../src/metrics/explore/catalog'
import { graphFor, list, loadPicture, type Subject } from '../src/metrics/explore/picture'
import { oddFirst } from '../src/metrics/explore/odd'
import { decode, encode } from '../src/metrics/explore/place'
import { queue } from '../src/metrics/explore/queue'
import { area, dots, path } from '../src/metrics/explore/path'

// catalog takes names, and metadata as family=type.
function catalog(names: string, types = '') {
  const described: Described = {}
  for (const [family, type] of types.split(' ').map((pair) => pair.split('='))) (described[family] ??= []).push({ type, unit: '', help: '' })
  return names.split(' ').map((name, _, all) => describe(name, described, new Set(all)))
}
const subject = (names: string, types = '', more: Partial<Subject> = {}) => ({ metric: catalog(names, types)[0], labels: {}, range: '1h', ...more })
const never = new AbortController().signal

afterEach(() => void vi.unstubAllGlobals())

it.each([
  ['a_total', '', 'sum(rate(a_total[5m]))'],
  ['a', 'a=counter', 'sum(rate(a[5m]))'],
  ['a_total a', 'a=gauge', 'sum(rate(a_total[5m]))'],
  ['a_total', 'a_total=unknown', 'sum(rate(a_total[5m]))'],
  ['a_total', 'a_total=gauge', 'avg(a_total)'],
  ['a', 'a=counter a=gauge', 'avg(a)'],
  ['thread_count', '', 'avg(thread_count)'],
  ['job:a_total:rate5m', '', 'avg(job:a_total:rate5m)'],
  ['constructor', '', 'avg(constructor)'],
  ['a_bucket', '', 'histogram_quantile(0.99, sum by (le) (rate(a_bucket[5m])))'],
  ['a_bucket', 'a=gaugehistogram', 'histogram_quantile(0.99, sum by (le) (a_bucket))'],
  ['token_bucket', 'token_bucket=gauge', 'avg(token_bucket)'],
  ['a', 'a=histogram', 'histogram_quantile(0.99, sum(rate(a[5m])))'],
  ['a', 'a=summary', 'max by (quantile) (a)'],
  ['a a_sum a_count', '', 'max by (quantile) (a)'],
  ['a_sum a_count', '', 'sum(rate(a_sum[5m])) / sum(rate(a_count[5m]))'],
  ['a_count a_sum', '', 'sum(rate(a_count[5m]))'],
  ['a_info', 'a_info=gauge', 'count(a_info)'],
  ['a', 'a=info', 'count(a)'],
])('draws the first of "%s" with the metadata "%s"', (names, types, expr) => expect(graphFor(subject(names, types)).expr).toBe(expr))

it.each<[string, Partial<Subject>, string]>([
  ['a_bucket', { by: 'pod' }, 'histogram_quantile(0.99, sum by (pod, le) (rate(a_bucket[5m])))'],
  ['a_bucket', { labels: { le: '1.0' } }, 'sum(rate(a_bucket{le="1.0"}[5m]))'],
  ['a.b', { by: 'c.d', labels: { e: '$&\x9b' } }, 'avg by ("c.d") ({"a.b", e="$&\\u009b"})'],
  ['a_total', { range: '7d' }, 'sum(rate(a_total[3h]))'],
  ['a', { range: '7d' }, 'avg(avg_over_time(a[3h]))'],
])('draws %s with %j', (name, more, expr) => expect(graphFor(subject(name, '', more)).expr).toBe(expr))

it('shows a histogram once, and finds its parts by name', () => {
  const names = (search: string) => find(catalog('go_threads x_bucket x_count x_sum zebra'), search).map((m) => m.name)
  expect(names('')).toEqual(['x_bucket', 'zebra', 'go_threads'])
  expect(names('x_count')).toEqual(['x_count'])
  expect(names('gthr')).toEqual(['go_threads'])
})

it('splits a large group by the next word', () => {
  const many = ['cpu', 'disk'].flatMap((word) => Array.from({ length: 13 }, (_, i) => `node_${word}_${i}`))
  const groups = group(catalog([...many, 'node_load1', 'a.b', 'a.c', 'lone_one', 'up'].join(' ')))
  expect(groups.map((g) => `${g.prefix} ${g.metrics.length}`)).toEqual(['node_cpu_ 13', 'node_disk_ 13', 'node_ 1', 'a. 2', ' 2'])
})

it('keeps the place in the address', () => {
  const place = { job: 'a&b', search: 'x y', prefix: 'x_', metric: 'm', by: 'pod', all: true, range: '7d',
    end: '2026-01-31 22:00:00Z', rate: true, filter: { host: 'h' }, labels: { 'a.b': '=', none: '' } }
  expect(decode(new URLSearchParams(encode(place).toString()))).toEqual(place)
})

it('breaks a line where values are missing', () => {
  expect(path([0, 1, null, 2, null], 0, 2)).toBe('M0.0 100.0h0.1L25.0 50.0M75.0 0.0h0.1')
})

it('runs few tasks at once, skips aborted ones and outlives failures', async () => {
  const run = queue(2)
  const started: number[] = []
  let [running, most] = [0, 0]
  await Promise.allSettled([0, 1, 2, 3, 4, 5].map((i) => run(i === 3 ? AbortSignal.abort() : never, async () => {
    started.push(i)
    most = Math.max(most, ++running)
    await Promise.resolve()
    running--
    if (i < 2) throw new Error('failed')
  })))
  expect([started, most]).toEqual([[0, 1, 2, 4, 5], 2])
})

it('knows a native histogram by its samples', async () => {
  const results = [[{ metric: {}, histograms: [] }], []]
  vi.stubGlobal('fetch', async () => Response.json({ status: 'success', data: { resultType: 'matrix', result: results.shift() } }))
  expect((await loadPicture(subject('a'), never)).expr).toBe('histogram_quantile(0.99, sum(rate(a[5m])))')
})

it('says what a list lacks', async () => {
  const reply = { status: 'success', data: Array(50001).fill('a'), warnings: ['results truncated due to limit'], infos: ['samples may be missing'] }
  vi.stubGlobal('fetch', async () => Response.json(reply))
  expect((await list('job', {}, { range: '1h' }, never)).warnings).toEqual(['samples may be missing', expect.stringContaining('cut after 50,000')])
})

it.each([[0, 55], [0, 30], [0, 0], [900, 59]])('a line that is %d from point %d on comes first', (value, from) => {
  const lines = Array.from({ length: 12 }, (_, k) => ({
    values: Array.from({ length: 60 }, (_, i) => (k === 0 ? null : k === 7 && i >= from ? value : 20 + Math.sin(i * i + k))),
  }))
  expect(oddFirst(lines)[0]).toBe(lines[7])
  expect(oddFirst(lines).at(-1)).toBe(lines[0])
})

it('measures the extremes of many lines by ordinary ones', () => {
  const line = (level: number, blip = 0) => ({ values: Array.from({ length: 60 }, (_, i) => level + (i === 30 ? blip : 0)) })
  const ordinary = Array.from({ length: 200 }, (_, k) => line(50 + 3 * Math.sin(k)))
  const extremes = [...Array.from({ length: 80 }, (_, k) => line(k % 2 ? 42 : 58, 4)), line(4)]
  expect(oddFirst(extremes)[0]).not.toBe(extremes[80])
  expect(oddFirst(extremes, ordinary)[0]).toBe(extremes[80])
})

it('lists the recordings of built-in alerts only for a search that names them', () => {
  const found = (search: string) => find(catalog('builtin:target_last_sample varve_scraped_target target_info'), search).map((m) => m.name)
  expect(['', 'target', 'builtin:'].map(found)).toEqual([['target_info'], ['target_info'], ['builtin:target_last_sample']])
})

it('fills no area below a missing value', () => {
  expect(area([1, 1, null, 0, 1], 0, 1)).toBe('M0.0 0.0h0.1L25.0 0.0V100H0.0ZM75.0 100.0h0.1L100.0 0.0V100H75.0Z')
})

it('makes a dot of each value without a neighbour', () => {
  expect(dots([1, null, 0, 1, null, 0], 0, 1)).toBe('M0.0 0.0h0.1M100.0 100.0h0.1')
})

it.each([
  ['cpu usage', 'node_cpu_seconds_total'], ['disk space', 'node_filesystem_avail_bytes'], ['RAM usage', 'node_memory_MemAvailable_bytes'],
  ['network traffic', 'node_network_receive_bytes_total'],
])('finds a node exporter’s metric for "%s"', (search, wanted) => {
  const all = catalog('node_cpu_seconds_total node_disk_io_now node_filesystem_avail_bytes node_memory_MemAvailable_bytes node_network_receive_bytes_total')
  expect(find(all, search).map((m) => m.name)).toEqual([wanted])
})
