import { describe, expect, it } from 'vitest'
import type { QueryData } from '../src/shared/api'
import { toCSV } from '../src/metrics/query/csv'
import { summarize } from '../src/shared/data'
import { translateLink } from '../src/frame/prometheus'
import { parseRoute } from '../src/frame/pages'
import { decodeQuery } from '../src/shared/route'
import { sortRows, visibleRange } from '../src/shared/rows'
import { fixedTime, parseTime, typedEnd, typedStart } from '../src/shared/time'
import { traceLink } from '../src/graph/traces'

const now = Date.UTC(2026, 2, 1, 12)

describe('typed times', () => {
  it.each([
    ['9:05', '2026-03-01 09:05:00Z'], ['19:40', '2026-02-28 19:40:00Z'], ['yesterday 09:05:30', '2026-02-28 09:05:30Z'], ['today', '2026-03-01 00:00:00Z'],
    ['2026-01-31T12:00:05+01:00', '2026-01-31 11:00:05Z'], [String(now), '2026-03-01 12:00:00Z'],
  ])('%s is %s', (text, wanted) => expect(fixedTime(text, true, now)).toBe(wanted))
  it.each(['25:00', '19:60', '2026-02-30', '2026-13-01', 'yesterday evening'])('%s is none', (text) => expect(parseTime(text, now, true)).toBeNull())
  it('stay on the day that is shown', () => {
    const range = { from: '2026-02-10 19:00:00Z', to: '2026-02-10 20:00:00Z' }
    expect(typedStart('21:00', range, now, true)).toBe('2026-02-10 21:00:00Z')
    expect(typedEnd('19:40', range, now, true)).toBe('2026-02-10 19:40:00Z')
    expect(typedEnd('00:10', range, now, true)).toBe('2026-02-11 00:10:00Z')
    expect(typedEnd('19:40', { ...range, to: '2026-02-14 20:00:00Z' }, now, true)).toBe('2026-02-14 19:40:00Z')
    expect(typedStart('19:40', { from: 'now-1h', to: 'now' }, now, true)).toBe('2026-02-28 19:40:00Z')
  })
})

describe('links', () => {
  const translate = (path: string) => translateLink(new URL(path, 'http://localhost/prefix/'))
  const graph = (query: string) => decodeQuery(parseRoute(translate('graph?' + query)!).parameters)
  it('of Prometheus keep range, step and drawing', () => {
    expect(graph('g0.expr=a%2Bb&g0.tab=0&g0.stacked=1&g0.range_input=1w&g0.step_input=90')).toMatchObject({ panels: [{ expr: 'a+b', drawing: 'stacked' }], from: 'now-7d', step: '1m30s' })
    expect(graph('g0.expr=a&g0.tab=table&g1.expr=b&g1.tab=graph&g1.range_input=2h&g1.end_input=2026-01-31+12:00:00')).toMatchObject({ from: '2026-01-31 10:00:00Z', to: '2026-01-31 12:00:00Z' })
    expect(graph('g0.expr=a&g0.tab=1&g0.moment_input=2026-01-31+12:00:07&g0.range_input=bad')).toMatchObject({ panels: [{ view: 'table' }], to: '2026-01-31 12:00:07Z' })
  })
  it.each([['graph', '#/query'], ['rules#a%20b', '#/rules?search=a+b'], ['targets#pool-node', '#/targets?search=node'], ['targets?pool=a&health=down', '#/targets?search=a&health=down'], ['#/alerts', null],
    ['service-discovery?search=a', '#/targets?search=a'], ['config', '#/status'], ['flags', '#/status'], ['tsdb-status', '#/cardinality']])(
    '%s leads to %s', (path, wanted) => expect(translate(path)).toBe(wanted))
  it('to traces escape the id', () => {
    expect(traceLink('http://localhost/?id={trace_id}', 'a&$&')).toBe('http://localhost/?id=a%26%24%26')
    expect(traceLink('', 'a')).toBe('')
  })
})

describe('tables', () => {
  it('summarize without gaps', () => expect(summarize([null, 4, -2, 1, null])).toEqual({ last: 1, min: -2, mean: 1, max: 4 }))
  it('sort what is not a number last', () => {
    expect(sortRows([NaN, 1, Infinity, -1], true, (v) => v)).toEqual([Infinity, 1, -1, NaN])
    expect(sortRows([null, 1, -1], false, (v) => v)).toEqual([-1, 1, null])
  })
  it('show rows when the list shrinks below the place scrolled to', () => expect(visibleRange(3, 50000, 30)).toEqual([0, 3]))
  it('name the week in a CSV, and repeat no header', () => {
    const data: QueryData = { resultType: 'vector', result: [{ metric: { time: 'a', value: 'b', label_time: 'c' }, value: [0, '1'] }] }
    expect(toCSV([{ expr: 'x', data }, { expr: 'x', data, earlier: true }]).split('\n')).toEqual([
      'time,week,label_time,label_label_time,label_value,value', '1970-01-01T00:00:00.000Z,current,c,a,b,1', '1970-01-01T00:00:00.000Z,a week before,c,a,b,1', '',
    ])
  })
  it('name the expression in a CSV of several', () => {
    const data: QueryData = { resultType: 'vector', result: [{ metric: { a: '1' }, histogram: [1.5, { count: '2', sum: '3' }] }] }
    expect(toCSV([{ expr: 'x', data }, { expr: '-y', data: { resultType: 'scalar', result: [0, '-1'] } }]))
      .toBe('time,expression,a,value\n1970-01-01T00:00:01.500Z,x,1,"histogram(count 2, sum 3)"\n1970-01-01T00:00:00.000Z,\'-y,,-1\n')
    const text = (value: string) => [{ expr: 'x', data: { resultType: 'string' as const, result: [0, value] as [number, string] } }]
    expect([toCSV(text("'=1")), toCSV(text('=1'), true)]).toEqual(["value\n''=1\n", 'value\n=1\n'])
  })
})
