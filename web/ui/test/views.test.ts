import { describe, expect, it } from 'vitest'
import { filterBy } from '../src/promql/rewrite'
import { parse, selectors } from '../src/promql/syntax'
import { decodeQuery, encodeQuery, newPanel } from '../src/shared/route'
import { figureText, type Column } from '../src/graph/figure'
import { badness, joinRows } from '../src/graph/figures'
import { labelsApart } from '../src/graph/identity'
import { findDeployments } from '../src/overview/views/deployments'
import { chosenTwin } from '../src/overview/views/hosts'
import { allHosts, oneHost } from '../src/overview/views/node'
import { services } from '../src/overview/views/services'
import type { Labels, Point } from '../src/shared/api'
import { toContent, toState } from '../src/graph/saved'
import { choose, fill, timeless, unfill, withMetric } from '../src/graph/variables'

const host = (...values: string[]) => new Map([['host', values]])

describe('a variable', () => {
  it('matches exactly its values, whichever characters they have', () => {
    const pieces = [...'"\'`\\.*|()[]{}^$#\né', '$&', '$host', '$__window', '"} or up{a="']
    for (const value of pieces.flatMap((piece) => [piece + piece, `\\${piece}`])) {
      const matchers = (text: string, ...values: string[]) => selectors(parse(fill(text, host(...values)).expr)!).flatMap((s) => s.matchers)
      expect(matchers("m{a='$host'}", value)).toMatchObject([{ op: '=', value }])
      const found = matchers('m{a=`.${host}`}', value, 'b')
      expect(found).toMatchObject([{ op: '=~' }])
      const pattern = new RegExp(`^(?:${found[0].value})$`)
      expect([`.${value}`, '.b', 'xb', '.xx', '.'].filter((text) => pattern.test(text))).toEqual([`.${value}`, '.b'])
    }
  })
  it('keeps a negation and the pattern around it', () => {
    expect(fill('m{a!="$host", b=~"$host:.*"}', host('x', 'y')).expr).toBe('m{a!~"(?:x|y)", b=~"(?:x|y):.*"}')
  })
  it('stands only in matchers', () => {
    const text = 'label_replace($host{a="$hosts"}, "a", "$host $__window", "", "") # a="$host"'
    expect(fill(text, host('x')).expr).toBe(text)
  })
  it('takes the metric that uses it, but only while it is new', () => {
    const match = (match?: string) => withMetric({ name: 'host', label: 'a', match }, ['up{a="$hosts"} or {a="$host"}', 'rate(m{a="${host}"}[5m])']).match
    expect([match(''), match('mine'), match()]).toEqual(['m', 'mine', undefined])
  })
  it('survives a rewrite', () => {
    const { expr, sources } = fill('rate(m{a="$host"}[$__window])', host('x'), { ...timeless, step: 900 })
    expect(expr).toBe('rate(m{a="x"}[900s])')
    expect(unfill(filterBy(expr, 'b', 'x'), sources)).toBe('rate(m{b="x", a="$host"}[$__window])')
  })
  it('loses its choice with the variable that it depends on', () => {
    const all = Object.entries({ a: '', b: '{a="$a"}', c: '{b="${b}"}', d: '' }).map(([name, match]) => ({ name, label: name, match, values: ['x'] }))
    expect(choose(all, 'a', ['y']).map((v) => v.values)).toEqual([['y'], [], [], ['x']])
  })
})

describe('a view', () => {
  it('that is built in loses nothing in a copy', () => {
    for (const content of [oneHost({ site: '' }), allHosts(['site']), { ...services, deployments: 'build_info' }]) {
      expect(toContent(decodeQuery(encodeQuery(toState(content))))).toMatchObject(content)
    }
  })
  it('has no field that an older leader refuses, unless it uses one', () => {
    expect(JSON.stringify(toContent(decodeQuery(new URLSearchParams('e0=up&variables=[]&s0=[{'))))).not.toMatch(/variables|layout|styles|link|deployments/)
  })
  it('drops the style of an empty expression', () => {
    const panels = [{ ...newPanel(''), more: ['b'], styles: [{ name: 'A' }, { name: 'B' }] }]
    expect(toContent({ ...toState({ panels: [] }), panels }).panels[0].styles).toEqual([{ name: 'B' }])
  })
  it('ranks marks by their column, and other rows by their nearest limit', () => {
    const readings = (all: Record<string, number>) => Object.entries(all).map(([name, value]) => ({ labels: { name }, value }))
    const columns: Column[] = [
      { index: 0, unit: 'short', below: 1, readings: readings({ down: 0, calm: 1 }) },
      { index: 1, unit: 'ratio', above: 0.9, readings: readings({ calm: 0.1, warm: 0.8, full: 5, blank: NaN }) },
    ]
    expect(joinRows(columns).sort((a, b) => badness(columns, b) - badness(columns, a)).map((r) => r.text)).toEqual(['down', 'full', 'warm', 'calm', 'blank'])
  })
})

describe('availability', () => {
  const values = [1, 0, 0.99999, 0.57]
  const column: Column = { index: 0, unit: 'ratio', below: 0.99, readings: values.map((value, i) => ({ labels: { i: String(i) }, value })) }
  it('ranks the lowest first, and hides no outage by rounding', () => {
    const rows = joinRows([column]).sort((a, b) => badness([column], b) - badness([column], a))
    expect(rows.map((r) => figureText(column, r.values[0]!))).toEqual(['0 %', '57 %', '99.99 %', '100 %'])
  })
})

describe('hosts that share an instance', () => {
  const twins: Labels[] = [{ instance: 'n', job: 'b', 'site.name': 'b', zone: 'b' }, { instance: 'n', job: 'a' }]
  it('differ in as few labels as needed', () => {
    expect(labelsApart(twins)).toEqual(['site.name'])
    expect(labelsApart([...twins, { instance: 'n', job: 'c' }])).toEqual(['job'])
    expect(labelsApart([{ instance: 'a', site: 'a' }, { instance: 'b', site: 'b' }])).toEqual([])
  })
  it('stay apart when only one is left', () => {
    const address = new URLSearchParams('var-instance=n&var-site=gone&var-job=redis&var-device=sda')
    expect(chosenTwin({ labels: ['instance', 'job', 'site'], twins: [] }, address)).toEqual({ site: 'gone' })
  })
  it('are opened one at a time', () => {
    const chosen = (address: string) => chosenTwin({ first: 'n', labels: [], twins }, new URLSearchParams(address))
    expect(['', 'var-instance=n&var-site_name=b', 'instance=other'].map(chosen)).toEqual([{ 'site.name': '' }, { 'site.name': 'b' }, {}])
  })
})

describe('a deployment', () => {
  // Each character is the value at one step.
  const found = (...versions: string[]) => findDeployments(versions.map((text, i) => ({
    metric: { version: `v${i + 1}` }, values: [...text].map((value, time): Point => [time, value]).filter(([, value]) => value !== ' '),
  })), 1).map((d) => `${d.time} ${d.names}`)
  it('is a changed value, also across a gap', () => expect(found('1122 3')).toEqual(['2 v1', '5 v1']))
  it('is a new series, and the return to an old one', () => expect(found('111  11', '  1111')).toEqual(['2 v2', '5 v1']))
  it('is neither the first sample nor the end of an outage', () => expect(found('  11  11', '  11  11')).toEqual([]))
})
