import { afterEach, describe, expect, it, vi } from 'vitest'
import type { Answer, GraphLine } from '../src/graph/answers'
import { lineColour } from '../src/graph/colours'
import { figureText, type Column } from '../src/graph/figure'
import { badness, joinRows, readings, tableFields } from '../src/graph/figures'
import { intervalsFor, type Pace } from '../src/graph/intervals'
import { axisEnds, axisMarks, enclosing, matchesGlob, mirrored, styledLines } from '../src/graph/looks'
import { toContent, toState } from '../src/graph/saved'
import { fill, fillText, timeless } from '../src/graph/variables'
import { loadMenus } from '../src/metrics/query/offers'
import { resolve } from '../src/metrics/query/query'
import { extract } from '../src/metrics/query/regex'
import { lines } from '../src/overview/views/panels'
import { percentage } from '../src/shared/format'
import { decodeQuery, encodeQuery, newPanel } from '../src/shared/route'
import type { Content, Style, Variable } from '../src/shared/view'

afterEach(() => vi.restoreAllMocks())

describe('a number', () => {
  it.each<[number, string, number | undefined, string]>([
    [99.95, 'percent', 3, '99.950 %'], [0.9996, 'ratio', undefined, '99.96 %'], [99.86, 'percent', undefined, '99.86 %'],
    [50.04, 'si:Hz', undefined, '50.04 Hz'], [1013.2, 'suffix:hPa', undefined, '1013.2 hPa'], [2048, 'suffix:MiB', undefined, '2048 MiB'],
    [99.95, 'percent', 0, '99.95 %'], [0.9999999, 'ratio', undefined, '99.99999 %'], [0.99999, 'short', undefined, '0.99999'],
    [0.00004, 'ratio', 1, '0.004 %'], [-0.2, 'short', 0, '-0.2'], [1e-9, 'short', 2, '1.00e-9'], [2.34e-7, 'ratio', undefined, '0.0000234 %'],
    [0, 'percent', 1, '0.0 %'],
    [0.7 + 0.2 + 0.1, 'ratio', undefined, '100 %'], [1234567.8, 'suffix:', undefined, '1,234,568'],
  ])('%d in %s with %s decimals reads %s', (value, unit, decimals, wanted) => expect(figureText({ unit, decimals } as Column, value)).toBe(wanted))
  it('is a percentage', () => expect([0, 0.003, 0.424, 0.997, 1].map(percentage)).toEqual(['0 %', '0.3 %', '42 %', '99.7 %', '100 %']))
  it('tells the age of its last value', () => {
    const result = [['5', '6'], ['5', 'NaN'], ['5'], ['NaN']].map((texts) => ({ metric: {}, values: texts.map((text, i) => [600 * i, text]) }))
    const answer = { reduce: 'last', range: { from: 0, to: 600e3, step: 600 }, data: { resultType: 'matrix', result } } as Answer
    expect(readings(answer).map((r) => [r.value, r.age])).toEqual([[6, undefined], [5, 600], [5, 600], [NaN, undefined]])
  })
  it('begins a new line after the full width', () => {
    expect(lines([12, 12, 8, 8, 8].map((width) => ({ ...newPanel(), layout: 'number' as const, width }))).map((line) => line.length)).toEqual([2, 3])
  })
})

describe('the intervals', () => {
  const to = Date.parse('2026-01-10T12:34:56Z')
  const paced = (pace: Partial<Pace>) => intervalsFor([], { from: to - 7 * 86400e3, to, step: 10 }, { scrape: 15, utc: true, ...pace })
  it.each([[{ minInterval: 3600 }, 3600, 3615], [{ minInterval: 60 }, 60, 75], [{ minStep: 600 }, 600, 2400], [{ factor: 2 }, 30, 60]])(
    'of %j are %d and %d', (pace, interval, rateInterval) => expect(paced(pace).clock).toEqual({ step: interval, interval, rateInterval }))
  it('end days in the page’s time zone', () => {
    vi.spyOn(Date.prototype, 'getTimezoneOffset').mockReturnValue(300)
    for (const [utc, end] of [[true, '2026-01-10T00:00Z'], [false, '2026-01-10T05:00Z']] as const) {
      expect(paced({ minInterval: 86400, utc, reduce: 'last' }).range.to).toBe(Date.parse(end))
      expect(resolve(toState({ from: 'now-7d', step: '1d', panels: [] }), to, utc, 500)).toMatchObject({ to: Date.parse(end) })
    }
  })
  it('give a last value the end of the range', () => expect(paced({ minInterval: 60, reduce: 'last' }).range.to).toBe(to))
})

describe('a variable', () => {
  it.each<[Partial<Variable>, string, string]>([
    [{}, 'prod', 'Production'], [{ multiple: true }, 'prod', 'Production'], [{ hidden: true }, 'prod', 'Production'],
    [{ preferred: ['gone'] }, 'dev', 'dev'], [{ preferred: ['gone'], multiple: true }, '.*', 'All'],
    [{ values: ['down'] }, 'down', 'down'], [{ values: [], multiple: true }, '.*', 'All'],
  ])('with a preference and %j is %s', async (more, value, title) => {
    const v: Variable = { name: 'x', label: '', kind: 'list', options: ['dev', 'prod'], names: { prod: 'Production' }, preferred: ['gone', 'prod'], all: '.*', ...more }
    const { bindings } = (await loadMenus([v], timeless, new AbortController().signal)).data
    expect([fill('$x', bindings, timeless, [v]).expr, fillText('$x', bindings, [v])]).toEqual([value, title])
  })
  it('takes names from its regex', () => expect(extract('(?<text>.+):(?<value>.+)', ['db:1'])).toEqual([{ text: 'db', value: '1' }]))
})

