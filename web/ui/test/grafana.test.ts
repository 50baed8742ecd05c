import { afterEach, describe, expect, it, vi } from 'vitest'
import { cover } from '../src/alerting/coverage'
import { intervalsFor, scrapeSeconds, selectorsOf } from '../src/graph/intervals'
import { reduce, reducers } from '../src/graph/reduce'
import { toContent, toState } from '../src/graph/saved'
import { keepPanels, movePanel } from '../src/graph/sections'
import { askTogether } from '../src/graph/union'
import { fill, fillText, timeless, unfill } from '../src/graph/variables'
import { loadMenus } from '../src/metrics/query/offers'
import { extract } from '../src/metrics/query/regex'
import { lines } from '../src/overview/views/panels'
import { formatNumber, isKnownUnit, type Unit } from '../src/shared/format'
import { decodeQuery, encodeQuery, newPanel } from '../src/shared/route'
import { wordFor, type Content, type Variable } from '../src/shared/view'

const x = (more: Partial<Variable> = {}): Variable => ({ name: 'x', label: 'a', kind: 'label', ...more })
const filled = (text: string, values: string[], more?: Partial<Variable>) => fill(text, new Map([['x', values]]), timeless, [x(more)]).expr
const range = { from: 5e3, to: 3605e3, step: 5 }
const { signal } = new AbortController()

// serve answers each request with what a function makes of its parameters. It refuses the request if that is nothing.
function serve(answer: (asked: URLSearchParams) => unknown) {
  const server = vi.fn(async (_: string, { body }: { body: URLSearchParams }) => {
    const data = answer(body)
    return data ? Response.json({ status: 'success', data }) : Response.json({ errorType: 'bad_data', error: 'refused' }, { status: 400 })
  })
  vi.stubGlobal('fetch', server)
  return server
}
const ofUnion = (...values: number[]) =>
  ({ resultType: 'vector', result: values.map((v, i) => ({ metric: { varve_expression: String(i) }, value: [0, String(v)] })) })

afterEach(() => vi.unstubAllGlobals())

describe('a variable with a kind', () => {
  it.each<[string, string[], Partial<Variable>, string]>([
    ['m{a=~"$x", b="$x"}', [], {}, 'm{a=~"(?:)", b=""}'],
    ['m{a="${x}", b="[[x]]"}', ['"'], {}, 'm{a="\\"", b="\\""}'],
    ['m{a=~"$x"}', ['a.b', 'c'], { multiple: true }, 'm{a=~"(?:a\\\\.b|c)"}'],
    ['m{a="$x"}', ['a'], { multiple: true, all: '.*' }, 'm{a=~".*"}'],
    ['m{a="$x"}', ['a'], { multiple: true, all: '.*', first: true }, 'm{a="a"}'],
    ['m{a=~"$x", b=~"${x:regex}"}', ['a.'], { kind: 'text' }, 'm{a=~"a.", b=~"(?:a\\\\.)"}'],
    ['m{a=~"${x:pipe}", b="[[x:csv]]"}', ['a.', 'b'], { multiple: true }, 'm{a=~"a.|b", b="a.,b"}'],
    ['sum by ($x) (m) # $x', ['a', 'b'], { multiple: true }, 'sum by (a,b) (m) # $x'],
    ['label_replace(m, "b", "$1", "a", "$x")', ['a', 'b'], { multiple: true }, 'label_replace(m, "b", "$1", "a", "(a|b)")'],
    ['rate(m[[[x]]])', ['$__interval'], { kind: 'list' }, 'rate(m[60s])'],
    ['${x}_total', ['$x$x'], { kind: 'list' }, '$x$x_total'],
  ])('fills %s with %j', (text, values, more, wanted) => expect(filled(text, values, more)).toBe(wanted))
  it('leaves one without a kind as it was', () => {
    expect(filled('m{a="$x", b="[[x]]"}', [], { kind: undefined })).toBe('m{a=~"[^\\\\s\\\\S]", b="[[x]]"}')
  })
  it('stands in titles', () => {
    expect([x(), x({ multiple: true }), x({ kind: undefined })].map((v) => fillText('$x $5', new Map([['x', ['a']]]), [v]))).toEqual(['a $5', 'All $5', '$x $5'])
  })
  it('returns after a rewrite', () => {
    const text = 'topk($x, increase(m[$__range]) / $__range_s)'
    const { expr, sources } = fill(text, new Map([['x', ['3']]]), timeless, [x()])
    expect([expr, unfill(expr, sources)]).toEqual(['topk(3, increase(m[3600s]) / 3600)', text])
  })
  it('becomes part of a rule', () => {
    const variables = [x({ multiple: true, all: 'db.*' }), x({ name: 'w', kind: 'list', values: ['2m'] })]
    expect(cover('rate(m{a=~"$x"}[$w])', variables).expr).toBe('rate(m{a=~"db.*"}[2m])')
  })
  it('offers what its regex finds', () => {
    expect(['(?i)^DB', '([^:]+):', '(.):(?<value>.)'].map((regex) => extract(regex, ['db:1', 'web']).map((o) => o.value))).toEqual([['db:1'], ['db'], ['1']])
  })
  it('loads despite a circle and a refused menu', async () => {
    serve((asked) => (asked.get('match[]') === 'm{a=""}' ? ['1', '2'] : undefined))
    const all = [x({ match: 'm{a="$y"}' }), x({ name: 'y', match: 'm{a="$x"}' }), x({ name: 'z', match: 'm{a="$y"}', descending: true })]
    const { data, warnings } = await loadMenus(all, timeless, signal)
    expect([Object.fromEntries(data.bindings), warnings]).toEqual([{ y: [], z: ['2'] }, ['The menu y has no values: refused']])
  })
})

