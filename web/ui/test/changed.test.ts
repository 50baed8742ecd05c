import { expect, test } from 'vitest'
import { alertChangedLink } from '../src/changed/link'
import { details, measured, nowhere, sentence, type Finding } from '../src/changed/model'

const finding = (more: Partial<Finding>): Finding => ({ form: 'mean', kind: 'rose', labels: {}, query: '', before: 0.04, during: 0.5, points: [], ...more })

test('a finding is a sentence', () => {
  expect(sentence(finding({}), 'seconds')).toBe('The mean rose from 40 ms to 500 ms (13 times as much).')
  expect(sentence(finding({ kind: 'fell', during: 0.03 }), 'seconds')).toBe('The mean fell from 40 ms to 30 ms (−25\u00a0%).')
  expect(sentence(finding({ before: 0 }), 'seconds')).toBe('The mean rose from 0 s to 500 ms.')
  expect(sentence(finding({ kind: 'fell' }), 'seconds')).toBe('The mean fell against its trend: 40 ms before, and 500 ms in the range.')
  expect(sentence(finding({ kind: 'appeared', before: null }), 'seconds')).toBe('These series are new. The mean is 500 ms.')
  expect(details(finding({ share: 0.9, peers: { label: 'pod', count: 3, first: ['a', 'b'] } })))
    .toEqual(['The same happened in pod a, b and 1 more.', 'Together they explain 90 % of the change.'])
})

test('figures of another query than the user wrote are named', () => {
  expect(measured('up == 0', finding({ query: 'avg(up)' }))).toBe('avg(up)')
  expect(measured('(sum(a)/sum(b))', finding({ query: 'sum(a) / sum(b)' }))).toBeUndefined()
})

test('an expression without values is not called unchanged', () => {
  expect([null, finding({ kind: 'steady' })].map(nowhere)).toEqual(['There are no values to compare.', 'No label value changed.'])
})

test('the range of an alert begins before it, and ends after half an hour', () => {
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 3700e3)).toBe('#/changed?expr=up&start=3480&end=3700')
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 9000e3)).toBe('#/changed?expr=up&start=3480&end=5400')
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 9000e3, 'shop')).toBe('#/changed?expr=up&start=3480&end=5400&job=shop')
})
