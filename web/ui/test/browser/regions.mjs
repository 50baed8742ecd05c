// Two regions with a cut between them, and three nodes with copies of a keyspace.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { free, start } from './cluster.mjs'
import { amend } from './fleet.mjs'
import { choose } from './looks.mjs'
import { eventually, importMetrics, inspect, withServer } from './server.mjs'
import { e } from './session.mjs'

const long = { timeout: 90000 }
const ask = (s, method, path, body) => eventually(() => fetch(s.base + path, { method, body }).then((r) => r.ok || r.text(), String), true, path)
const row = (page, table, name) => page.getByRole('region', { name: table }).getByRole('row', { name }).first().waitFor(long)

// link passes connections on to ports, until it is cut.
async function link(ports) {
  const sockets = new Set()
  let open = true
  const servers = ports.map((port) => createServer((near) => {
    if (!open) return near.destroy()
    const far = connect(port, '127.0.0.1')
    for (const [from, to] of [[near, far], [far, near]]) {
      sockets.add(from)
      from.on('error', () => {}).on('close', () => { sockets.delete(from); to.destroy() }).pipe(to)
    }
  }).listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const cut = () => { open = false; for (const socket of sockets) socket.destroy() }
  return { ports: servers.map((server) => server.address().port), cut, mend() { open = true }, close() { cut(); for (const server of servers) server.close() } }
}

async function noRegion(s) {
  const page = await s.open()
  await s.go(page, '#/status')
  s.check((await page.getByRole('link', { name: 'Regions' }).count()) === 0, 'a node without a region has Regions in its menu')
  await s.go(page, '#/regions')
  await page.getByText('This node is in no region').waitFor()
}

const key = '<b>cart</b>/4 2?&#%'
const markup = '<img src=x onerror=alert(1)>'

// openConflict follows the link of a key in the region that has merged its values first. The other need not list it.
async function openConflict(both, name) {
  const status = async (region) => (await (await fetch(region.base + 'api/v1/status/regions')).json()).data
  const lister = async () => (await Promise.all(both.map(status))).findIndex((d) => d.details.conflicts?.some((c) => c.key === name))
  await eventually(lister, /^\d/, `the region that lists ${name}`)
  const region = both[await lister()]
  const page = await region.open()
  await region.go(page, '#/regions')
  await page.getByRole('region', { name: 'Recent conflicts' }).getByRole('link', { name }).click()
  await page.getByRole('region', { name: 'Concurrent values' }).waitFor()
  return page
}

async function cutAndMend(eu, us, between) {
  const policies = { carts: { rules: [{ prefix: 'eu:', regions: ['eu'] }] }, flags: { home: 'eu' }, 'redis:0': {} }
  for (const [name, policy] of Object.entries(policies)) {
    for (const region of [eu, us]) await ask(region, 'PUT', `kv/spaces/${name}`, JSON.stringify({ regions: ['eu', 'us'], ...policy }))
  }
  for (const region of [eu, us]) for (const name of ['carts', 'redis:0']) await ask(region, 'PUT', `kv/v1/${name}/first`, '1')
  const page = await eu.open()
  await eu.go(page, '#/keyspaces')
  for (const text of ['prefix "eu:": regions eu', 'regions eu and us, home eu']) await page.getByText(text).waitFor()
  await inspect(eu, 'regions-policies', '#/keyspaces', '[aria-label=Policies] td')
  await choose(page, 'System', 'Regions')
  await page.getByText('All is well: region eu reaches all its peers.').waitFor(long)
  await row(page, 'Keyspaces', 'flags all keys eu and us eu 0 0 ok')
  await row(page, 'Keyspaces', /^carts eu: eu .* ok/)
  await eu.shoot(page, 'regions-well')

  await importMetrics(us, ['wanted 1', 'unwanted 1'])
  await ask(eu, 'POST', 'api/v1/admin/regions/copy?from=us&start=0')
  await row(page, 'Gaps and copy jobs', /^history from us anonymous .* done/)

  between.cut()
  await page.getByText('eu has no link to us.').waitFor(long)
  for (const [region, value] of [[eu, markup], [us, 'two apples']]) {
    await ask(region, 'PUT', `kv/v1/carts/${e(key)}`, value)
    await ask(region, 'POST', 'kv/commands/redis:0', JSON.stringify([['HSET', 'basket', 'note', value], ['HINCRBY', 'basket', 'items', 2]]))
  }
  await ask(eu, 'POST', 'api/v1/admin/tsdb/delete_series?match[]=unwanted')
  await row(page, 'Pending deletions', 'anonymous us')
  await row(page, 'Peers', /^us unreachable – .* 2\d{3}-.*: \w+/)
  await row(page, 'Keyspaces', /^carts other keys eu and us none [1-9]\d* \d+ unreachable/)
  await inspect(eu, 'regions-cut', '#/regions', '.listing td')

  between.mend()
  await row(page, 'Peers', /^us up \d/)
  const cart = await openConflict([eu, us], key)
  await row(cart, 'Concurrent values', /^us shown .* two apples/)
  await row(cart, 'Concurrent values', /^eu hidden .* <img src=x/)
  eu.check((await cart.locator('main img, main b').count()) === 0, 'stored text has become markup')
  await cart.goBack()
  await row(cart, 'Recent conflicts', key)
  const basket = await openConflict([eu, us], 'basket')
  await eu.go(page, new URL(basket.url()).hash)
  for (const site of ['eu', 'us']) await row(basket, 'Concurrent values', new RegExp(`^${site} shown .* items adds 2`))
  await inspect(eu, 'versions', '#/keyspaces?keyspace=redis:0&key=basket', '.listing td')
  page.tolerant = true
  for (const [name, text] of [['absent', 'Not found'], ['..', 'A browser cannot ask']]) {
    await page.getByRole('textbox', { name: 'Key' }).fill(name)
    await page.getByRole('button', { name: 'Show' }).click()
    await page.getByText(text).waitFor()
  }

  await inspect(eu, 'regions', '#/regions', '.listing td', async (page) => {
    await amend(page, 'regions', ({ details, warnings }) => {
      const now = new Date().toISOString()
      const gap = { peer: 'us', tenant: 'blue', history: false, cause: 'the queue was full', state: 'copying', progress: 0.4, samples: 123456, refused: 0, began: now }
      details.copies = [...details.copies ?? [], { ...gap, lastError: 'the disk is full' }]
      details.refusals = [{ from: 'us', to: 'eu', samples: 1200, first: now, last: now, tenant: 'blue', reason: 'too many series' }]
      warnings.push('Samples of tenant blue from us are missing.')
    })
    for (const text of ['copying, 40 %', 'the disk is full', 'tenant blue: too many series', 'from us are missing']) await page.getByText(text).waitFor()
  })
}

export async function regions(s) {
  await noRegion(s)
  const ports = await free(2)
  const between = await link(ports)
  const region = (name, port) => ({
    files: { secret: 'known to the regions of this test' },
    flags: () => [`--region.name=${name}`, `--region.listen=127.0.0.1:${port}`, '--region.secret-file=secret', '--web.enable-admin-api',
      `--region.peers=eu=127.0.0.1:${between.ports[0]},us=127.0.0.1:${between.ports[1]}`],
  })
  try {
    await withServer(s, region('eu', ports[0]), [(eu) => withServer(s, region('us', ports[1]), [(us) => cutAndMend(eu, us, between)])])
  } finally {
    between.close()
  }
}

export async function copies(outer, binary) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-copies-'))
  const nodes = await start(binary, folder, undefined, () => ['--web.enable-admin-api'])
  const end = (n) => { n.process.kill('SIGKILL'); return n.ended }
  const base = nodes[0].at
  const open = async (options) => Object.assign(await outer.open({ at: base, ...options }), { tolerant: true })
  const s = { ...outer, base, open, go: (page, path) => page.goto(base + path) }
  try {
    await ask(s, 'GET', '-/healthy')
    const page = await s.open()
    await s.go(page, '#/cluster')
    await page.getByText('All is well: 3 nodes').waitFor(long)
    await ask(s, 'PUT', 'kv/spaces/users', '{"copies":3,"w":2,"r":2}')
    await ask(s, 'PUT', 'kv/v1/users/1?w=3', 'Ada')
    await ask(s, 'POST', 'kv/repair/users')
    for (const node of 'abc') await row(page, 'Copies of users', new RegExp(`^${node} ok 1 none \\d+ 2\\d{3}-.* repaired`))
    await ask(s, 'PUT', 'kv/spaces/one', '{"nodes":"c"}')
    await ask(s, 'PUT', 'kv/spaces/five', '{"copies":5,"w":4,"r":1}')
    await ask(s, 'PUT', 'kv/v1/five/kept', 'Ada')
    await page.getByText('If a node fails, requests for five and one may fail').waitFor(long)
    await page.getByText('N = 3, W = 3, R = 1, until').waitFor()
    await s.shoot(page, 'copies-well', { fullPage: true })

    await end(nodes[2])
    for (const key of [2, 3]) await ask(s, 'PUT', `kv/v1/users/${key}`, 'Grace')
    await row(page, 'Copies of users', /^a ok 3 \d+ for c .*c: unreachable/)
    await row(page, 'Copies of users', /^c no response/)
    await page.getByText('the copies of users are degraded').waitFor(long)
    await page.getByText('writes of five fail; reads and writes of one fail').waitFor(long)
    await inspect(s, 'copies', '#/cluster', '.listing td')
    await s.go(page, '#/keyspaces')
    await page.getByText(/copies 3, nodes .*, w 2, r 2/).waitFor(long)
    await page.getByRole('row', { name: /^users crdt (at least )?3 (at least )?16/ }).waitFor(long) // c may have more.
    await s.shoot(page, 'copies-sizes', { fullPage: true })

    await end(nodes[1])
    await s.go(page, '#/cluster')
    await page.getByText('Writes and queries are refused').waitFor(long)
    await s.go(page, '#/keys?space=five')
    await page.reload()
    await page.getByText('Only keyspaces with copies need no leader').waitFor(long)
    await page.getByRole('link', { name: 'kept' }).waitFor(long)
    await s.shoot(page, 'copies-alone')
    const kv = (input, ...words) => String(execFileSync(binary, ['kv', ...words, `--url=${base}`], { ...long, input, stdio: 'pipe' }))
    kv('Edsger', 'put', 'users', '4', '--w=1')
    s.check(kv('', 'export', 'users', '--r=1').includes('Edsger'), 'the last node exports its copy')
  } finally {
    for (const context of s.browser.contexts()) await context.close()
    await Promise.all(nodes.map(end))
    rmSync(folder, { recursive: true })
  }
}
