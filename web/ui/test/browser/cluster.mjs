// The cluster page: three nodes of which one ends, as another of them shows it, six that become two shards,
// and keys on two shards of one node.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { amend } from './fleet.mjs'
import { eventually, importMetrics, inspect } from './server.mjs'

// free returns ports that nobody uses.
export async function free(many) {
  const servers = Array.from({ length: many }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => new Promise((listens) => server.once('listening', listens))))
  const ports = servers.map((server) => server.address().port)
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))))
  return ports
}

// start runs a cluster of the first names. The others are spares.
export async function start(binary, folder, names = ['a', 'b', 'c'], flags = () => [], members = 3) {
  writeFileSync(join(folder, 'secret'), 'known to the nodes of this test')
  const ports = await free(2 * names.length)
  const inner = ports.slice(names.length).map((port) => `127.0.0.1:${port}`)
  return names.map((name, i) => {
    const process = spawn(binary, [
      'serve', `--storage.path=${join(folder, name)}`, `--http.listen=127.0.0.1:${ports[i]}`, `--cluster.name=${name}`,
      `--cluster.join=${inner.slice(0, members)}`, `--cluster.listen=${inner[i]}`, `--cluster.secret-file=${join(folder, 'secret')}`,
      ...(i < members ? [] : ['--cluster.spare']), ...flags(i),
    ], { stdio: 'ignore' })
    return { at: `http://127.0.0.1:${ports[i]}/`, process, ended: new Promise((ends) => process.once('exit', ends)) }
  })
}

export async function cluster(s, binary) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-cluster-'))
  const nodes = await start(binary, folder)
  const end = (n) => { n.process.kill('SIGKILL'); return n.ended }
  try {
    for (let tries = 0; !(await fetch(nodes[0].at).catch(() => undefined)) && tries < 100; tries++) await new Promise((later) => setTimeout(later, 200))
    const page = await s.open({ at: nodes[0].at })
    page.tolerant = true // until the cluster is there, others of its requests are refused
    await s.go(page, '#/cluster', nodes[0].at)
    const verdict = page.getByRole('status')
    await verdict.getByText('All is well: 3 nodes').waitFor({ timeout: 60000 })
    s.check((await page.getByText('votes, leader of').count()) >= 1, 'no node leads the samples')
    await s.shoot(page, 'cluster-well')
    await s.go(page, '#/queries', nodes[0].at)
    await page.getByText('queries that this node, a, got for the tenant anonymous').waitFor()
    const others = await page.locator('.whose a[href^=http]').evaluateAll((links) => links.map((link) => link.href))
    s.check(String(others) === String(nodes.slice(1).map((n) => `${n.at}#/queries`)), `Query load leads to ${others}`)
    await s.go(page, '#/cluster', nodes[0].at)

    await end(nodes[2])
    await verdict.getByText('Writes and queries work, but c is').waitFor()
    s.check((await page.locator('.card h2').nth(1).innerText()) === 'c', 'the node in trouble is not the first')
    await s.shoot(page, 'cluster-silent')
    await end(nodes[0])
    await verdict.getByText('This node has not responded since').waitFor()
    await page.context().close()
  } finally {
    await Promise.all(nodes.map(end))
    rmSync(folder, { recursive: true })
  }
}

