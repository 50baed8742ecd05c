import { expect, test } from 'vitest'
import { draftOf, obstacle, ruleOf } from '../src/alerting/draft'
import { cover, stackHeight } from '../src/alerting/coverage'
import { fairShare, firingsOf } from '../src/alerting/fired'
import { onAxis, suggestSummary, thresholdPromQL } from '../src/alerting/units'
import type { Unit } from '../src/shared/format'
import type { Point } from '../src/shared/api'
import type { Group } from '../src/shared/rules'
import { layerLabels } from '../src/shared/layers'
import { parse } from '../src/promql/syntax'
import { deriveUnits } from '../src/promql/units'
import { allHosts, oneHost } from '../src/overview/views/node'
import { bands } from '../src/alerting/replay'
import { ruleYAML } from '../src/alerting/ruler'

test.each([
  ['a / b', 'a / b < 7'],
  ['a or b', '(a or b) < 7'],
  ['a # why', 'a # why\n < 7'],
  ['a > bool 1', '(a > bool 1) < 7'],
  ['a > 2 * 3 and b > 1', 'a < 7 and b > 1'],
  ['(a<-1) * on (i) b_info # why', '(a<7) * on (i) b_info # why'],
])('the threshold of %j', (expr, wanted) => {
  expect(ruleOf({ expr }, { ...draftOf({ expr }), op: '<', threshold: '7' }).expr).toBe(wanted)
})

test.each(['absent(a)', 'a > b', '1 < a', 'a > 1 or b > 2', 'a # why\n>=1e3\n', 'time() - a > 1h'])('an untouched form keeps %j', (expr) => {
  const rule = { alert: 'A', expr, for: '1h30m', keep_firing_for: '1m', labels: { severity: '' }, annotations: { summary: 'a\nb', more: 'c' } }
  expect(obstacle(draftOf(rule))).toBe('')
  expect(ruleOf(rule, draftOf(rule))).toEqual(rule)
})

test.each(['', 'b', '90 apples', '1 or b', '1 #', 'NaN'])('%j is no threshold', (threshold) => {
  expect(obstacle({ ...draftOf({ expr: 'a' }), threshold })).toMatch(/threshold/)
})

test('YAML keeps texts as texts', () => {
  expect(ruleYAML({ alert: 'No', expr: `a{b="it's"}`, labels: {}, annotations: { 'a: b': 'x\n\u0085' } }))
    .toBe(`- alert: 'No'\n  expr: 'a{b="it''s"}'\n  annotations:\n    'a: b': "x\\n\\u0085"\n`)
})

test('bands are joined, and cut to the axis', () => {
  const periods = [[90, 120], [10, 40], [20, 30], [-9, -1]].map(([from, to]) => ({ from, to }))
  expect(bands(periods, { from: 0, to: 100 })).toEqual([{ left: 10, right: 40 }, { left: 90, right: 100 }])
})

test.each([
  ['90%', 'ratio', '0.9'], ['99.9 %', 'ratio', '0.999'], ['90%', 'percent', '90'], ['2GiB', 'bytes', '2 * 1024^3'], ['1.5 kB', 'bytes', '1500'],
  ['10 MiB/s', 'bytespersecond', '10 * 1024^2'], ['5/s', 'persecond', '5'], ['5k', 'short', '5000'], ['300ms', 'seconds', '0.3'],
  ['2 s', 'milliseconds', '2000'], ['1h 30min', 'seconds', '5400'], ['-5 µs', 'seconds', '-0.000005'], ['1e3', 'bytes', '1e3'],
  ['90%', 'bytes', null], ['2GiB', 'seconds', null], ['5m', 'bytes', null], ['2GiB/s', 'bytes', null], ['1,5', 'short', null],
] as const)('%s on an axis of %s is %s', (typed, unit, wanted) => expect(thresholdPromQL(typed, unit)).toBe(wanted))

