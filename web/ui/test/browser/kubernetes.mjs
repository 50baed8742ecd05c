// The built-in dashboard Kubernetes on the recording of a real node, from what is broken to a pod that is gone.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, markedTexts, withServer } from './server.mjs'

const recording = fileURLToPath(new URL('../../../../internal/kubetest/testdata/scenarios.jsonl.zst', import.meta.url))
const troubleBegins = Date.UTC(2027, 0, 4, 14, 20, 30) / 1000
const minutes = (from, to) => `from=${troubleBegins + 60 * from}&to=${troubleBegins + 60 * to}`
const pod = 'cart-696998c6bb-cb556'

const card = (page, title) => page.locator('.board section', { has: page.getByRole('heading', { name: title }) })
const link = (within, name) => within.getByRole('link', { name, exact: true }).first()
const reads = (all, ...wanted) => eventually(async () => (await markedTexts(all)).join(' | ').replace(/\s+/g, ' ').trim(), ...wanted)
const rows = (page, title) => card(page, title).locator('.joined tbody tr')
const broken = /^Broken/

async function absentWithoutData(s) {
  const page = await s.open()
  await s.go(page, '#/views')
  s.check((await link(page, 'Kubernetes').count()) === 0, 'Kubernetes is listed without data')
  await s.go(page, '#/views?builtin=kubernetes')
  await page.getByText('kube-state-metrics has no samples').waitFor()
  execFileSync(process.env.BINARY, ['import', 'jsonl', `--url=${s.base}`, recording], { stdio: 'pipe' })
}

const fromClusterToPod = (s) => eachLook(s, async (page, look) => {
  const settled = async (name, graphs) => {
    await eventually(() => page.locator('.board canvas').count(), graphs, `the graphs of ${name}`)
    await eventually(() => page.locator('.coming, .problem, .warning').count(), 0, `what ${name} still loads, or warns of`)
    await look.check(`kubernetes-${name}`)
  }
  await s.go(page, `#/views?builtin=kubernetes&${minutes(-2, 9.5)}`)
  await reads(rows(page, broken), /^cart OOMKilled Workload ! shop 2 \| catalog Not ready .* wiki Pods refused Workload ! team –$/, 'what is broken')
  await page.getByText(/\d rollouts marked/).waitFor()
  await settled('cluster', 3)
  await press(page, link(card(page, 'Namespaces'), 'shop'))
  await reads(rows(page, 'Workloads').first(), /^checkout 3 3 ! 18 \?/, 'the worst workload')
  await settled('namespace', 4)
  await press(page, link(card(page, broken), 'cart'))
  await eventually(() => page.title(), 'cart · Kubernetes workload · Varve', 'the tab')
  await settled('workload', 5)
  await press(page, link(card(page, broken), pod))
  await reads(rows(page, 'Containers'), /^app 6 \? .* 32 MiB 137 OOMKilled pause:test$/, 'the container')
  await reads(page.locator('.view-head h2'), 'Dashboards / Kubernetes / shop / cart / Kubernetes pod', 'the way up')
  await settled('pod', 5)
  await press(page, link(card(page, /^Pod$/), 'node'))
  await reads(rows(page, /^Node$/), /^node cordoned \? 28 /, 'the node')
  await settled('node', 3)
  await press(page, link(card(page, /^Pods$/), 'ledger-0'))
  await press(page, link(page.locator('.view-head'), 'ledger'))
  await reads(rows(page, broken), 'ledger-0 Exit code 3 Pod ! | ledger-1 Exit code 3 Pod !', 'the workload of a pod of the node')
})

async function aPodThatIsGone(s) {
  const page = await s.open()
  await s.go(page, `#/views?builtin=kubernetes-pod&var-cluster=&var-namespace=shop&var-pod=${pod}&${minutes(20, 28)}`)
  await link(page, 'Show its last hour').click()
  await reads(rows(page, 'Containers'), /OOMKilled/, 'its last hour')
  await s.go(page, `#/views?builtin=kubernetes-workload&var-namespace=shop&var-workload=cart&${minutes(-2, 28)}`)
  await reads(rows(page, /^Pods$/), /^cart-\S+ ready .*\| cart-\S+ ready .*\| cart-696998c6bb-cb556 gone 7 \?/, 'the pods of the range')
  await card(page, broken).getByText('Nothing is broken.').waitFor()
}

// Its node is not ready and its volume is full, which the recording lacks.
async function aSecondCluster(s) {
  const claim = 'namespace="db",persistentvolumeclaim="data"'
  const series = [
    ['kube_pod_owner', 'namespace="db",pod="solo"', 1], ['kube_node_status_condition', 'node="far",condition="Ready",status="true"', 0],
    ['kubelet_volume_stats_used_bytes', claim, 99], ['kubelet_volume_stats_available_bytes', claim, 1],
    ['ALERTS', 'alertname="WorkloadFails",alertstate="firing",builtin="kubernetes",namespace="db",workload="solo"', 1],
  ]
  // Each pair of samples is a rollout.
  const rollouts = [
    ['kube_daemonset_metadata_generation', 'daemonset="agent"', 1, 0], ['kube_daemonset_metadata_generation', 'daemonset="agent"', 2, 120],
    ['kube_statefulset_status_update_revision', 'statefulset="pg",revision="pg-1"', 1, 60], ['kube_statefulset_status_update_revision', 'statefulset="pg",revision="pg-2"', 1, 240],
  ].map(([name, labels, ...sample]) => [name, `namespace="db",${labels}`, ...sample])
  await importMetrics(s, [...series, ...rollouts].map(([name, labels, value, seconds = 540]) => `${name}{cluster="edge",${labels}} ${value} ${troubleBegins + seconds}`))
  const page = await s.open()
  await s.go(page, `#/views?builtin=kubernetes&var-cluster=&${minutes(-2, 9.5)}`)
  await eventually(() => rows(page, broken).count(), 15, 'the cluster without a name')
  await page.getByLabel('cluster', { exact: true }).selectOption('edge')
  await reads(rows(page, broken), 'data Over 95 % full Volume claim ! db – | far Not ready Node ! – | solo WorkloadFails Workload ! db –', 'the second cluster')
  await eventually(() => page.locator('.deployments').textContent(), /^2 rollouts.* db\/agent.* db\/pg pg-2$/, 'its rollouts')
  await link(card(page, broken), 'far').click()
  await reads(rows(page, /^Node$/), /^far not ready !/, 'its node')
}

export const kubernetes = (s) => withServer(s, { flags: () => ['--retention.time=0'] }, [absentWithoutData, fromClusterToPod, aPodThatIsGone, aSecondCluster])