// shards needs a temporary folder (TMPDIR) on a disk that is less than 80 % full, as grow does.
export async function shards(outer, binary) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-shards-'))
  // The low rate makes the move last.
  const flags = (i) => ['--web.enable-admin-api', `--cluster.zone=${'xyz'[i % 3]}`, '--cluster.detour-after=5s', '--cluster.copy-rate=200KiB']
  const nodes = await start(binary, folder, [...'abcdef'], flags)
  const end = (n) => { n.process.kill('SIGKILL'); return n.ended }
  const base = nodes[0].at
  const open = async (options) => Object.assign(await outer.open({ at: base, ...options }), { tolerant: true })
  const s = { ...outer, base, open, go: (page, path) => page.goto(base + path) }
  const admin = async (path) => {
    const response = await fetch(`${base}api/v1/admin/${path}`, { method: 'POST' })
    return response.ok || response.text()
  }
  const long = { timeout: 90000 }
  try {
    await eventually(() => fetch(base + '-/healthy').then((r) => r.ok, () => false), true, 'the first node runs')
    const page = await s.open()
    await s.go(page, '#/cluster')
    const verdict = page.getByRole('status')
    await verdict.getByText('All is well: 3 nodes').waitFor(long)
    await page.getByText('any shard').nth(2).waitFor(long)
    s.check((await page.locator('.shards').count()) === 0, 'a cluster of one shard has a table of shards')
    await s.shoot(page, 'shards-spares', { fullPage: true })

    const spare = await s.open({ at: nodes[5].at })
    await spare.goto(nodes[5].at + '#/cluster')
    await spare.getByText('This node is a spare:').first().waitFor()
    await s.shoot(spare, 'shards-spare')
    await spare.context().close()

    const now = Math.floor(Date.now() / 1000)
    for (let day = 8; day > 0; day--) {
      const sample = (i) => `moved{i="${Math.floor(i / 200)}"} ${Math.sin(i + day)} ${now - day * 86400 + (i % 200) * 15}`
      await importMetrics(s, Array.from({ length: 60000 }, (_, i) => sample(i)))
    }
    await eventually(() => admin('cluster/grow?history=all'), true, 'grow')
    await page.getByText(/^[1-7] of \d days, .* of about /).waitFor(long)
    await s.shoot(page, 'shards-moving', { fullPage: true })
    await eventually(() => admin('cluster/pause'), true, 'pause')
    await page.getByText('paused until').waitFor()
    await page.getByText('varve cluster cancel stops these moves').waitFor()
    await verdict.getByText('All is well: 6 nodes are up, in 2 shards.').waitFor()
    s.check((await page.locator('.shards').getByText('50 %').count()) === 2, 'the shards do not show half of the slots each')
    await inspect(s, 'shards', '#/cluster', '.shards .state, progress')

    await end(nodes[5])
    await verdict.getByText('Writes and queries work, but f does not respond').waitFor()
    await end(nodes[4])
    await verdict.getByText('Shard 2 has no majority').waitFor()
    await verdict.getByText('have received the new samples of shard 2').waitFor(long)
    await s.shoot(page, 'shards-detour', { fullPage: true })
    await page.context().close()
  } finally {
    await Promise.all(nodes.map(end))
    rmSync(folder, { recursive: true })
  }
}