describe('the intervals', () => {
  it.each([
    ['$__interval $__interval_ms ${__rate_interval}', 15, 0, '15s 15000 60s'],
    ['rate(m[$__rate_interval])', 60, 0, 'rate(m[240s])'],
    ['rate(m[$__rate_interval])', 60, 10, 'rate(m[240s])'],
    ['rate(m[$__interval])', 60, 0, 'rate(m[120s])'],
    ['$__interval $__rate_interval $__range_ms', 15, 120, '120s 480s 3600000'],
  ])('fill %s at a scrape of %d s and a minimum step of %d s', (text, scrape, minStep, wanted) => {
    const own = intervalsFor([text], range, { scrape, minStep, utc: true })
    expect(fill(text, new Map(), { ...timeless, ...own.clock }).expr).toBe(wanted)
    expect(own.range).toEqual({ from: 0, to: 3600e3, step: own.clock.interval })
  })
  it('cover a long step', () => expect(intervalsFor([], { ...range, step: 300 }, { scrape: 15, utc: true }).clock.rateInterval).toBe(315))
  it('are measured on selectors', () => {
    expect(selectorsOf('label_replace(rate(a{b="}"}[1m]) / rate(c [1m]), "d", "", "e", "sd[a-z]{1}") or {f=~"g[0-9]"} # h[1m]')).toEqual(['a{b="}"}', 'c'])
  })
  it('are measured on bare names', () => {
    expect(selectorsOf('sum by (x) (a offset 5m) / on (y) group_left b:c > bool 1e3 * ${__range_s} or max(d) without (z) < Inf')).toEqual(['a', 'b:c', 'd'])
  })
  it('are measured beside an invalid selector', async () => {
    serve((asked) => !asked.get('query')!.includes('{!}') && ofUnion(30))
    expect(await Promise.all([['a{!}'], ['b']].map((exprs) => scrapeSeconds(exprs, 0)))).toEqual([60, 30])
  })
  it('of all panels are measured in one request', async () => {
    const server = serve(() => ofUnion(5, 119.99))
    expect(await Promise.all([['a{}'], ['a{}', 'b{}'], ['missing{}']].map((exprs) => scrapeSeconds(exprs, 0)))).toEqual([15, 120, 60])
    expect(server).toHaveBeenCalledOnce()
  })
})

