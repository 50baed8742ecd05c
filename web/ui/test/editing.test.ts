import { describe, expect, it } from 'vitest'
import type { GraphLine } from '../src/graph/answers'
import { thresholdLines } from '../src/graph/looks'
import { toState } from '../src/graph/saved'
import { keepPanels } from '../src/graph/sections'
import { readBound } from '../src/metrics/query/bounds'
import { commonUnit, namedVariables, toSaved, withKind, withUnit } from '../src/overview/views/edit/draft'
import { Conflict, merge, type Named } from '../src/graph/merge'
import type { SavedPanel } from '../src/shared/view'

// board reads "a One:b" as the panel a, and the panel b that begins the section One.
const board = (text: string, more = {}): Named => ({
  name: 'Shop', ...more,
  panels: text.split(' ').map((word) => word.split(':')).map(([first, query]) => (query ? { queries: [query], section: first } : { queries: [first] })),
})

describe('two changes of a dashboard', () => {
  it.each([
    ['different panels', 'a b c', 'a B c', 'A b c', 'A B c'],
    ['an edit and a removal before it', 'a b c', 'a b C', 'b c', 'b C'],
    ['an edit and a new order', 'a b c', 'A b c', 'c b a', 'c b A'],
    ['two additions', 'a', 'a x', 'a y', 'a y x'],
    ['a duplicate and an addition', 'a b', 'a a b', 'x a b', 'x a a b'],
    ['an edit of a duplicate', 'a a b', 'a X b', 'a a B', 'a X B'],
    ['an edit of a panel that has got the heading', 'One:a b', 'One:a B', 'One:b', 'One:B'],
    ['a removal that hands on the heading', 'One:a b', 'One:b', 'One:a B', 'One:B'],
    ['the undo of a removal beside an edit', 'a c', 'a b c', 'A c', 'A b c'],
    ['the undo of the removal of a section', 'a Two:c', 'a One:b Two:c', 'a Two:C', 'a One:b Two:C'],
  ])('are both kept: %s', (_, base, mine, theirs, wanted) => expect(merge(board(base), board(mine), board(theirs))).toEqual(board(wanted)))

  it.each([['a B', 'a X'], ['a B', 'a'], ['a', 'a X'], ['b a', 'a X']])('conflict in one panel: %s and %s', (mine, theirs) =>
    expect(() => merge(board('a b'), board(mine), board(theirs))).toThrow(Conflict))

  it('keep each setting apart', () => {
    expect(merge(board('a'), board('a', { from: 'now-6h' }), board('A', { refresh: '5s' }))).toEqual(board('A', { from: 'now-6h', refresh: '5s' }))
    expect(() => merge(board('a'), board('a', { from: 'now-6h' }), board('a', { from: 'now-2h' }))).toThrow('range')
  })

  it('take no heading without a panel along', () => {
    const base = board('a One:b')
    expect(merge(base, { ...base, panels: keepPanels(base.panels, (p) => !p.section) }, base)).toEqual(board('a'))
  })
})

describe('an edited panel', () => {
  const imported: SavedPanel = {
    title: 'Pods', queries: ['a', 'b'], show: 'table', layout: 'columns', link: '/node', section: 'One', collapsed: true, description: 'd', note: 'n',
    no_data: 'none', width: 12, min_step: '1m', min_interval: '2m', interval_factor: 2, min: 0, soft_max: 5, legend: ['max'], series: [{ names: ['*'], hidden: true }],
    styles: [{ unit: 'bytes', join: 'pod', steps: [{ level: 'bad' }, { from: 1, level: 'normal' }], mappings: [{ missing: true, text: '-' }] }, { unit: 'ratio' }],
    columns: [{ label: 'pod', link: { uid: 'u', variables: { pod: '{{pod}}' } } }, { query: 1 }], sort: { query: 1, descending: true },
  }
  const [panel] = toState({ panels: [imported] }).panels
  it('keeps every field, also through another kind', () => {
    expect(toSaved(panel)).toMatchObject(imported)
    expect(toSaved(withKind(panel, 'Graph'))).toMatchObject({ ...imported, show: undefined, layout: undefined })
  })
  it('renumbers its columns when an expression is emptied', () =>
    expect(toSaved({ ...panel, expr: '' })).toMatchObject({ queries: ['b'], columns: [{ label: 'pod' }, { query: 0 }], sort: { query: 0 } }))
  it('gives a chosen unit to all expressions', () => expect([panel, withUnit(panel, 'seconds')].map(commonUnit)).toEqual([undefined, 'seconds']))
})

it('draws the thresholds of the expressions that have lines', () => {
  const lines = [{ index: 0, unit: 'ratio' }, { index: 2, unit: 'bytes', mirror: true }] as GraphLine[]
  expect(thresholdLines(lines, { styles: [{ steps: [{ level: 'bad' }, { from: 1, level: 'warning' }, { from: 2, level: 'normal' }] }, { above: 3 }, { above: 4 }] })).toEqual([
    { value: 1, level: 'bad', unit: 'ratio' }, { value: 2, level: 'warning', unit: 'ratio' }, { value: -4, level: 'bad', unit: 'bytes' },
  ])
})

it('makes menus of the variables in matchers', () => {
  expect(namedVariables(['up{job=~"$job", instance="${host}"} + x{job=~"$job"}', 'rate(x[$__interval])'])).toEqual([
    { name: 'job', label: 'job', kind: 'label', match: 'up', multiple: true }, { name: 'host', label: 'instance', kind: 'label', match: 'up' },
  ])
})

it.each([
  ['20%', 'ratio', 0.2], ['20 %', 'percent', 20], ['0.2', 'ratio', 0.2], ['150%', 'ratio', 1.5], ['500ms', 'seconds', 0.5], ['2s', 'milliseconds', 2000],
  ['2GiB', 'bytes', 2 ** 31], ['1.5 kW', 'si:W', 1500], ['-5°C', 'suffix:°C', -5], ['5k', 'short', 5000], [' ', 'short', undefined],
  ['20', 'ratio', expect.stringContaining('means 2000 %')], ['20%', 'bytes', expect.stringContaining('such as 2GiB')], ['many', 'short', expect.any(String)],
])('reads the bound %j in the unit %s', (text, unit, wanted) => expect(readBound(text, unit)).toEqual(wanted))
