// A user signs in over Varve's own TLS, and through a real nginx and a real Caddy with the manual's recipes.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { certify } from './receivers.mjs'
import { eventually, freePort } from './server.mjs'

const users = { ann: '$2a$04$l.9ru0YzvqStM0qgG/ArBesGtbUXYEMqTL8LE4uHSJV.b6EQrK9TC' } // open sesame
const button = (page, name) => page.getByRole('button', { name, exact: true })

const recipe = (language, upstream) => readFileSync(new URL('../../../../docs/operating/PROXY.md', import.meta.url), 'utf8')
  .match(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's'))[1].replace('127.0.0.1:7480', upstream)

const nginxFile = (address, location) => `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`).join(' ')}
  server {
    listen ${address} ssl;
    ssl_certificate 1.cert;
    ssl_certificate_key 1.key;
    ${location}
  }
}`

// Caddy must ask no authority for a certificate, and open no further port.
const caddyFile = (address, site) =>
  `{\n admin off\n auto_https off\n}\n${site.replace('varve.example.org {', `https://${address} {\n bind 127.0.0.1\n tls 1.cert 1.key`)}`

// work signs in at the browser's prompt, reads, writes and deletes. The key has slashes that a proxy must not merge.
async function work(s, at) {
  const signIn = (password) => s.open({ at, httpCredentials: { username: 'ann', password }, ignoreHTTPSErrors: true })
  const stranger = await signIn('another')
  stranger.tolerant = true
  const status = await stranger.goto(at).then((response) => response.status(), (e) => e.message)
  s.check(status === 401 || /ERR_INVALID_AUTH|ERR_HTTP_RESPONSE_CODE/.test(status), `${at}: a wrong password gets ${status}`)

  const page = await signIn('open sesame')
  await s.go(page, '#/query?e0=vector(4711)&v0=table', at)
  await page.locator('.panel tbody').getByText(/4[.,]?71/).waitFor()
  s.check(await page.locator('.caller').innerText() === 'ann', `${at}: the header does not name the user`)
  await s.go(page, '#/keys', at)
  await button(page, 'New key').click()
  const dialog = page.getByRole('dialog')
  for (const [name, text] of [['Key', 'https://example.org//a'], ['In keyspace', 'links'], ['Value', at]]) await dialog.getByLabel(name, { exact: true }).fill(text)
  for (const name of ['Continue', 'Create']) await button(dialog, name).click()
  await page.getByRole('region', { name: 'Value' }).getByText(at).waitFor()
  page.tolerant = true // The page may ask for the deleted key once more.
  for (const name of ['Delete', 'Delete permanently']) await button(page, name).click()
  await page.getByText('There are no keys here').waitFor()
  for (const one of [page, stranger]) await one.context().close()
}

export async function proxies(s, binary) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-proxies-'))
  const { cert: ca } = certify(folder, 1)
  const running = []
  async function start(program, flags, files = {}) {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
    const env = { ...process.env, HOME: folder, XDG_CONFIG_HOME: folder, XDG_DATA_HOME: folder }
    const child = spawn(program, flags, { cwd: folder, env, stdio: 'ignore' })
    await once(child, 'spawn')
    running.push({ child, ended: once(child, 'exit') })
  }
  const varve = (name, address, web) => start(resolve(binary),
    ['serve', `--http.listen=${address}`, `--storage.path=${name}`, `--web.config.file=${name}.yml`], { [`${name}.yml`]: JSON.stringify({ basic_auth_users: users, ...web }) })
  const isReady = (address) => new Promise((done) => {
    get(`https://${address}/-/ready`, { ca, auth: 'ann:open sesame' }, (response) => done(response.resume().statusCode === 200)).on('error', () => done(false))
  })
  const free = async () => `127.0.0.1:${await freePort()}`
  const [own, plain, nginx, caddy] = [await free(), await free(), await free(), await free()]
  try {
    await varve('own', own, { tls_server_config: { cert_file: '1.cert', key_file: '1.key' } })
    await varve('plain', plain)
    await start('nginx', ['-p', folder, '-e', 'nginx.log', '-c', 'nginx.conf'], { 'nginx.conf': nginxFile(nginx, recipe('nginx', plain)) })
    await start('caddy', ['run', '--config', 'Caddyfile', '--adapter', 'caddyfile'], { Caddyfile: caddyFile(caddy, recipe('caddyfile', plain)) })
    for (const [name, address] of Object.entries({ own, nginx, caddy })) {
      await eventually(() => isReady(address), true, `${name} is ready`, 60000)
      await work(s, `https://${address}/`).catch((e) => s.problems.push(`${name}: ${e.stack}`))
    }
  } finally {
    for (const { child, ended } of running) {
      child.kill()
      await ended
    }
    rmSync(folder, { recursive: true })
  }
}