describe('the expressions of a panel', () => {
  const questions = ['a{}', 'b{}'].map((expr, index) => ({ expr, index, range, at: 0, hasUnit: true }))
  it('share a request', async () => {
    const server = serve(() => ofUnion(7, 8))
    const results = (await askTogether(questions, signal)).map((a) => 'data' in a && [a.expr, a.data.result])
    expect(results).toEqual([['a{}', [{ metric: {}, value: [0, '7'] }]], ['b{}', [{ metric: {}, value: [0, '8'] }]]])
    expect(server).toHaveBeenCalledOnce()
  })
  it('fail one by one', async () => {
    serve((asked) => asked.get('query') === 'a{}' && ofUnion(7))
    expect((await askTogether(questions, signal)).map((a) => 'error' in a)).toEqual([false, true])
  })
})

describe('a number', () => {
  it('has any unit', () => {
    expect(['si:bit/s', 'suffix:°C', 'percentunit'].map((unit) => [formatNumber(1200, unit as Unit), isKnownUnit(unit)]))
      .toEqual([['1.2 kbit/s', true], ['1200 °C', true], ['1.2 k', false]])
    expect(formatNumber(new Date(2026, 0, 31, 12).getTime(), 'date' as Unit)).toBe('2026-01-31 12:00:00')
    expect([-9, 9].map((days) => formatNumber(Date.now() + days * 86400e3, 'ago' as Unit))).toEqual(['9 d ago', 'in 9 d'])
  })
  it('has the word of its first mapping', () => {
    const mappings = [{ missing: true, text: 'none' }, { from: 0, to: 0, text: 'off' }, { from: 0, text: 'on' }]
    expect([undefined, NaN, 0, 5, -1].map((v) => wordFor(mappings, v))).toEqual(['none', 'none', 'off', 'on', undefined])
  })
  it('is made of the points of the range', () => {
    expect(Object.fromEntries([...reducers.keys(), 'novel'].map((way) => [way, reduce(way, [2, 9, NaN, 1, 8])])))
      .toEqual({ mean: 5, sum: 20, min: 1, max: 9, first: 2, range: 8, diff: 6, delta: 15, last: 8, count: 5, novel: NaN })
  })
  it('shares a line with its neighbours', () => {
    const number = { ...newPanel(), layout: 'number' as const }
    expect(lines([number, number, newPanel(), newPanel(), number]).map((line) => line.length)).toEqual([2, 1, 1, 1])
  })
})

describe('sections', () => {
  const panels = [{ title: 'a', section: 'X' }, { title: 'b' }, { title: 'c', section: 'Y' }, { title: 'd' }]
  const outline = (all: typeof panels) => all.map((p) => (p.section ?? '') + p.title).join('')
  it('keep their headings while a panel moves', () => {
    expect(panels.map((_, i) => outline(movePanel(panels, i, 1)[0]))).toEqual(['XbaYcd', 'XaYbcd', 'XabYdc', 'XabYcd'])
    expect(panels.map((_, i) => outline(movePanel(panels, i, -1)[0]))).toEqual(['aXbYcd', 'XbaYcd', 'XabcYd', 'XabYdc'])
  })
  it('outlast their first panel', () => expect(outline(keepPanels(panels, (p) => p.title !== 'c'))).toBe('XabYd'))
})

it('an imported dashboard loses nothing in the editor', () => {
  const style = { name: 'n', unit: 'si:W', above: 0, reduce: 'mean', text: '{{v}}', mappings: [{ from: 0, to: 0, text: 'a' }, { missing: true, text: 'b' }] }
  const panel = { section: 's', collapsed: true, description: 'd', note: 'n', min_step: '$x', unit: 'date', styles: [style], queries: Array(40).fill('m') }
  const variable = x({ kind: 'list', title: 't', hidden: true, options: ['a'], regex: 'r', descending: true, multiple: true, first: true, all: '.*' })
  const content: Content = { variables: Array(40).fill(variable), panels: Array(60).fill(panel) }
  expect(toContent(decodeQuery(encodeQuery(toState(content))))).toMatchObject(content)
})
