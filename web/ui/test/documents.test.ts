import { expect, test } from 'vitest'
import { namesID } from '../src/data/browse/document'
import { planText } from '../src/data/browse/explain'
import { traits } from '../src/data/documents/documents'
import { policyText } from '../src/data/keyspaces/keys'

test('a plan is one line', () => {
  const scan = (index: string) => ({ index, fields: [{ path: 'age', bounds: ['[1, 1]', '(5, 9]'] }] })
  expect(planText({ kind: 'collection scan', sorts: true, scans: [scan('_id_')] })).toBe('collection scan, then a sort')
  expect(planText({ kind: 'union', sorts: false, scans: [scan('a'), scan('b')] })).toBe('union of a (age [1, 1] (5, 9]) and b (age [1, 1] (5, 9])')
})

test('an index that expires at once says so', () => {
  expect(traits({ name: 'a', key: {}, state: 'ready', progress: 1, entries: 0, bytes: 0, uses: 0, unique: true, expireAfterSeconds: 0 })).toMatch(/^unique, expires after 0/)
})

test('a policy shows sizes with units', () => {
  expect(policyText({ engine: 'disk', watch: true, watch_bytes: 64 << 20, rate: 1024 })).toBe('watch, watch_bytes 64 MiB, rate 1024')
})

test.each([
  ['{"_id": 1}', true], ['{a: {b: 1}, _id : 1}', true], ["{ '_id': 1}", true], ['{"a": "}", "_id": 1}', true],
  ['{item: {_id: 1}}', false], ['{"note": ", _id: 1"}', false], ['{user_id: 1}', false],
])('finds whether %s names its _id', (text, names) => expect(namesID(text)).toBe(names))
