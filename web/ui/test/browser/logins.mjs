// Everybody with valid credentials comes in, or reads what is missing. Nobody types a form that cannot be saved.
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { withServer } from './ownserver.mjs'
import { inspect, views } from './pages.mjs'

const password = 'open sesame'
const hash = '$2a$04$l.9ru0YzvqStM0qgG/ArBesGtbUXYEMqTL8LE4uHSJV.b6EQrK9TC'
const otherHash = hash.replace('9TC', '9TG')
const token = (name, more) => ({ name, sha256: createHash('sha256').update(`token-of-${name}`).digest('hex'), ...more })
const asRoot = { Authorization: 'Bearer token-of-root' }
const scopes = {
  both: { scopes: ['read', 'write'], tenants: ['team-a', 'team-b'] }, sender: { scopes: ['write'] }, operator: { scopes: ['admin'] },
  reader: { scopes: ['read'] }, ann: { scopes: ['read', 'write', 'keys'] },
}
const webConfig = (hashOfAnn) => JSON.stringify({
  basic_auth_users: { ...Object.fromEntries(Object.keys(scopes).map((name) => [name, hash])), ann: hashOfAnn },
  users: scopes,
  tokens: [token('root', { scopes: ['read', 'write', 'admin'] }), token('team', { labels: { team: 'a' } })],
}) + '\n'

// A page rounds the end of its range down, so it may not show a sample of this moment.
const sample = (series) => `${series} 1 ${Date.now() - 60000}\n`
const button = (page, name) => page.getByRole('button', { name, exact: true })

export async function logins(s) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-'))
  const file = join(folder, 'web.yml')
  writeFileSync(file, webConfig(hash))
  await withServer('global: {}\n', [`--web.config.file=${file}`, '--web.enable-lifecycle'], async (at) => {
    const send = async (method, path, body, headers) => {
      const response = await fetch(at + path, { method, body, headers: { ...asRoot, ...headers } })
      if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
      return response
    }
    // The browser answers the server's prompt with these, as a person does.
    const signIn = (username, secret = password) => s.open({ at, httpCredentials: { username, password: secret }, bypassCSP: true })
    const server = { at, send, signIn }
    await send('PUT', 'api/v1/views/Shop', JSON.stringify({ panels: [{ queries: ['orders'] }] }), { 'Content-Type': 'application/json' })
    await withToken(s, server)
    await withTwoTenants(s, server)
    await withoutRead(s, server)
    await cannotSave(s, await signIn('reader'), at, 'which reader does not have')
    await deleteAnyway(s, server)
    await editorAfterOutage(s, server)
    await changedPassword(s, server, () => writeFileSync(file, webConfig(otherHash)))
  }).finally(() => rmSync(folder, { recursive: true }))
  await withServer('global: {}\n', [], (at) => behindProxy(s, at))
}

async function withToken(s, { at, send, signIn }) {
  await send('POST', 'api/v1/import/prometheus', sample('orders{team="a",job="shop"}'))
  const page = await signIn('', 'token-of-team')
  await s.go(page, '#/query?e0=orders&v0=table', at)
  await page.getByText('You see only {team="a"}').waitFor()
  await page.getByText('shop').first().waitFor()
  s.check(await page.locator('.caller').innerText() === 'team', 'the header does not name the token')
}

async function withTwoTenants(s, { at, send, signIn }) {
  for (const name of scopes.both.tenants) await send('POST', 'api/v1/import/prometheus', sample(`orders{job="of-${name}"}`), { 'X-Scope-OrgID': name })
  const page = await signIn('both')
  const menu = page.getByLabel('Tenant', { exact: true })
  await s.go(page, '#/query?e0=orders&v0=table', at)
  await page.getByText('of-team-a').first().waitFor()
  s.check((await menu.locator('option').allInnerTexts()).join() === 'team-a,team-b', 'the menu has other tenants')
  await menu.selectOption('team-b')
  await page.getByText('of-team-b').first().waitFor()
  s.check(await page.getByText('of-team-a').count() === 0, 'the former tenant is still shown')
  for (const name of ['home', 'views', 'explore', 'targets', 'cardinality', 'alerts', 'rules', 'keys', 'status', 'storage']) {
    await s.go(page, `#/${name}`, at)
    s.check(await menu.inputValue() === 'team-b' && await page.locator('.problem').count() === 0, `${name} fails for the second tenant`)
  }
  await inspect(s, page, 'tenants', 'light')
  await page.setViewportSize({ width: 800, height: 600 })
  await inspect(s, page, 'tenants', 'narrow')
  await page.setViewportSize(views.phone.size)
  await page.locator('.opener').click()
  await inspect(s, page, 'tenants', 'phone')
}

async function withoutRead(s, { at, signIn }) {
  for (const name of ['sender', 'operator']) {
    const page = await signIn(name)
    page.tolerant = true // The page has the status 403.
    await s.go(page, '', at)
    await page.getByRole('heading').waitFor()
    s.check(/scope read/.test(await page.locator('main').innerText()), `${name} is not told what is missing`)
  }
}

