// The status page of a node among Prometheus servers: forwarding, HA pairs and a takeover.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually, inspect, withServer } from './server.mjs'

const field = (number, bytes) => [number << 3 | 2, bytes.length, ...bytes] // of less than 128 bytes
const varint = (n) => (n < 128 ? [n] : [n % 128 + 128, ...varint(Math.floor(n / 128))])

// remoteWrite sends a sample of value 0 in a snappy block of one literal.
async function remoteWrite(s, labels) {
  const pairs = Object.entries({ __name__: 'up', ...labels }).flatMap(([name, value]) => field(1, [...field(1, Buffer.from(name)), ...field(2, Buffer.from(value))]))
  const plain = field(1, [...pairs, ...field(2, [2 << 3, ...varint(Date.now())])])
  const body = Buffer.from([plain.length, 60 << 2, plain.length - 1, ...plain])
  const response = await fetch(s.base + 'api/v1/write', { method: 'POST', body, headers: { 'Content-Type': 'application/x-protobuf', 'Content-Encoding': 'snappy' } })
  if (!response.ok) throw new Error(`remote write: ${response.status} ${await response.text()}`)
}

// amend changes the responses of a status route, for states that take long to bring about.
export const amend = (page, name, change) => page.route(`**/status/${name}`, async (route) => {
  const json = await (await route.fetch()).json()
  change(json.data)
  await route.fulfill({ json })
})

const card = (page, name) => page.locator('.card', { has: page.getByRole('heading', { name, exact: true }) })

async function showsNothing(s, page, what) {
  await s.go(page, '#/status')
  await page.getByRole('region', { name: 'Settings' }).waitFor()
  const found = await page.locator('.problem').or(page.getByRole('heading', { name: /Forwarding|HA pairs|Prometheus/ })).allInnerTexts()
  s.check(found.length === 0, `the status page of ${what} shows ${found}`)
}

const failing = (page) => page.route(/status\/(forward|ha)$/, (route) => route.fulfill({ status: 503, json: { status: 'error', errorType: 'unavailable', error: 'no leader' } }))

async function plain(s) {
  const page = await s.open()
  await showsNothing(s, page, 'a plain node')
  page.tolerant = true
  await failing(page)
  await showsNothing(s, page, 'a plain node without a leader')
}

async function unpaired(s) {
  for (const replica of ['a', 'b']) await remoteWrite(s, { prometheus: 'k8s', prometheus_replica: replica })
  const page = await s.open()
  await s.go(page, '#/status')
  await card(page, 'HA pairs').getByText(/a and b .* set ha.replica-label to prometheus_replica/).waitFor()
  await s.shoot(page, 'fleet-unpaired')
  await showsNothing(s, await s.open({ extraHTTPHeaders: { 'X-Scope-OrgID': 'blue' } }), 'another tenant')
}

async function busy(s) {
  const write = (replica) => remoteWrite(s, { prometheus: 'monitoring/k8s', prometheus_replica: replica })
  await write('k8s-0')
  await sleep(1500)
  const status = async () => (await (await fetch(s.base + 'api/v1/status/ha')).json()).data
  await eventually(() => write('k8s-1').then(status).then((d) => d.pairs[0].elected), 'k8s-1', 'the elected replica')
  const page = await s.open()
  await s.go(page, '#/status')
  const destination = (name) => page.locator('.destination', { has: page.getByText(name, { exact: true }) })
  await destination('dead').filter({ hasText: /failing.*Delay[1-9].*Queued[1-9]/ }).locator('.bad', { hasText: /^Last error at 2.*\/dead/ }).waitFor()
  await destination('strict').locator('.bad', { hasText: /^Last refusal .*label is too long/ }).waitFor()
  await destination('sound').filter({ hasText: /ok.*Sent[1-9]/ }).waitFor()
  await card(page, 'HA pairs').getByRole('row', { name: /monitoring\/k8s.* k8s-1 2.*, from k8s-0 1 / }).waitFor()

  await inspect(s, 'fleet', '#/status', '.destination dd, .destination li, .takeover li, .wrapped td', async (page) => {
    await amend(page, 'forward', (d) => d.destinations[0].gaps.push({ from: Date.now() - 7200e3, to: Date.now() - 3600e3, cause: 'the queue was full' }))
    await amend(page, 'takeover', (d) => Object.assign(d, {
      state: 'waiting', folder: '/prometheus', parts: 11, pending: 3, percent: 71, samples: 123456, error: 'the disk is full',
      lost: [{ reason: 'damaged 01JH8M2V6Q4T9X0B3C5D7E9F1G', count: 1, example: 'invalid checksum' }],
    }))
    await page.reload()
    for (const text of [/^Gap from 2.* to 2.*: the queue was full/, '8 of 11 parts, 71 %', 'The copy waits: the disk is full', 'invalid checksum']) await page.getByText(text).waitFor()
  })

  const tenant = await s.open({ extraHTTPHeaders: { 'X-Scope-OrgID': 'blue' } })
  await s.go(tenant, '#/status')
  await tenant.getByText('No pair has written yet').waitFor()
  s.check((await tenant.locator('.problem, .destination').count()) === 0, 'a tenant sees destinations or an error')

  page.tolerant = true
  await failing(page)
  await page.reload()
  for (const name of ['Forwarding', 'HA pairs']) await card(page, name).getByText('no leader').waitFor()
}

export async function fleet(s) {
  await withServer(s, {}, [plain, unpaired])
  const receiver = createServer((request, response) => request.resume().on('end', () => {
    if (request.url === '/dead') request.socket.destroy()
    else if (request.url === '/strict') response.writeHead(400).end('a label is too long')
    else response.writeHead(204).end()
  })).listen(0, '127.0.0.1')
  await once(receiver, 'listening')
  const destinations = ['dead', 'sound', 'strict'].map((name) => ({ name, url: `http://127.0.0.1:${receiver.address().port}/${name}` }))
  const files = { 'varve.yml': JSON.stringify({ remote_write: destinations, ha: { 'replica-label': 'prometheus_replica', failover: '1s' } }) }
  try {
    await withServer(s, { files, flags: () => ['--config.file=varve.yml'] }, [busy])
  } finally {
    receiver.close()
  }
}
