// The keyspaces page shows what a Redis client has done.
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { onScreen } from './incident.mjs'
import { freePort, withServer } from './ownserver.mjs'
import { inspect, views } from './pages.mjs'

const times = (n, make) => Array.from({ length: n }, (_, i) => make(i))

export async function send(port, commands) {
  const socket = connect(port, '127.0.0.1')
  for (const words of [...commands, ['QUIT']]) socket.write(`*${words.length}\r\n` + words.map((w) => `$${Buffer.byteLength(w)}\r\n${w}\r\n`).join(''))
  const refusal = /^-.*/m.exec(await text(socket))
  if (refusal) throw new Error(refusal[0])
}

const writes = [
  ['CLIENT', 'SETNAME', 'worker'], ['SET', 'feature:flags', 'on'], ['RPUSH', 'queue:mail', ...times(5000, (i) => `a letter to customer ${i}`)],
  ['HSET', `<b>cart</b>:${'x'.repeat(150)}`, ...times(400, String)], ...times(50, (i) => ['SET', `session:${i}`, 'v', 'EX', '3600']),
  ['EVAL', 'for i = 1, 3e6 do end', '0'], ['SELECT', '2'], ['ZADD', 'leaderboard', ...times(2000, String)],
]
const reads = times(8000, (i) => ['GET', i < 6000 ? 'feature:flags' : `missing:${i}`])

export async function keyspaces(s) {
  const off = await s.open()
  await s.go(off, '#/keyspaces')
  await off.getByText('--redis.listen').waitFor()
  await off.context().close()
  if (!process.env.BINARY) return
  const port = await freePort()
  await withServer('global: {}\n', [`--redis.listen=127.0.0.1:${port}`, '--redis.slower-than=1ms', '--redis.policies=2:max-memory=64MiB,eviction=allkeys-lru'], async (at) => {
    await send(port, writes)
    await fetch(`${at}kv/spaces/config`, { method: 'PUT', body: '{"watch":true}' })
    await fetch(`${at}kv/v1/config/db/host`, { method: 'PUT', body: 'db1' })
    for (const [view, options] of Object.entries(views)) {
      const page = await s.open({ ...options, at, bypassCSP: true })
      const first = (card, wanted) => page.locator('.card', { hasText: card }).locator('tbody tr').first().filter({ hasText: wanted }).waitFor()
      for (let i = 0; i < 1500; i++) await (await fetch(`${at}kv/v1/config/db/host`)).text()
      await send(port, reads) // last, since a key stays hot for only ten seconds
      await s.go(page, '#/keyspaces', at)
      await first('Memory by type in redis:0', /list1 key/)
      await first('Largest keys in redis:0', /queue:mail.*list of 5,000/)
      const table = page.getByRole('table', { name: 'Keyspaces' })
      for (const figure of ['75 %', /^53$/, /^50$/, 'of 64 MiB']) await onScreen(s, table.getByText(figure), `${figure} (${view})`)
      await onScreen(s, page.getByRole('region', { name: 'Slow commands' }).getByText('EVAL "for i = 1, 3e6 do end" 0'), `the slow command (${view})`)
      const hot = page.locator('.card', { has: page.getByRole('heading', { name: 'Hot keys', exact: true }) })
      for (const key of ['redis:0/feature:flags', 'config/db/host']) await onScreen(s, hot.getByText(key), `the hot key ${key} (${view})`)
      await onScreen(s, page.getByRole('table', { name: 'Policies' }).getByText('watch_bytes 64 MiB'), `the policy (${view})`)
      await onScreen(s, page.getByRole('table', { name: 'Policies' }).getByText('10 B'), `the size on disk (${view})`)
      await inspect(s, page, 'keyspaces', view)
      await table.getByRole('link', { name: 'redis:2' }).click()
      await first('Largest keys in redis:2', 'leaderboard')
      await page.context().close()
    }
    const tenant = await s.open({ at, extraHTTPHeaders: { 'X-Scope-OrgID': 'blue' } })
    await s.go(tenant, '#/keyspaces', at)
    await tenant.getByText('not shown to the tenant blue').waitFor()
    await tenant.context().close()
  })
}
