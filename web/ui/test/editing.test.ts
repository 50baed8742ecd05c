import { describe, expect, it } from 'vitest'
import type { GraphLine } from '../src/graph/answers'
import { thresholdLines } from '../src/graph/looks'
import { toState } from '../src/graph/saved'
import { keepPanels } from '../src/graph/sections'
import { readBound } from '../src/metrics/query/bounds'
import { commonUnit, namedVariables, toSaved, withKind, withUnit } from '../src/overview/views/edit/draft'
import { merge, type Named } from '../src/graph/merge'
import { withIDs } from '../src/graph/panelids'
import { Conflict } from '../src/shared/form'
import type { SavedPanel } from '../src/shared/view'

// board reads "a One:b" as the panel a, and the panel b that begins the section One. A is the panel a after an edit, and so is a!.
// a2 is a copy of a, with an id of its own.
const panelOf = (word: string) => ({ id: word.toLowerCase().replace('!', ''), queries: [word.replace('2', '')] })
const board = (text: string, more = {}): Named => ({
  name: 'Shop', ...more,
  panels: text.split(' ').map((word) => word.split(':')).map(([first, panel]) => (panel ? { ...panelOf(panel), section: first } : panelOf(first))),
})

describe('two changes of a dashboard', () => {
  it.each([
    ['different panels', 'a b c', 'a B c', 'A b c', 'A B c'],
    ['an edit and a removal before it', 'a b c', 'a b C', 'b c', 'b C'],
    ['an edit and a new order', 'a b c', 'A b c', 'c b a', 'c b A'],
    ['two additions', 'a', 'a x', 'a y', 'a y x'],
    ['a duplicate and an addition', 'a b', 'a a2 b', 'x a b', 'x a a2 b'],
    ['an edit of a duplicate', 'a a2 b', 'a A2 b', 'a a2 B', 'a A2 B'],
    ['two removals of a duplicate', 'a a2', 'a', 'a', 'a'],
    ['a new order and an edit between its ends', 'a b c', 'c b a', 'a B c', 'c B a'],
    ['a new order, an addition and a removal', 'a b c d', 'd c b a', 'a x b d', 'd b a x'],
    ['a move past a heading and an edit', 'a One:b c', 'One:a b c', 'A One:b c', 'One:A b c'],
    ['a repeated addition', 'a', 'a x', 'a x y', 'a x y'],
    ['an edit of a panel that has got the heading', 'One:a b', 'One:a B', 'One:b', 'One:B'],
    ['a removal that hands on the heading', 'One:a b', 'One:b', 'One:a B', 'One:B'],
    ['the undo of a removal beside an edit', 'a c', 'a b c', 'A c', 'A b c'],
    ['the undo of the removal of a section', 'a Two:c', 'a One:b Two:c', 'a Two:C', 'a One:b Two:C'],
  ])('are both kept: %s', (_, base, mine, theirs, wanted) => expect(merge(board(base), board(mine), board(theirs))).toEqual(board(wanted)))

  it.each([['a B', 'a b!'], ['a B', 'a'], ['a', 'a B']])('conflict in one panel: %s and %s', (mine, theirs) =>
    expect(() => merge(board('a b'), board(mine), board(theirs))).toThrow(Conflict))

  it.each([['a', 'a A2'], ['a a2!', 'a A2']])('never take the original for its copy: %s and %s', (mine, theirs) =>
    expect(() => merge(board('a a2'), board(mine), board(theirs))).toThrow(Conflict))

  it('conflict in the order', () => expect(() => merge(board('a b c'), board('b a c'), board('a c b'))).toThrow('order'))

  it.each([['a B c', 'A b! c', 'A B c'], ['a B c', 'A c', 'A B c'], ['b a c', 'A c b', 'b A c']])('end with mine by force: %s and %s', (mine, theirs, wanted) =>
    expect(merge(board('a b c'), board(mine), board(theirs), { force: true })).toEqual(board(wanted)))

  it.each([['a b!'], ['a b']])('are one if the same form has sent the other: %s', (mine) =>
    expect(merge(board('a b'), board(mine), board('a B'), { sent: [board('a B')] })).toEqual(board(mine)))

  it('keep each setting apart', () => {
    expect(merge(board('a'), board('a', { from: 'now-6h' }), board('A', { refresh: '5s' }))).toEqual(board('A', { from: 'now-6h', refresh: '5s' }))
    expect(() => merge(board('a'), board('a', { from: 'now-6h' }), board('a', { from: 'now-2h' }))).toThrow('range')
  })

  it('take no heading without a panel along', () => {
    const base = board('a One:b')
    expect(merge(base, { ...base, panels: keepPanels(base.panels, (p) => !p.section) }, base)).toEqual(board('a'))
  })
})

it('names panels without an id after their place', () => {
  const ids = (given: (string | undefined)[]) => withIDs({ panels: given.map((id) => ({ id, queries: ['up'] })) }).panels.map((p) => p.id)
  expect(ids([undefined, undefined])).toEqual(['p1', 'p2'])
  expect(ids([undefined, 'p1', 'x', 'x'])).toEqual(['p1+', 'p1', 'x', 'p4'])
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
  ['1,5', 'short', expect.stringContaining('comma')],
])('reads the bound %j in the unit %s', (text, unit, wanted) => expect(readBound(text, unit)).toEqual(wanted))
