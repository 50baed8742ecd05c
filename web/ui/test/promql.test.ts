import { describe, expect, it } from 'vitest'
import { condition, filterBy, splitBy, splitting } from '../src/promql/rewrite'
import { addsUp } from '../src/promql/sums'
import { parse } from '../src/promql/syntax'
import { deriveUnits } from '../src/promql/units'

const declared = new Map([['latency', ['s']], ['misnamed_seconds', ['bytes']], ['heat_bytes', ['celsius']], ['disputed_seconds', ['s', 'ms']]])
const units = (expr: string) => deriveUnits(parse(expr), (name) => declared.get(name)?.map((unit) => ({ type: 'histogram', unit, help: '' })))

const byUnit = {
  seconds: [
    'rate(a_seconds_sum[5m]) / rate(a_seconds_count[5m])', 'sum(increase(latency_sum[1h])) / sum(increase(latency_count[1h]))',
    'histogram_quantile(0.9, sum by (le) (rate(a_seconds_bucket[5m])))', 'histogram_quantile(0.9, rate(latency[5m]))',
    'histogram_sum(rate(latency[5m])) / histogram_count(rate(latency[5m]))', 'time() - process_start_time_seconds',
    'free_bytes / -deriv(free_bytes[1h])', 'a_milliseconds / 1000', '0.5 < a_seconds', '{"rpc.seconds"} offset 1d',
  ],
  milliseconds: ['1000 * a_seconds', 'histogram_quantile(0.5, rate(a_milliseconds_bucket[5m]))'],
  ratio: [
    'sum(rate(a_total{code=~"5.."}[5m])) / sum(rate(a_total[5m]))', 'rate(a_errors_total[5m]) / rate(a_requests_total[5m])', '1 - free_bytes / size_bytes',
    'rate(a_seconds_bucket{le="1"}[5m]) / ignoring (le) rate(a_seconds_count[5m])', 'count(up == 0) / count(up)', 'job:free_bytes:ratio',
  ],
  percent: ['100 * free_bytes / size_bytes', '100 - (free_bytes / size_bytes) * 100'],
  bytes: ['misnamed_seconds', 'topk(3, a_bytes)', 'a_bytes * on (pod) group_left (node) kube_pod_info', 'sum(a_bytes) or vector(0)', 'a_bytes # rate(b_seconds)', 'a_bytes and b_seconds'],
  bytespersecond: ['rate(a_bytes_total[5m])', 'job:a_bytes:rate5m', 'max_over_time(irate(a_bytes_total[5m])[1h:])', 'a_bytes / b_seconds'],
  persecond: ['rate(a_total[5m])', 'rate(a_total[5m]) or 0 * up', 'rate(a_seconds_count[5m])', 'rate(latency_bucket[5m])'],
  short: [
    'rate(cpu_seconds_total[5m])', 'count(a_bytes)', 'a_bytes / 1024', 'rate(a_bytes_total[5m]) * 8', 'rate(a_total[5m]) * 60', 'a_bytes + b_seconds', 'a_bytes > bool 1',
    'up{job="a_bytes"}', 'a_bytes / b', 'ln(a_bytes)', 'rate(rows_total[5m]) / rate(queries_total[5m])', 'rate(a_sum[5m]) / rate(a_count[5m])',
    'process_start_time_seconds', 'heat_bytes', 'disputed_seconds', 'stdvar(a_seconds)', 'job:a_bytes:count', 'constructor', 'rate(a_bytes[',
  ],
}

describe('units', () => {
  it.each(Object.entries(byUnit).flatMap(([unit, all]) => all.map((expr) => [expr, unit])))('%s is in %s', (expr, unit) => expect(units(expr).values).toBe(unit))
  it('of a histogram differ for bounds and counts', () => expect(units('sum(rate(a_milliseconds[5m]))')).toMatchObject({ bounds: 'milliseconds', counts: 'persecond' }))
})