test.each(['14d', '5m', '90%', '2GiB', '5/s'])('%s is not converted for an unknown unit', (threshold) => {
  expect(obstacle({ ...draftOf({ expr: 'a' }), threshold })).toMatch(/unit of these values is unknown/)
})

test('the rest of a certificate is in seconds, unless it is divided', () => {
  const rest = 'last_over_time(probe_ssl_earliest_cert_expiry[1h]) - time()'
  expect([rest, `(${rest}) / 86400`].map((expr) => deriveUnits(parse(expr), () => undefined).values)).toEqual(['seconds', 'short'])
})

test.each([
  ['6 * 1024^3', 'bytes', '6GiB'], ['0.85', 'ratio', '85%'], ['10 * 86400', 'seconds', '10d'], ['0.3', 'seconds', '300ms'],
  ['1 / 3', 'ratio', '1 / 3'], ['6e9', 'bytes', '6e9'], ['5000', 'short', '5000'], ['', 'ratio', ''],
] as const)('a saved %j on an axis of %s shows as %j', (saved, unit, wanted) => expect(onAxis(saved, unit)).toBe(wanted))

test('a stack is added up within each host', () => {
  const all = [{ instance: 'a', dc: 'eu', mode: 'user' }, { instance: 'a', dc: 'eu', mode: 'nice' }, { instance: 'b', dc: 'us', mode: 'user' }]
  expect(stackHeight(['a'], layerLabels(all, ''))).toBe('sum without (mode) (a)')
  expect(layerLabels(all.slice(1), '{{instance}} {{ mode }}')).toEqual(['mode'])
  expect([stackHeight(['a'], []), stackHeight(['a # why'])]).toEqual(['a', 'sum(a # why\n)'])
})

test('an alert on the memory of all hosts needs no warning', () => {
  const { panels: [{ queries }], variables } = allHosts([])
  expect(Object.values(cover(queries.find((q) => q.includes('MemTotal'))!, variables!).uses.get('job')!)).not.toContain(true)
})

test('a bare 90 for a share is doubted, unless it is saved', () => {
  const draft = draftOf({ expr: 'a > 90' })
  expect(obstacle(draft, 'ratio')).toMatch(/means 9000 %. Write 90%/)
  expect([obstacle(draft, 'ratio', '90'), obstacle(draft, 'percent'), obstacle({ ...draft, threshold: '9000 %' }, 'ratio')]).toEqual(['', '', ''])
})

test('the summary names the quantity and the host', () => {
  expect(suggestSummary([{ metric: { __name__: 'a', disk: 'd', job: 'j', 'host.name': 'h' } }], 'bytes', ['{{a}}: {{b}}', 'Disks {{disk}} read']))
    .toBe('Disks read on {{ index $labels "host.name" }} is at {{ $value | humanize1024 }}B{{ with $labels.disk }}, disk {{ . }}{{ end }}')
  expect(suggestSummary([{ metric: {}, values: [[0, '0.5']] }], 'short')).toBe('The value is at {{ $value | printf "%.5g" }}')
  const nearlyAll = (value: string, unit: Unit) => suggestSummary([{ metric: {}, values: [[0, value]] }], unit)
  expect(nearlyAll('0.995', 'ratio')).toContain('(gt $value 0.9999) (lt $value 1.0) }}over 99.99%{{ else }}{{ $value | humanizePercentage }}{{ end }}')
  expect(nearlyAll('99.5', 'percent')).toContain('(gt $value 99.99) (lt $value 100.0) }}over 99.99%')
  expect(nearlyAll('99.996', 'short')).toContain('over 99.99{{')
  expect(nearlyAll('0.999', 'short')).toContain('over 0.9999{{')
  expect(nearlyAll('0.3', 'milliseconds')).toContain('under 0.1ms')
})

