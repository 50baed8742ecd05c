// The cluster page: three nodes of which one ends, as another of them shows it.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const names = ['a', 'b', 'c']

// free returns ports that nobody uses.
async function free(many) {
  const servers = Array.from({ length: many }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => new Promise((listens) => server.once('listening', listens))))
  const ports = servers.map((server) => server.address().port)
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))))
  return ports
}

async function start(binary, folder) {
  writeFileSync(join(folder, 'secret'), 'known to the nodes of this test')
  const ports = await free(2 * names.length)
  const inner = ports.slice(names.length).map((port) => `127.0.0.1:${port}`)
  return names.map((name, i) => {
    const process = spawn(binary, [
      'serve', `--storage.path=${join(folder, name)}`, `--http.listen=127.0.0.1:${ports[i]}`, `--cluster.name=${name}`,
      `--cluster.join=${inner}`, `--cluster.listen=${inner[i]}`, `--cluster.secret-file=${join(folder, 'secret')}`,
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
