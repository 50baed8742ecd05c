// Keeps the queries of the dashboard Kubernetes in kubernetes.json.gz, which server/kubernetesview_test.go sends to a node.
// REWRITE=1 npm test renews the file.
import { readFileSync, writeFileSync } from 'node:fs'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { toContent, toState } from '../src/graph/saved'
import { kubernetes } from '../src/overview/views/kubernetes/levels'
import { levels } from '../src/overview/views/kubernetes/pods'
import { decodeQuery, encodeQuery } from '../src/shared/route'

const write = (level, clusters = [''], node = true) => kubernetes(level, { clusters, cadvisor: { container: true, node } })

// Each name has two queries: with the label node on the series of cAdvisor, and without it.
test('the tests of the server have the current queries', () => {
  const queries = {}
  const add = (name, query) => (queries[name] ??= []).push(query)
  for (const node of [true, false]) {
    for (const level of levels) {
      const { panels, deployments, variables } = write(level, [''], node)
      for (const p of panels) p.queries.forEach((query, i) => add(`${level}: ${p.title}${p.layout ? '' : ' graph'}: ${p.styles[i].name}`, query))
      for (const v of variables.filter((menu) => menu.kind === 'query')) add(`${level}: menu ${v.name}`, v.match)
      if (deployments) add(`${level}: rollouts`, deployments)
    }
  }
  expect(Object.values(queries).filter((both) => both.length !== 2)).toEqual([])
  const file = new URL('kubernetes.json.gz', import.meta.url)
  if (process.env.REWRITE) writeFileSync(file, gzipSync(JSON.stringify(queries), { level: 9 }))
  expect(JSON.parse(gunzipSync(readFileSync(file))), 'run REWRITE=1 npm test').toEqual(queries)
})

test.each(levels)('a copy of the level %s loses nothing', (level) => {
  const content = JSON.parse(JSON.stringify(write(level)))
  expect(toContent(decodeQuery(encodeQuery(toState(content))))).toMatchObject(content)
})

test('the menu of clusters is hidden without the label, and offers a cluster that lacks it beside others', () => {
  const menu = (clusters) => write('cluster', clusters).variables[0]
  expect(menu(['']).hidden).toBe(true)
  expect(menu(['a']).hidden).toBeUndefined()
  expect(menu(['', 'a']).options).toEqual(['', 'a'])
})
