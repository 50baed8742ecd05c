// Imported tables lead from a cluster to a pod, in the way of kube-prometheus's. They keep their sort, and an outage is red.
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, markedTexts, withServer } from './server.mjs'

const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })
const reads = (all, ...wanted) => eventually(async () => (await markedTexts(all)).join(' | ').replace(/\s+/g, ' ').trim(), ...wanted)
const rows = (page) => page.locator('.joined tbody tr')

const menu = (name, hide = 0) => ({ type: 'query', name, hide, query: `label_values(pod_bytes, ${name})` })
const dashboard = (uid, menus, ...panels) =>
  ({ uid, title: `Kubernetes / Compute Resources / ${uid}`, templating: { list: [{ type: 'datasource', name: 'datasource', query: 'prometheus' }, ...menus] }, panels })

const table = (label, heading, matchers, url) => ({
  type: 'table', title: 'Memory', options: { sortBy: [{ displayName: 'Usage', desc: true }] },
  targets: [{ refId: 'A', expr: `sum by (${label}) (pod_bytes{${matchers}})`, format: 'table', instant: true }],
  transformations: [{ id: 'organize', options: { renameByName: { [label]: heading, Value: 'Usage' } } }],
  fieldConfig: { overrides: [{ matcher: { id: 'byName', options: heading }, properties: [{ id: 'links', value: [{ url }] }] }] },
})
const stat = (title, expr) => ({
  type: 'stat', title, targets: [{ expr, instant: true }],
  fieldConfig: { defaults: { thresholds: { steps: [{ color: 'red', value: null }, { color: 'green', value: 1 }] } } },
})

const upper = '${datasource:queryparam}&var-cluster=$cluster'
const dashboards = {
  cluster: dashboard('Cluster', [menu('cluster')],
    table('namespace', 'Namespace', 'cluster="$cluster"', `/d/Namespace/x?${upper}&var-namespace=\${__data.fields.Namespace}`)),
  namespace: dashboard('Namespace', [menu('cluster', 2), menu('namespace')],
    table('pod', 'Pod', 'cluster="$cluster", namespace="$namespace"', `/d/Pod/x?${upper}&var-namespace=$namespace&var-pod=\${__data.fields.Pod}`)),
  pod: dashboard('Pod', [menu('cluster', 2), menu('namespace'), menu('pod')],
    stat('Memory', 'sum(pod_bytes{cluster="$cluster", namespace="$namespace", pod="$pod"})'), stat('Up', 'count(up{job="api"} == 1)')),
}

const now = Math.floor(Date.now() / 1000)
const range = `from=${now - 900}&to=${now - 30}`

async function send(s, method, path, body, headers) {
  const answer = await fetch(`${s.base}api/v1/${path}`, { method, body: JSON.stringify(body), headers })
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`)
}

async function aLinkNamesTheMissingDashboard(s) {
  const pods = [['a', 'shop', 'web', 1], ['b', 'batch', 'job', 2], ['b', 'shop', 'cart', 3], ['b', 'shop', 'web', 40]]
  await importMetrics(s, pods.map(([cluster, namespace, pod, value]) => `pod_bytes{cluster="${cluster}",namespace="${namespace}",pod="${pod}"} ${value} ${now - 60}`))
  await send(s, 'POST', 'import/grafana', dashboards.cluster)
  const page = await s.open()
  await s.go(page, `#/views?uid=Cluster&${range}`)
  await link(page, 'shop').click()
  await page.getByText('This link needs the Grafana dashboard with the uid Namespace').waitFor()
  for (const next of [dashboards.namespace, dashboards.pod]) await send(s, 'POST', 'import/grafana', next)
  // The links still find a dashboard after an edit has renamed it.
  const path = `views/${encodeURIComponent('Kubernetes - Compute Resources - Namespace')}`
  const { data } = await (await fetch(`${s.base}api/v1/${path}`)).json()
  await send(s, 'PUT', path, { ...data, name: 'Our namespaces' }, { 'If-Match': `"${data.version}"` })
}

const fromClusterToPod = (s) => eachLook(s, async (page, look) => {
  await s.go(page, `#/views?uid=Cluster&var-cluster=b&${range}`)
  await reads(rows(page), 'shop 43 | batch 2', 'the sorted namespaces')
  await look.check('links-cluster')
  await press(page, link(page, 'shop'))
  await reads(rows(page), 'web 40 | cart 3', 'the pods')
  await eventually(() => page.title(), 'Our namespaces · Varve', 'the tab')
  await press(page, link(page, 'web'))
  await reads(page.locator('.large-numbers b'), '40 | No data !', 'the pod, and an outage')
  s.check(page.url().includes(range), `the range is lost: ${page.url()}`)
  await look.check('links-pod')
  await page.goBack()
  await reads(rows(page), 'web 40 | cart 3', 'the way back')
  await press(page, page.locator('.view-head').getByRole('link', { name: 'Dashboards' }))
  await eventually(() => page.title(), 'Dashboards · Varve', 'the tab of the list')
})

async function searchByWords(s) {
  for (let i = 0; i < 6; i++) await send(s, 'POST', 'import/grafana', { ...dashboards.pod, uid: `other${i}`, title: `Other pod ${i}` })
  const page = await s.open()
  await s.go(page, '#/views')
  await page.getByLabel('Search dashboards').fill('pod kubernetes')
  await reads(page.locator('.views a'), 'Kubernetes - Compute Resources - Pod', 'the search')
}

export const links = (s) => withServer(s, {}, [aLinkNamesTheMissingDashboard, fromClusterToPod, searchByWords])
