import { expect, test } from 'vitest'
import { chooseSubjects } from '../src/overview/home/subjects'
import { trimmed } from '../src/overview/home/trend'
import { parse, type Selector } from '../src/promql/syntax'
import { ApiError } from '../src/shared/api'

// choose takes the number of series of each metric.
function choose(metrics: Record<string, number>) {
  const names = async (selector = '{__name__=~".+"}') => {
    const { metric, matchers } = parse(selector) as Selector
    return Object.keys(metrics).filter((name) => new RegExp(`^(${metric || matchers[0].value})$`).test(name))
  }
  return chooseSubjects({ names, count: async (selector) => (await names(selector)).reduce((n, name) => n + metrics[name], 0) })
}

const own = { varve_tsdb_appended_samples_total: 1, go_goroutines: 1 }
const hosts = (n: number) => ({ up: n, node_load1: n, node_cpu_seconds_total: 4 * n, node_memory_MemAvailable_bytes: n })

test.each([
  [{}, ''],
  [own, 'Samples stored, Active series, Varve’s memory'],
  [{ 'builtin:host_silent': 1, ALERTS: 1, temperature: 3 }, 'temperature'],
  [{ ...own, ...hosts(3), http_requests_total: 9 }, 'Requests, Failed requests, Targets, CPU used, Memory used, Load average'],
  [hosts(5000), 'Targets, Memory used, Load average'],
])('Home draws of %j: %s', async (metrics, titles) => {
  const subjects = await choose(metrics)
  expect(subjects.map((s) => s.title).join(', ')).toBe(titles)
  for (const expr of subjects.flatMap((s) => Object.values(s.lines ?? {}))) expect(parse(expr)).toMatchObject({ kind: 'aggregation', grouping: undefined })
})

test('a metric named like a word of PromQL is quoted, and a refusal costs no other graph', async () => {
  const asked: string[] = []
  const count = async (selector: string) => {
    asked.push(selector)
    if (selector.startsWith('huge')) throw new ApiError('too many series', 'execution', 422)
    return Number(/^(\{"inf"|queue)/.test(selector))
  }
  const subjects = await chooseSubjects({ names: async (selector) => (selector ? [] : ['huge', 'inf', 'queue']), count })
  expect(subjects.map((s) => s.title).sort()).toEqual(['huge', 'inf', 'queue'])
  expect(asked).toContain('{"inf", __ignore_usage__=""}')
})

test('only few series are read with the costly start timestamps', async () => {
  const expressions = async (n: number) => JSON.stringify((await choose({ http_server_request_duration_seconds_count: n }))[1].lines)
  expect(await expressions(50)).toContain('start_timestamp')
  expect(await expressions(10000)).not.toContain('start_timestamp')
})

test('a graph begins at its first value, and has at least five minutes', () => {
  const times = [...Array(121).keys()]
  const start = (first: number) => trimmed({ times, lines: [{ name: '', values: times.map((t) => (t < first ? null : 0)) }], gaps: [], warnings: [] }).times[0]
  expect([0, 50, 120, 999].map(start)).toEqual([0, 50, 110, 0])
})
