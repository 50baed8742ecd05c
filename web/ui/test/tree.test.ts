import { expect, test } from 'vitest'
import { addStep, nameText, partialText, patternBytes, totalText, unlisted, type Level } from '../src/data/browse/level'

const step = (names: string[], more: Partial<Level> = {}): Level => ({
  names: names.map((n) => ({ name64: btoa(n), group: n.endsWith(':'), keys: 1, bytes: 10, row: { key: n, type: 'string' } })),
  keys: names.length, bytes: 10 * names.length, measure: 'memory', warnings: [], ...more,
})

test('steps add up to the first names, and a partial sum says so', () => {
  const first = addStep(undefined, step(['z:', 'b', 'c'], { next: 'x', searched: 0.999, warnings: ['old'] }), 3)
  expect(totalText(first)).toBe('at least 3 keys, 30 B of memory')
  expect(partialText(first)).toContain('99.9 %')
  const sum = addStep(first, step(['z:', '\xff:', 'a']), 3)
  expect(sum.names.map((n) => [nameText(n), n.keys, Boolean(n.row)])).toEqual([['z:', 2, false], ['\\xff:', 1, true], ['a', 1, true]])
  expect([totalText(sum), unlisted(sum), sum.warnings]).toEqual(['6 keys, 60 B of memory', 2, ['old']])
})

test('a pattern keeps its quoting', () => {
  expect(String.fromCharCode(...patternBytes(String.raw`\*\\x41\x41`))).toBe(String.raw`\*\\x41A`)
})