describe('a table', () => {
  it('has the chosen columns', () => {
    const columns = [0, 2].map((index): Column => ({ index, unit: 'short', readings: [{ labels: { z: '1', instance: '2', pod: '3', a: '4' }, value: 1 }] }))
    const chosen = [{ label: 'pod', name: 'Pod' }, { query: 2 }, { label: 'absent' }, { rest: true }, { label: 'instance', hidden: true }]
    expect(tableFields(columns, joinRows(columns), chosen).map((f) => f.heading)).toEqual(['Pod', 'C', 'a', 'z'])
    const renamed = [{ label: 'z', name: 'Zone', rest: true }, { rest: true }]
    expect(tableFields(columns, joinRows(columns), renamed).map((f) => f.heading)).toEqual(['a', 'instance', 'pod', 'Zone'])
  })
  it('renumbers them when an expression goes', () => {
    const state = toState({ panels: [{ layout: 'columns', queries: ['', 'b'], columns: [{ query: 1 }, { label: 'a' }, { query: 0 }] }] })
    expect(toContent(state).panels[0].columns).toEqual([{ query: 0 }, { label: 'a' }])
  })
  it('ranks one bad value above any warnings', () => {
    const column: Column = { index: 0, unit: 'short', readings: [], steps: [{ level: 'bad' }, { from: 1, level: 'warning' }, { from: 2, level: 'normal' }] }
    const rank = (values: number[]) => badness([column, column], { labels: {}, text: '', values })
    expect([[2, 2], [1, 1], [2, 0]].sort((a, b) => rank(b) - rank(a))).toEqual([[2, 0], [1, 1], [2, 2]])
  })
})

describe('a graph', () => {
  it('matches all short globs as a regex does', () => {
    const words = (letters: string, n: number): string[] => (n === 0 ? [''] : ['', ...words(letters, n - 1).flatMap((w) => [...letters].map((c) => w + c))])
    const names = words('ab*', 4)
    for (const glob of words('ab*?', 4)) {
      const regex = new RegExp(`^${glob.replaceAll('?', '.').replaceAll('*', '.*')}$`)
      expect(names.filter((name) => matchesGlob(glob, name) !== regex.test(name)), glob).toEqual([])
    }
    expect(matchesGlob('*a'.repeat(50) + 'b', 'a'.repeat(5000))).toBe(false)
  })
  it('styles its lines by name', () => {
    const all = ['in', 'out', 'total'].map((brief) => ({ brief, index: 0, values: [2, null] }) as GraphLine)
    const look = { styles: [{ colour: '#111111' }], series: [{ names: ['o*'], colour: '#222222', mirror: true }, { names: ['total'], hidden: true }] }
    expect(styledLines(all, look).map(mirrored).map((l) => [l.colour, l.values])).toEqual([['#111111', [2, null]], ['#222222', [-2, null]]])
  })
  it('gives no other line a chosen colour', () => {
    const all = ['a', 'b', 'c', 'limits'].map((brief, hue) => ({ brief, hue, index: 0 }) as GraphLine)
    const colours = (colour: string) => styledLines(all, { series: [{ names: ['limits'], colour }] }).map((line) => lineColour(line, true))
    expect(colours('#ff9830')).toEqual(['#0891b2', '#10b981', '#8b5cf6', '#ff9830'])
    expect(colours('#808080')).toEqual(['#0891b2', '#f59e0b', '#8b5cf6', '#808080'])
  })
  it('keeps white and black visible', () => {
    expect(['#ffffff', '#000000'].flatMap((colour) => [true, false].map((dark) => lineColour({ hue: 0, colour }, dark)))).toEqual(['#ffffff', '#b4b4b4', '#5f5f5f', '#000000'])
  })
  it('has an axis for values just below a whole', () => {
    expect(enclosing([0, 10], 2, 8)).toEqual([0, 10])
    const [low, high] = enclosing([1, 1], 0.99999982, 0.999999997)
    expect(axisMarks(low, high, 5e-8).map((mark) => mark.toFixed(8))).toEqual(['0.99999985', '0.99999990', '0.99999995', '1.00000000'])
    expect(axisMarks(0.3, 0.7, 0.1)).toHaveLength(5)
  })
  it('has the limits of its axis', () => {
    expect([{ min: 0, max: 5 }, { soft_min: 0, soft_max: 5 }, { max: 1 }].map((look) => axisEnds([2, 8], look))).toEqual([[0, 5], [0, 8], [2, 8]])
  })
})

it('the look of a dashboard survives the editor', () => {
  const style: Style = { decimals: 0, steps: [{ level: 'bad' }, { from: 0, level: 'normal' }], min: 0, max: 5, bar: true, colour: '#AAbb00', mirror: true, min_step: '1m' }
  const content: Content = {
    variables: [{ name: 'x', label: 'x', preferred: ['a'], names: { a: 'A' } }],
    panels: [{
      queries: ['m'], styles: [style], show: 'table', layout: 'columns', width: 8, min_interval: '1h', interval_factor: 2, legend: ['sum'],
      min: 0, max: 1, soft_min: 0, soft_max: 1, series: [{ names: ['a'], colour: '#000000', mirror: true, hidden: true }],
      columns: [{ query: 0 }, { rest: true }, { label: 'a', name: 'A', hidden: true, mappings: [{ value: 'a', text: '', level: 'warning' }] }],
    }],
  }
  expect(toContent(decodeQuery(encodeQuery(toState(content))))).toMatchObject(content)
})
