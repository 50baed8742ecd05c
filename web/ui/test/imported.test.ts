import { expect, it } from 'vitest'
import type { Column } from '../src/graph/figure'
import { joinRows } from '../src/graph/figures'
import { fill, timeless } from '../src/graph/variables'
import type { Labels } from '../src/shared/api'

// Each series has the place of its column as its value.
function rowsOf(join: string | undefined, ...columns: Labels[][]) {
  const all = columns.map((series, index): Column => ({ index, join, unit: 'short', readings: series.map((labels) => ({ labels, value: index })) }))
  return joinRows(all).map((row) => `${row.text}: ${row.values.join()}`)
}

it('joins the rows of a table only if it asks for that', () => {
  const guests = [[{ id: 'a', name: 'web' }], [{ id: 'a' }, { id: 'b' }]]
  for (const join of ['id', '*']) expect(rowsOf(join, ...guests)).toEqual(['a web: 0,1', 'b: ,1'])
  expect(rowsOf(undefined, ...guests)).toHaveLength(3)
})

it('loses no value or label in a join', () => {
  expect(rowsOf('id', [{ id: 'a' }], [{ id: 'a', disk: 'x' }, { id: 'a', disk: 'y' }])).toEqual(['x a: 0,1', 'y a: 0,1'])
  expect(rowsOf('id', [{ id: 'a', job: 'x' }], [{ id: 'a', job: 'y' }])).toEqual(['a x, y: 0,1'])
  expect(rowsOf('id', [{ job: 'x' }], [{ job: 'y' }])).toHaveLength(2)
})

it.each([[60, 10], [3600, 120], [6 * 3600, 600], [86400, 3600]])('gives a range of %d s the auto interval %d s', (range, want) => {
  const filled = fill('m[$i]', new Map([['i', ['$__auto_30_10']]]), { ...timeless, to: range * 1000 }, [{ name: 'i', label: '', kind: 'list' }])
  expect(filled.expr).toBe(`m[${want}s]`)
})
