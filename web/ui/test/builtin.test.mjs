// Keeps the queries of the built-in dashboards in builtin.json.gz, which server/builtinviews_test.go sends to a node.
// REWRITE=1 npm test renews the file.
import { readFileSync, writeFileSync } from 'node:fs'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { allApplications, oneApplication } from '../src/overview/views/applications'
import { allHosts, collectorHost } from '../src/overview/views/node'
import { environmentLabels, outgoing, searchFor, served } from '../src/overview/views/requests'
import { servedMatchers } from '../src/shared/applications'
import { decodeQuery, encodeQuery } from '../src/shared/route'
import { rowLink, toContent, toState } from '../src/graph/saved'
import { toShow } from '../src/graph/warnings'
import { distinctDots, dots } from '../src/graph/traces'

const spans = 'traces_span_metrics_duration_milliseconds_count'
const metrics = {
  labels: ['instance', 'service_version', 'otel_metric_overflow'],
  served: [
    'http_server_request_duration_seconds', 'http_server_request_duration_seconds_count', 'http_server_duration_milliseconds_count',
    'rpc_server_call_duration_seconds_count', 'rpc_server_duration_milliseconds_count', spans,
  ],
  outgoing: [
    'http_client_request_duration_seconds', 'http_client_request_duration_seconds_count', 'http_client_duration_milliseconds_count',
    'db_client_operation_duration_seconds', spans,
  ],
}
const hostWith = (names) => collectorHost({ name: 'a', nameLabel: 'host_name', hasJob: false, metrics: names }, {})
const dashboards = {
  applications: allApplications(metrics), application: oneApplication(metrics),
  earlier: oneApplication({ served: ['http_server_duration_milliseconds_count'], outgoing: [] }),
  exponential: oneApplication({ served: ['http_server_request_duration_seconds'], outgoing: [] }),
  environments: oneApplication({ ...metrics, labels: [...metrics.labels, ...environmentLabels], environments: ['staging', 'production'] }),
  deltas: oneApplication({ served: ['http_server_request_duration_seconds_count'], outgoing: [], deltas: true }),
  'all deltas': allApplications({ served: ['http_server_request_duration_seconds_count'], outgoing: [], deltas: true }),
  hosts: allHosts([], true), host: hostWith({ includes: () => true }),
}

test('the tests of the server have the current queries', () => {
  const queries = {}
  for (const [name, { panels }] of Object.entries(dashboards)) {
    for (const p of panels) p.queries.forEach((query, i) => (queries[`${name}: ${p.title}: ${p.styles[i].name}`] ??= []).push(query))
  }
  const file = new URL('builtin.json.gz', import.meta.url)
  if (process.env.REWRITE) writeFileSync(file, gzipSync(JSON.stringify(queries), { level: 9 }))
  expect(JSON.parse(gunzipSync(readFileSync(file))), 'run REWRITE=1 npm test').toEqual(queries)
})

test('a copy loses nothing', () => {
  for (const content of Object.values(dashboards)) expect(toContent(decodeQuery(encodeQuery(toState(content))))).toMatchObject(content)
})

test('the link to Applications depends on the metrics that it reads', () => {
  const pattern = (matchers) => /__name__=~"(.*?)"/.exec(matchers)[1]
  const listed = (conventions) => searchFor(conventions).flatMap((s) => pattern(s).split('|')).filter((name) => !name.startsWith('duration_seconds'))
  const linked = (name) => new RegExp(`^(${pattern(servedMatchers)})$`).test(name)
  expect(listed(served).filter((name) => !linked(name))).toEqual([])
  expect(listed(outgoing).filter((name) => name.includes('client') && linked(name))).toEqual([])
})

test('a panel without metrics is left out', () => {
  const titles = (content) => content.panels.map((p) => `${p.title}: ${p.styles.map((s) => s.name)}`)
  expect(titles(hostWith(['system_cpu_load_average_1m', 'system_memory_usage_bytes']))).toEqual(['Key figures: State,Memory', 'Load: 1m', 'Memory: used'])
  expect(allApplications({ served: [], outgoing: [] }).panels).toEqual([])
  expect(dashboards.earlier.panels.at(-1).title).toBe('Routes')
  expect(oneApplication({ served: [spans], outgoing: [spans] }).panels.at(-1).title).toBe('Outgoing calls')
})

test('environments have a column where they differ, and a menu that begins with production', () => {
  const labels = (environments) => allApplications({ ...metrics, environments }).panels[0].columns.flatMap((c) => c.label ?? [])
  expect([[], ['a'], ['', 'a']].map(labels)).toEqual([['job'], ['job'], ['job', 'environment']])
  expect(dashboards.environments.variables[1].options).toEqual(['production', 'staging'])
  expect(dashboards.application.variables).toHaveLength(1)
})

test('a page shows each kind of warning once', () => {
  const mixed = (name, column) => `several senders write "${name}" (${column} occurrences) (1:${column})`
  const panels = [[mixed('a_count', 1), mixed('a_count', 9)], ['a shard is away', mixed('a_bucket', 4)], [mixed('b', 2)]]
  expect(panels.map((_, i) => toShow(panels, i))).toEqual([['several senders write "a_count" (also in 2 other panels)'], ['a shard is away'], []])
})

test('the row of a service opens the range that it counts', () => {
  expect(rowLink('/application', { job: 'a/b' }, undefined, 6 * 3600e3)).toBe('#/views?builtin=application&var-job=a%2Fb&from=now-6h')
  expect(rowLink('/application', { job: 'a' }, 900e3, 600e3)).toBe('#/views?builtin=application&var-job=a&from=300&to=900')
})

test('an exemplar in milliseconds lies at its place in a graph of seconds', () => {
  const found = [{ seriesLabels: { __name__: 'a_milliseconds_bucket' }, exemplars: [{ labels: {}, value: '250', timestamp: 1 }] }]
  expect(['seconds', 'milliseconds'].map((unit) => dots(found, unit)[0].value)).toEqual([0.25, 250])
})

test('an exemplar that two expressions select is listed once', () => {
  const found = dots([{ seriesLabels: { __name__: 'a' }, exemplars: ['1', '2'].map((id) => ({ labels: { trace_id: id }, value: '1', timestamp: 1 })) }], 'seconds')
  expect(distinctDots([...found, ...structuredClone(found)]).map((d) => d.trace)).toEqual(['1', '2'])
})
