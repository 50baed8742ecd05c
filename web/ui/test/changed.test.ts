import { expect, test } from 'vitest'
import { alertChangedLink } from '../src/shared/changedlink'
import { details, measured, nowhere, sections, sentence, series, type Finding } from '../src/metrics/changed/model'

const finding = (more: Partial<Finding>): Finding => ({
  form: 'mean', kind: 'rose', template: 'From {before} to {during}.', labels: {}, query: '', before: 0.04, during: 0.5, points: [], ...more,
})

test('a finding is shown once, with its job', () => {
  const [a, b, c, d, e] = [...'abcde'].map((query) => finding({ query, daily: query === 'e' }))
  expect(sections({ findings: [a, b, c, d], labels: [a], rollouts: [b], metrics: [c, d, e] }))
    .toEqual({ causes: [a, b, c], leads: [], alternatives: [], others: [d], daily: [e] })
  expect(sections({ findings: [], leads: [a], labels: [a], rollouts: [], metrics: [d] })).toEqual({ causes: [], leads: [a], alternatives: [], others: [d], daily: [] })
  const wider = finding({ query: 'w', alternative: 'wider' })
  expect(sections({ findings: [a], leads: [a, b, wider], labels: [a], rollouts: [], metrics: [] })).toMatchObject({ leads: [b], alternatives: [wider] })
  expect(series(finding({ metric: 'm', job: 'j', within: 'pod=~"a|b"' }))).toBe('job="j", pod=~"a|b"')
})

test('a sentence gets units and times', () => {
  const said = (more: Partial<Finding>) => sentence(finding(more), 'seconds', String)
  expect(said({})).toBe('From 40 ms to 500 ms (13 times as much).')
  expect(said({ during: 0.03 })).toBe('From 40 ms to 30 ms (−25\u00a0%).')
  expect(said({ template: 'It reached {last}.', points: [1, 0] })).toBe('It reached 0 s.')
  expect(said({ during: 0.00012 })).toContain('(−99.7\u00a0%)')
  expect(said({ before: 0 })).toBe('From 0 s to 500 ms.')
  expect(said({ template: '{before}, and {during}.', before: null })).toBe('no value, and 500 ms.')
  expect(said({ template: 'Between {from} and {until}.', rollout: { from: 1, until: 2 } })).toBe('Between 1 and 2.')
  expect(details(finding({ share: 0.9, peers: { label: 'pod', count: 3, first: ['a', 'b'] } })))
    .toEqual(['The same happened in pod a, b and 1 more.', 'Together they explain 90 % of the change.'])
})

test('figures of another query than the user wrote are named', () => {
  expect(measured('up == 0', finding({ query: 'avg(up)' }))).toBe('avg(up)')
  expect(measured('(sum(a)/sum(b))', finding({ query: 'sum(a) / sum(b)' }))).toBeUndefined()
})

test('an expression without values is not called unchanged', () => {
  expect([null, finding({ kind: 'steady' })].map(nowhere)).toEqual(['There are no values to compare.', expect.stringMatching(/leads and not causes/)])
})

test('the range of an alert begins before it, and ends after half an hour', () => {
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 3700e3)).toBe('#/changed?expr=up&start=3480&end=3700')
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 9000e3)).toBe('#/changed?expr=up&start=3480&end=5400')
  expect(alertChangedLink('up', '1970-01-01T01:00:00Z', 9000e3, { job: 'shop' })).toBe('#/changed?expr=up&start=3480&end=5400&job=shop')
})
