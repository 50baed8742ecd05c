import { expect, test } from 'vitest'
import { cellLink, type Place } from '../src/graph/links'
import { toContent, toState } from '../src/graph/saved'
import { decodeQuery, encodeQuery } from '../src/shared/route'
import type { Content, Link } from '../src/shared/view'

const place: Place = {
  from: '100', to: 'now-5m',
  variables: [
    { name: 'cluster', label: 'cluster', hidden: true }, { name: 'env', label: 'env', multiple: true, values: ['a', 'b'] },
    { name: 'zone', label: 'zone', multiple: true }, { name: 'pod', label: 'pod' },
  ],
  bindings: new Map([['cluster', ['c']], ['env', ['a', 'b']], ['zone', ['x', 'y']], ['pod', ['old']]]),
}
const rest = 'from=100&to=now-5m'

test.each<[Link | string, string]>([
  ['Pods & more', `name=Pods+%26+more&var-env=a&var-env=b&var-zone=&var-pod=p%261&var-k8s_node=n&${rest}`],
  [{ uid: 'u', variables: { c: '$cluster', pod: '{{pod}}:80', env: '$__all' } }, `uid=u&var-env=&var-zone=&var-pod=p%261%3A80&var-c=c&${rest}`],
  [{ dashboard: '/kubernetes-pod', variables: { pod: '{{lacking}}' } }, `builtin=kubernetes-pod&var-env=a&var-env=b&var-zone=&var-pod=old&${rest}`],
  ['/node', 'builtin=node&var-pod=p%261&var-k8s_node=n'],
])('the link %j passes on the range and the menus', (link, want) => {
  expect(cellLink(link, { pod: 'p&1', 'k8s.node': 'n' }, { atMs: Date.now(), place })).toBe(`#/views?${want}`)
})

test('on the Query page, a link has the range of its table', () => {
  expect(cellLink('a', {}, { atMs: 900e3, rangeMs: 600e3 })).toBe('#/views?name=a&from=300&to=900')
  expect(cellLink('a', {}, { atMs: Date.now(), rangeMs: 6 * 3600e3 })).toBe('#/views?name=a&from=now-6h&to=now')
})

test('an edit keeps the links and the sort, also without an earlier expression', () => {
  const link = { uid: 'u', variables: { pod: '{{pod}}' } }
  const content: Content = {
    panels: [{ queries: ['', 'b'], show: 'table', layout: 'columns', columns: [{ query: 1, link }], sort: { query: 1, descending: true }, no_data: 'None.' }],
  }
  expect(toContent(decodeQuery(encodeQuery(toState(content)))).panels[0])
    .toMatchObject({ queries: ['b'], columns: [{ query: 0, link }], sort: { query: 0, descending: true }, no_data: 'None.' })
})