// cannotSave opens each page that saves, edits or deletes. A request that is refused would be an error in the console.
async function cannotSave(s, page, at, why) {
  const says = () => page.getByText(why).first().waitFor()
  for (const hash of ['views', 'views?edit=new', 'views?name=Shop', 'views?name=Shop&edit=0', 'views?builtin=node', 'keys', 'keyspaces', 'documents', 'topics', 'storage']) {
    await s.go(page, `#/${hash}`, at)
    await says()
    s.check(await page.locator('.panel-editor').count() === 0, `${hash} has an editor`)
  }
  await s.go(page, '#/rules?expr=orders', at)
  await says()
  const [reason, field] = await Promise.all([page.getByText(why), page.locator('.alert-form input')].map((l) => l.first().boundingBox()))
  s.check(reason.y < field.y && await button(page, 'Save alert').count() === 0, 'the form for alerts tells its reason too late')
  await s.go(page, '#/query?e0=orders', at)
  await page.getByRole('button', { name: /dashboard/ }).click()
  await says()
  s.check(await page.getByRole('form', { name: 'Add to a dashboard' }).count() === 0, 'Query offers a form that it cannot save')
}

async function deleteAnyway(s, { at, send, signIn }) {
  const page = await signIn('ann')
  page.tolerant = true // The first attempt gets 412.
  for (const [hash, path, bodies] of [
    ['keys?space=redis:0&key=hits', 'kv/v1/redis:0/hits', ['1', '2', '3']],
    ['keys?space=counters&key=hits', 'kv/v1/counters/hits', ['1', '2', '3']],
    ['documents?collection=shop.counters&id=1', 'kv/docs/shop.counters/1', ['{"n":1}', '{"n":2}', '{"n":3}']],
  ]) {
    await send('PUT', path, bodies[0])
    await s.go(page, `#/${hash}`, at)
    await button(page, 'Delete').click()
    await send('PUT', path, bodies[1])
    await button(page, 'Delete permanently').click()
    await page.getByText(/Somebody has changed the (key|document) in the meantime/).waitFor()
    await send('PUT', path, bodies[2])
    await button(page, 'Delete anyway').click()
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    s.check((await fetch(at + path, { headers: asRoot })).status === 404, `${path} is not deleted`)
  }
}

async function editorAfterOutage(s, { at, signIn }) {
  const page = await signIn('ann')
  page.tolerant = true
  await s.go(page, '#/views?name=Shop', at)
  const refuse = (route) => route.abort()
  await page.route('**/assets/**', refuse)
  await page.getByRole('link', { name: 'Add a panel' }).click()
  await page.locator('.problem').first().waitFor()
  await page.unroute('**/assets/**', refuse)
  await page.goBack()
  await page.getByRole('link', { name: 'Add a panel' }).click()
  await page.locator('.editor-grid').waitFor()
  await page.waitForFunction(() => getComputedStyle(document.querySelector('.editor-grid')).display === 'grid')
    .catch(() => s.problems.push('the editor has no styles'))
}

async function changedPassword(s, { at, send, signIn }, change) {
  const page = await signIn('ann')
  await s.go(page, '#/query', at)
  s.check(await page.locator('.caller').innerText() === 'ann', 'the header does not name the user')
  page.tolerant = true
  change()
  await send('POST', '-/reload')
  const asAnn = { Authorization: `Basic ${btoa(`ann:${password}`)}` }
  for (let tries = 0; tries < 100 && (await fetch(`${at}api/v1/status/access`, { headers: asAnn })).ok; tries++) await sleep(100)
  await page.evaluate(() => { location.hash = '#/targets' })
  await button(page, 'Sign in again').waitFor()
  s.check(await page.getByText('unreachable').count() === 0, 'a refused login counts as an outage')
  const [reloaded] = await Promise.all([page.waitForResponse(at), button(page, 'Sign in again').click()])
  s.check(/^Basic/.test(reloaded.headers()['www-authenticate']), 'the browser is not told to ask again')
}

// behindProxy is a caller of a server without users who is not local, since the proxy sends a public name as the host.
async function behindProxy(s, at) {
  const body = JSON.stringify({ panels: [{ queries: ['orders'] }] })
  await fetch(`${at}api/v1/views/Shop`, { method: 'PUT', body, headers: { 'Content-Type': 'application/json' } })
  const proxy = createServer((from, to) => {
    const { origin: _, ...headers } = from.headers
    const passed = request(new URL(from.url, at), { method: from.method, headers: { ...headers, host: 'varve.example' } })
    passed.on('response', (response) => response.pipe(to.writeHead(response.statusCode, response.headers))).on('error', () => to.destroy())
    from.pipe(passed)
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  const outside = `http://127.0.0.1:${proxy.address().port}/`
  const page = await s.open({ at: outside })
  try {
    await cannotSave(s, page, outside, 'web.protected-mode=false')
  } finally {
    await page.context().close()
    proxy.close()
  }
}