// placements needs the same disk as shards.
export async function placements(outer, binary) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-placements-'))
  const redis = await free(2)
  const nodes = await start(binary, folder, ['a', 'b'], (i) => ['--web.enable-admin-api', `--redis.cluster-listen=127.0.0.1:${redis[i]}`], 1)
  const base = nodes[0].at
  const s = { ...outer, base, open: (options) => outer.open({ at: base, ...options }), go: (page, path) => page.goto(base + path) }
  const ask = (method, path, body) => eventually(() => fetch(base + path, { method, body }).then((r) => r.ok || r.text(), String), true, path)
  const long = { timeout: 90000 }
  try {
    await ask('POST', 'api/v1/admin/cluster/grow?replicas=1')
    await ask('PUT', 'kv/spaces/carts', '{"shard":2}')
    await ask('PUT', 'kv/spaces/accounts', '{"shard":"all"}')
    await ask('POST', 'api/v1/admin/cluster/place?database=shop&shard=2')
    await ask('PUT', 'kv/v1/config/host', 'db1')
    for (const key of ['a', 'b']) await ask('PUT', `kv/v1/accounts/${key}`, '1234') // one on each shard
    const page = await s.open()
    const row = (name) => page.getByRole('row', { name }).waitFor(long)
    await s.go(page, '#/cluster')
    await row('carts keyspace shard 2 shard 2 ok')
    await row('accounts keyspace all shards shards 1 (50 %) and 2 (50 %) ok')
    await row('shop document database shard 2 shard 2 ok')
    await row('redis:cluster Redis Cluster database all shards shards 1 (50 %) and 2 (50 %) ok')
    await ask('POST', 'api/v1/admin/cluster/pause')
    await ask('PUT', 'kv/spaces/config', '{"shard":2}')
    await row(/^config keyspace shard 2 shard 1 has yet to move, paused.* 16,384 slots left/)

    await inspect(s, 'placements', '#/cluster', '.wrapped td, .replacement > *', async (page) => {
      await amend(page, 'cluster', (c) => {
        const replacement = { shard: 2, drain: false, since: new Date().toISOString(), bytes: 0, bytesDone: 0 }
        c.transactions = [{ id: '0123456789abcdef0123456789abcdef', shard: 1, anchor: 2, seconds: 42, keys: 2, keyspaces: ['accounts', 'carts'] }]
        c.sharding.replacements = [
          { ...replacement, node: 'x', state: 'running', drain: true, bytes: 4 << 20, bytesDone: 1 << 20, summary: 'z replaces x: 25 % copied' },
          { ...replacement, node: 'y', state: 'blocked', summary: 'y is down, and its replacement waits: there is no spare' },
        ]
      })
      for (const text of ['accounts and carts', '1 MiB of 4 MiB', 'waits: there is no spare']) await page.getByText(text).waitFor()
    })
    await inspect(s, 'plans', '#/cluster', '[aria-label="Planned shards"] td, .wrapped td', async (page) => {
      await amend(page, 'cluster', (c) => {
        c.sharding.layouts = { newTenants: { whole: true }, tenants: { anonymous: { by: ['instance', 'job'] } } }
        c.sharding.shards[0].dedicated = true
        c.sharding.shards[1].crowded = { seriesMean: 450, largest: [{ name: 'shop', whole: true, series: 600 }] }
      })
      await page.getByRole('button', { name: 'Estimate' }).click()
      const texts = ['split by instance and job', 'whole, on one shard', 'cancel --shard=1', 'shop (600, whole)', /^With 5 nodes, 33.* of keys/]
      for (const text of texts) await page.getByText(text).waitFor()
    })
    await s.go(page, '#/keyspaces')
    await row(/^accounts disk .*2 10 B shards 1/)
    await row(/^carts disk .*shard 2 .*shard 2$/)
    await row(/^config disk .*shard 1, moving .*shard 2$/)
    await page.getByText('this covers only the 8192 of 16384 slots').waitFor()
    await inspect(s, 'placed-keyspaces', '#/keyspaces', '[aria-label=Policies] td')

    await s.go(page, '#/cluster')
    nodes[1].process.kill('SIGKILL')
    await page.getByRole('status').getByText(/Shard 2 has no majority: .*requests for its keys and documents/).waitFor()
  } finally {
    for (const context of s.browser.contexts()) await context.close()
    await Promise.all(nodes.map((n) => { n.process.kill('SIGKILL'); return n.ended }))
    rmSync(folder, { recursive: true })
  }
}

// troubled is what a cluster tells of which one node is down and one is behind.
export function troubled() {
  const heard = (ago) => new Date(Date.now() - ago * 1000).toISOString()
  const node = (name, more) => ({
    name, raftId: name, address: `${name}:7481`, http: `${name}:7480`, version: '1.0.0', self: false, state: 'up', heard: heard(0), role: 'voter',
    leads: [], applied: { samples: 5000 }, lag: { samples: 0 }, behind: false, copying: false, ...more,
  })
  return {
    alone: false, cluster: 'c', node: 'a', complete: true, waiting: '',
    groups: [{ name: 'samples', leader: 'a', term: 3, applied: 5000, committed: 5000, error: '' }],
    nodes: [node('a', { self: true, leads: ['samples'] }), node('b', { applied: { samples: 10 }, lag: { samples: 4990 } }), node('c', { state: 'down', heard: heard(200) })],
  }
}
