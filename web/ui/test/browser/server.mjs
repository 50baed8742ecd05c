// A server of its own for a part of the test, and checks that several such parts make.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'

export const phone = { size: { width: 360, height: 780 }, hasTouch: true }

export async function freePort() {
  const probe = createServer().listen(0, '127.0.0.1')
  await once(probe, 'listening')
  const { port } = probe.address()
  await once(probe.close(), 'close')
  return port
}

// eventually reads a value until it is the wanted one, or matches it.
export async function eventually(read, wanted, what, millisecondsMax = 30000) {
  let found
  for (const end = Date.now() + millisecondsMax; Date.now() < end; await sleep(100)) {
    found = await read()
    if (wanted instanceof RegExp ? wanted.test(found) : isDeepStrictEqual(found, wanted)) return
  }
  throw new Error(`${what}: ${JSON.stringify(found)} instead of ${wanted instanceof RegExp ? wanted : JSON.stringify(wanted)}`)
}

// withServer runs steps against a new server in a folder with files. Each step gets a session
// for that server; one that fails does not stop the others. Samples may lie an hour ahead, so
// that there are current ones as long as the steps take.
export async function withServer(s, { flags = () => [], files = {}, env }, steps) {
  if (!process.env.BINARY) return
  const folder = mkdtempSync(join(tmpdir(), 'varve-pages-'))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  const address = `127.0.0.1:${await freePort()}`
  const base = `http://${address}/`
  const server = spawn(resolve(process.env.BINARY), ['serve', `--http.listen=${address}`, '--log.level=error', '--storage.future-bound=1h', ...flags(base)], { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(server, 'exit')
  const own = { ...s, base, server, folder, open: (options) => s.open({ ...options, at: base }), go: (page, path) => s.go(page, path, base) }
  try {
    await eventually(() => fetch(base + '-/ready').then((r) => r.ok, () => false), true, 'the server is ready')
    for (const step of steps) {
      await step(own).catch((e) => s.problems.push(`${step.name}: ${e.stack}`))
      for (const context of s.browser.contexts()) await context.close()
    }
  } finally {
    server.kill('SIGKILL')
    await ended
    rmSync(folder, { recursive: true })
  }
}

export async function importMetrics(s, lines) {
  const answer = await fetch(s.base + 'api/v1/import/prometheus', { method: 'POST', body: lines.join('\n') + '\n# EOF\n', headers: { 'Content-Type': 'application/openmetrics-text; version=1.0.0' } })
  if (!answer.ok) throw new Error(`import: ${answer.status} ${await answer.text()}`)
}

// markedTexts reads elements, with a ! after each bad value and a ? after each warning.
export const markedTexts = (all) => all.evaluateAll((elements) => elements.map((element) => {
  const signs = [...element.querySelectorAll('[data-level]')].map((marked) => marked.appendChild(new Text(marked.dataset.level === 'bad' ? ' !' : ' ?')))
  const text = element.innerText
  for (const sign of signs) sign.remove()
  return text
}))

// offScreen lists the elements that a user would have to scroll sideways for.
export const offScreen = (page, selector) => page.locator(selector).evaluateAll((all) => all.filter((x) => x.getBoundingClientRect().right > innerWidth || x.getBoundingClientRect().left < 0).map((x) => x.textContent))

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

// inspect looks at a page in both colours, on a desk and a phone: it is accessible, and the
// navigation and the essential elements are on the screen.
export async function inspect(s, name, path, essential, prepare) {
  for (const [view, options] of Object.entries({ light: {}, dark: { scheme: 'dark' }, phone, 'phone-dark': { ...phone, scheme: 'dark' } })) {
    const page = await s.open({ ...options, bypassCSP: true })
    await s.go(page, path)
    await prepare?.(page)
    await page.locator(essential).first().waitFor()
    await s.shoot(page, `${name}-${view}`, { fullPage: true })
    const lost = await offScreen(page, `nav a, ${essential}`)
    s.check(lost.length === 0 && (await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth)), `${name} (${view}) is wider than the screen: ${lost}`)
    await page.evaluate(axe)
    const { violations } = await page.evaluate(() => globalThis.axe.run(document, { resultTypes: ['violations'] }))
    for (const v of violations) s.check(!['serious', 'critical'].includes(v.impact), `${name} (${view}): ${v.id}: ${v.nodes[0].html.slice(0, 160)}`)
    await page.context().close()
  }
}
