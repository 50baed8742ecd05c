import { expect, test } from 'vitest'
import { joinRows } from '../src/graph/figures'
import { inBucketOrder } from '../src/shared/buckets'
import { listGroups, type Group } from '../src/shared/rules'

const bounds = ['+Inf', '0.005', '0.1', '0.5', '10', '2.5']
const sorted = ['0.005', '0.1', '0.5', '2.5', '10', '+Inf']

test('the buckets of each histogram go by their bounds', () => {
  const readings = ['a', 'b'].flatMap((job) => bounds.map((le) => ({ labels: { job, le }, value: 1 })))
  const wanted = ['a', 'b'].flatMap((job) => sorted.map((le) => ({ job, le })))
  expect(inBucketOrder(readings).map((r) => r.labels)).toEqual(wanted)
  expect(joinRows([{ index: 0, unit: 'short', readings }]).map((r) => r.labels)).toEqual(wanted)
})

test('series that are no buckets keep their order', () => {
  const all = [{ labels: { le: 'z' } }, { labels: { le: '2' } }, { labels: { le: '1' } }]
  expect(inBucketOrder(all)).toEqual(all)
})

test("the page Rules lists the user's groups before built-in ones that work", () => {
  const group = (file: string, health = 'ok') => ({ name: 'g', file, rules: [{ name: 'r', query: 'up', health }] }) as Group
  const listed = listGroups([group('builtin:hosts'), group('builtin:broken', 'err'), group('shop.yml')], '', '')
  expect(listed.map((g) => g.file)).toEqual(['builtin:broken', 'shop.yml', 'builtin:hosts'])
})
