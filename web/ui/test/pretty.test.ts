import { expect, test } from 'vitest'
import { pretty, tokenize } from '../src/promql/pretty'
import { parse } from '../src/promql/syntax'
import { allApplications } from '../src/overview/views/applications'
import { hostStates } from '../src/overview/views/node'

test('tokens have the kinds of the editor', () => {
  const tokens = tokenize('sum by (on) (rate(a:b{or!="#)\\""}[5m] offset 1h)) > 1e-3 # why')
  expect(tokens.filter((t) => t.kind).map((t) => `${t.kind} ${t.text}`)).toEqual([
    'function sum', 'keyword by', 'label on', 'function rate', 'label or', 'string "#)\\""', 'number 5m', 'keyword offset', 'number 1h',
    'keyword >', 'number 1e-3', 'comment # why',
  ])
})

test.each([
  ['sum(\n  up\n)', 'sum(up)'],
  ['first_metric > 1 and on (job) second or third * -1', 'first_metric > 1\nand on (job) second\nor third * -1'],
  ['a_rather_long_metric_name * -another_name', 'a_rather_long_metric_name\n* -another_name'],
  ['requests{code="500",job!="a name that is too long for it"}[2m]', 'requests{\n  code="500",\n  job!="a name that is too long for it"\n}[2m]'],
  ['topk(3, sum by (job, instance) (rate(a[$__interval])))', 'topk(\n  3,\n  sum by (job, instance) (\n    rate(a[$__interval])\n  )\n)'],
])('%j is formatted', (expr, wanted) => expect(pretty(expr, 30)).toBe(wanted))

test.each(['a # or b\n  or c', 'sum(a or  b', 'a  or b)', '(a  or b]', 'a{b="c  or (d"}', '('.repeat(9000) + ')'.repeat(9000)])(
  'text %# keeps its layout', (expr) => expect(pretty(expr, 4)).toBe(expr))

test('the parser finds the same tree after formatting', () => {
  const tree = (expr: string) => JSON.stringify(parse(expr), (key, value) => (key === 'from' || key === 'to' ? undefined : value))
  const { panels } = allApplications({ served: ['http_server_request_duration_seconds_count'], outgoing: [] })
  for (const written of [hostStates(true), ...panels.at(-1)!.queries, '1e+3-a offset -5m>=bool-2^b']) {
    const expr = written.replace(/\$__\w+/g, '5m')
    expect(parse(expr)).not.toBeNull()
    for (const width of [1, 44, 100]) expect(tree(pretty(expr, width))).toBe(tree(expr))
  }
})

test('random texts keep all their characters', () => {
  const parts = ['(', ')', '(a or b)', '{', '}', '[5m]', '"', '\\', '`', ' ', '\n', 'or', 'by', '-', ',', '1e', '#', '${', '😀', 'constructor']
  let seed = 1
  const pick = () => {
    seed = (seed * 48271) % 2147483647
    return parts[seed % parts.length]
  }
  for (let i = 0; i < 3000; i++) {
    const text = Array.from({ length: i % 12 }, pick).join('')
    expect(tokenize(text).map((t) => t.text).join('')).toBe(text)
    expect(pretty(text, 3).replace(/\s/g, '')).toBe(text.replace(/\s/g, ''))
  }
})