describe('rewrites', () => {
  it.each([
    ['sum(a) / sum(b)', 'sum by (x) (a) / sum by (x) (b)'],
    ['histogram_quantile(0.9, sum(a) by (le))', 'histogram_quantile(0.9, sum(a) by (le, x))'],
    ['max(sum without (x, y) (a))', 'max by (x) (sum without (y) (a))'],
    ['topk(3, sum(a)) / scalar(sum(b))', 'topk(3, sum by (x) (a)) / scalar(sum(b))'],
    ['sum by (y) (a) / on (y) sum by (y) (b)', 'sum by (y, x) (a) / on (y, x) sum by (y, x) (b)'],
    ['a # note', 'sum by (x) (a # note\n)'],
  ])('split %s', (expr, wanted) => expect(splitBy(expr, 'x')).toBe(wanted))

  it('offer no label that tells a part from its whole', () => {
    expect(splitting('sum(a{code=~"5..", job=~"a|b"}) / sum(a{job=~"a|b"})').excluded).toEqual(['__name__', 'le', 'code'])
  })

  it.each([
    ['rate(a[5m] offset 1h) / b{}', 'rate(a{x="1"}[5m] offset 1h) / b{x="1"}'],
    ['{"a.b"} + a{x="1"}', '{x="1", "a.b"} + a{x="1"}'],
    ['a / scalar(sum(a))', 'a{x="1"} / scalar(sum(a))'],
    ['a / ignoring (x) group_left sum without (x) (a)', 'a{x="1"} / ignoring (x) group_left sum without (x) (a)'],
    ['a * on (y) group_left (x) b', 'a * on (y) group_left (x) b{x="1"}'],
    ['a * on (y) group_right b', 'a * on (y) group_right b{x="1"}'],
    ['count_values by (x) ("x", a)', '(count_values by (x) ("x", a)) and on (x) label_replace(vector(1), "x", "1", "", "")'],
  ])('filter %s', (expr, wanted) => expect(filterBy(expr, 'x', '1')).toBe(wanted))

  it('keep every expression valid and its unit the same, with any label', () => {
    for (const expr of Object.values(byUnit).flat().filter(parse)) {
      for (const rewritten of [splitBy(expr, 'k8s.pod'), filterBy(expr, 'k8s.pod', '"}\\\n$1')]) {
        expect(parse(rewritten), rewritten).not.toBeNull()
        expect(units(rewritten), rewritten).toEqual(units(expr))
      }
    }
  })

  it.each([
    ['(a / b > (14 * 0.5) and c > 1) unless d', { measured: 'a / b', threshold: { op: '>', value: 7 } }],
    ['(a < 10) * on (x) group_left (y) node_uname_info', { measured: 'a', threshold: { op: '<', value: 10 } }],
    ['-5 >= a', { measured: 'a', threshold: { op: '<=', value: -5 } }],
    ['a != on (x) b', { measured: 'a', limit: 'b' }],
    ['absent(up == 1)', { measured: 'absent(up == 1)' }],
    ['a > 1 or b > 2', { measured: '(a > 1 or b > 2) or a or b' }],
    ['a > b > 1', { measured: 'a', threshold: { op: '>', value: 1 } }],
  ])('find the threshold of %s', (expr, wanted) => expect(condition(expr)).toEqual(wanted))
})

it('adds up amounts, and no quantile, ratio or level', () => {
  const amounts = [
    'up', 'memory_bytes / 1024', 'rate(cpu_seconds_total[5m]) * 100', 'size_bytes - free_bytes', 'queue > 100', 'a_ratio > bool 0.9',
    'rate(a_total[5m]) * on (pod) group_left (node) pod_info', 'topk(3, increase(a_total[1h]))', 'changes(a_ratio[1h])', 'job:requests:rate5m',
  ]
  const others = [
    'histogram_quantile(0.99, rate(a_bucket[5m]))', 'rate(a_sum[5m]) / rate(a_count[5m])', '1 - rate(idle_seconds_total[5m])', 'max_over_time(queue[1h])',
    'latency{quantile="0.9"}', 'probe_duration_seconds', 'hit_ratio', 'job:latency:p99', 'heat_celsius', 'time() - boot', '100 / a', 'sum(',
  ]
  expect([...amounts, ...others].filter(addsUp)).toEqual(amounts)
})
