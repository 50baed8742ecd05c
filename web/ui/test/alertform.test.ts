import { expect, test } from 'vitest'
import { draftOf, obstacle, ruleOf } from '../src/alerting/draft'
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

test.each(['', 'b', '90%', '1 or b', '1 #', 'NaN'])('%j is no threshold', (threshold) => {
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