test('the summary is short, unless a value or the threshold is close to 100 %', () => {
  const summary = (value: string, unit: Unit, threshold: number) => suggestSummary([{ metric: {}, values: [[0, value]] }], unit, [], threshold)
  expect(summary('0.277', 'ratio', 0.9)).toBe('The value is at {{ $value | humanizePercentage }}')
  expect(summary('27.7', 'percent', 90) + summary('3', 'milliseconds', 300)).not.toContain('{{ if')
  for (const threshold of [0.9999, 1]) expect(summary('1', 'ratio', threshold)).toContain('over 99.99%')
})

test.each([
  ['a{i="$v"}', '', 'a{i=~".+"}'],
  ['rate(a{i=~"${v}:.*"}[$__window])', 'a', 'rate(a{i=~".+:.*"}[300s])'],
  ['node_load5{i="$v"}', 'node_load1', 'node_load5{i=~".+"}'],
  ['up{i="$v"} == 0', 'b', '(up{i=~".+"} and on (i) last_over_time(b[1d])) == 0'],
  ['sum(rate(a{i="$v"}[5m] offset 1h))', 'a{e="$env"}', 'sum((rate(a{i=~".+"}[5m] offset 1h) and on (i) last_over_time(a{e="prod"}[1d])))'],
  ['a{e="$env", i="$v"}', 'a{e="$env"}', 'a{e="prod", i=~".+"}'],
  ['a{i!="$v"}', 'b', '(a{i=~".*"} unless on (i) last_over_time(b[1d]))'],
  ['a{i!="$v", e!="$env"}', '', 'a{i!~".+", e!="prod"}'],
  ['a{h="$v:80"}', 'b', '(a{h=~".+:80"} and on (h) label_replace(group by (i) (last_over_time(b[1d])), "h", "${1}:80", "i", "(.+)"))'],
])('All in %s, with a menu of %j', (written, match, wanted) => {
  expect(cover(written, [{ name: 'env', label: 'e', values: ['prod'] }, { name: 'v', label: 'i', match, multiple: true }]).expr).toBe(wanted)
})

test('one host is widened to each host, and the rest is told', () => {
  const v = { name: 'v', label: 'i', values: ['x'] }
  expect(cover('max(a{i="$v"})', [v]).expr).toBe('max(a{i="x"})')
  expect(cover('max(a{i="$v"})', [v], ['v']).expr).toBe('max by (i) (a{i=~".*"})')
  expect(cover('sum(a{i="$v"}) / sum(a)', [v], ['v']).uses.get('v')!.merged).toBe(true)
  expect(cover('a{i=~"$v:.*"}', [{ ...v, match: 'b' }], ['v']).uses.get('v')!.loose).toBe(true)
})

test('each graph of a host widens to all hosts, with or without a site', () => {
  const { panels, variables } = oneHost({ site: 'north' })
  for (const query of panels.filter((p) => !p.show).flatMap((p) => p.queries)) {
    const { expr, uses } = cover(query, variables!.map((v) => ({ ...v, values: ['x'] })), ['instance', 'site'])
    expect(expr).toContain('instance=~".+", site=~".*"')
    expect([...uses.values()].flatMap(Object.values), query).not.toContain(true)
  }
})

test('a storm leaves room for other alerts', () => {
  expect(fairShare([5000, 1, 9])).toEqual({ each: 290, omitted: 4710 })
  expect(fairShare(Array(400).fill(2))).toEqual({ each: 1, omitted: 500 })
})

test('edges become firings, and the rounds of a slow group become one', () => {
  const points: Record<string, Point[]> = { last: [[120, '70'], [720, '670']], first: [[720, '670'], [2040, '2000']], ongoing: [[3000, '2990']] }
  const edges = Object.entries(points).map(([alertstate, values]) => ({ metric: { alertname: 'A', alertstate }, values }))
  const seconds = (interval: number) =>
    firingsOf(edges, { from: 0, to: 3000e3 }, [{ interval, rules: [{ name: 'A' }] } as Group]).map((f) => [f.from / 1000, f.to / 1000])
  expect(seconds(10)).toEqual([[2000, 3000], [670, 680], [0, 80]])
  expect(seconds(600)).toEqual([[2000, 3000], [0, 720]])
})
