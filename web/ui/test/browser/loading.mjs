// The one way to load, on every page: values show their age, and after a failed load they are old and their buttons are off.
import { readFileSync } from 'node:fs'
import { eventually, freePort, importMetrics, withServer } from './server.mjs'

const now = Math.floor(Date.now() / 1000)

// Each place has an address, and what it shows once it has loaded.
const places = [
  ['', '.glance svg'],
  ['#/views', 'a:text-is("Shop")'],
  ['#/views?name=Shop', '.plot canvas'],
  ['#/views?name=Shop&refresh=10s', '.plot canvas'],
  ['#/views?builtin=services', '.joined'],
  ['#/query?e0=queue', 'a:text("Create alert")'],
  ['#/query?e0=queue&v0=table&refresh=5s', '.result.values'],
  [`#/changed?expr=queue&start=${now - 600}&end=${now - 60}`, '.spark'],
  ['#/explore', '.jobs button'],
  ['#/explore?search=queue', '.thumb svg'],
  ['#/explore?metric=queue', '.plot canvas'],
  ['#/targets', '.targets'],
  ['#/refused', '.listing'],
  ['#/cardinality', '.bars'],
  ['#/alerts', '.alert'],
  ['#/rules', '.facts'],
  ['#/keys?space=config', 'text=colour'],
  ['#/keys?space=config&key=colour', 'text=blue'],
  ['#/keyspaces', 'text=config'],
  ['#/documents', 'text=orders'],
  ['#/documents?collection=shop.orders', 'text=teapot'],
  ['#/topics', 'text=events'],
  ['#/topics?topic=events', 'text=hello'],
  ['#/topics?topic=events&group=mail', 'text=hello'],
  ['#/status', '.facts'],
  ['#/storage', '.facts'],
  ['#/queries', 'text=queue'],
  ['#/cluster', '.card'],
  ['#/regions', '.card'],
]

// The manual is part of the binary, and has no age.
async function everyPage(s) {
  const all = [...readFileSync(new URL('../../src/frame/pages.ts', import.meta.url), 'utf8').matchAll(/^ {2}(\w+): \{ title/gm)].map((found) => found[1])
  const visited = ['manual', ...places.map(([address]) => /\w+/.exec(address)?.[0] ?? 'home')]
  const missing = all.filter((name) => !visited.includes(name))
  s.check(all.length > 0 && missing.length === 0, `the test of loading leaves out ${missing}`)
}

async function fill(s) {
  const send = async (method, path, body, headers = { 'Content-Type': 'application/json' }) => {
    const response = await fetch(s.base + path, { method, body: JSON.stringify(body), headers })
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  }
  const series = (labels) => Array.from({ length: 240 }, (_, i) => `queue{job="shop",${labels}} ${i < 112 ? 5 : 50} ${now + 30 * (i - 130)}`)
  await importMetrics(s, ['a', 'b'].flatMap((zone) => ['1', '2'].flatMap((pod) => series(`zone="${zone}",pod="${pod}"`))))
  await fetch(s.base + 'api/v1/import/prometheus', { method: 'POST', body: 'too_old 1 1000\n' })
  await send('PUT', 'api/v1/views/Shop', { panels: ['Queue', 'Again'].map((title) => ({ title, queries: ['queue'] })) })
  await send('PUT', 'kv/v1/config/colour', 'blue')
  await send('POST', 'kv/docs/shop.orders', { item: 'teapot' })
  await send('PUT', 'kv/topics/events')
  await send('PUT', 'kv/topics/events/groups/mail')
  await send('POST', 'kv/topics/events/batch', { messages: [{ data: 'hello' }] })
  const matchers = [{ name: 'alertname', value: 'Other', isRegex: false }]
  await send('POST', 'alertmanager/api/v2/silences', { matchers, startsAt: new Date(), endsAt: new Date(Date.now() + 86400e3), createdBy: 'test', comment: 'test' })
  await eventually(async () => (await fetch(`${s.base}api/v1/alerts`)).text(), /firing/, 'the alert', 120000)
}

const api = /\/(api|kv|alertmanager)\/(?!v1\/status\/access)|\/metrics$/

// Each fault returns its end.
const faults = {
  async error(s, page) {
    await page.route(api, (route) => route.fulfill({ status: 500, json: { status: 'error', errorType: 'internal', error: 'out of order' } }))
    return () => page.unroute(api)
  },
  async 'stopped server'(s, page) {
    await page.route(api, (route) => route.abort('connectionrefused'))
    return () => page.unroute(api)
  },
  'frozen server'(s) {
    s.server.kill('SIGSTOP')
    return () => s.server.kill('SIGCONT')
  },
}

const usesValues = /^(CSV|Create alert|Sum by|Filter by \w+=|Delete|Remove (?!this expression)|Expire|Extend|End\b|Silence|Retire|Edit(?! a copy)|Change|Duplicate|Reorder|Publish|Replay|Skip|Acknowledge|Download policy|Turn off|Restore|Accept|Forget)/

const enabled = (page) => page.locator('main :is(button:enabled, a.button[href])').evaluateAll((all) =>
  all.filter((e) => e.checkVisibility()).map((e) => e.getAttribute('aria-label') ?? e.textContent.trim()))

// pass lets the page's time run, and presses Load again where the page does not refresh, until a state is reached.
async function pass(page, reached, what) {
  await eventually(async () => {
    if (await reached()) return true
    await page.clock.fastForward(6000)
    const again = page.getByRole('button', { name: 'Load again' })
    if (await again.isVisible()) await again.click({ timeout: 1000 }).catch(() => undefined) // It goes when new values come.
    return false
  }, true, what)
}

const visit = ([address, loaded]) => Object.defineProperty(async (s) => {
  const page = await s.open()
  page.tolerant = true
  await page.clock.install()
  await page.goto(s.base + address)
  await page.locator(loaded).first().waitFor()
  const bar = page.locator('.stale')
  const says = async (pattern) => pattern.test((await bar.allInnerTexts()).join())
  for (const [name, begin] of Object.entries(faults)) {
    const end = await begin(s, page)
    try {
      await pass(page, () => says(/up to \d.* old, from 2/), `the age (${name})`)
      // A button may use another load than the one that has failed first.
      const offered = async () => (await enabled(page)).filter((text) => usesValues.test(text))
      await pass(page, async () => (await offered()).length === 0, '').catch(async () => s.check(false, `${address} (${name}) offers ${await offered()}`))
      const main = await page.getByRole('main').innerText()
      s.check(!main.includes('Failed to fetch'), `${address} (${name}) speaks the browser's words`)
      const colour = await page.locator('main').evaluate((e) => ['--good', '--muted'].map((name) => getComputedStyle(e).getPropertyValue(name)))
      s.check(colour[0] === colour[1], `${address} (${name}) keeps its colour`)
      if (name === 'stopped server') await s.shoot(page, `old${address.replace(/\W+/g, '-')}`)
    } finally {
      await end()
    }
    await pass(page, async () => (await bar.count()) === 0, `the recovery (${name})`)
  }
}, 'name', { value: address || 'home' })

// A page that does not refresh tells its age without any fault, and one that does stays silent.
async function ages(s) {
  const page = await s.open()
  await page.clock.install()
  const age = page.locator('.age')
  await s.go(page, '#/views?name=Shop')
  await page.locator('.plot canvas').first().waitFor()
  await page.clock.fastForward(180e3)
  await eventually(() => age.innerText(), /The values are 3(\.\d)? min old/, 'the age of a dashboard')
  await page.getByRole('button', { name: 'Load again' }).click()
  await age.waitFor({ state: 'detached' })
  await s.go(page, '#/views?name=Shop&refresh=1m')
  await page.locator('.plot canvas').first().waitFor()
  await page.clock.runFor(50e3)
  s.check(await age.count() === 0, 'a dashboard that refreshes tells an age')
}

// A mistake in one expression makes only that panel old.
async function mistake(s) {
  const page = await s.open()
  page.tolerant = true
  await s.go(page, '#/query?e0=queue&e1=queue')
  const [first, second] = [1, 2].map((n) => page.getByRole('region', { name: `Expression ${n}` }))
  await first.getByRole('button', { name: 'Sum by zone' }).waitFor()
  await first.locator('.cm-content').fill('sum(queue')
  await first.getByRole('button', { name: 'Run', exact: true }).click()
  await first.getByText('This is an old result').waitFor()
  for (const name of ['CSV', 'Create alert', 'Sum by zone', 'What changed?']) s.check(await first.getByRole('button', { name }).isDisabled(), `${name} uses an old result`)
  s.check(await first.locator('.plot').evaluate((e) => getComputedStyle(e).filter) === 'grayscale(1)', 'an old graph keeps its colour')
  s.check(await second.getByRole('button', { name: 'CSV' }).isEnabled() && await page.locator('.stale').count() === 0, 'a typing mistake counts as an outage')
}

async function cardinality(s) {
  const page = await s.open()
  page.tolerant = true
  await s.go(page, '#/cardinality')
  let release
  const released = new Promise((resolve) => { release = resolve })
  await page.route('**/api/v1/query?*', (route) => released.then(() => route.fallback()))
  await page.locator('.card', { hasText: 'Labels with the most values' }).getByRole('button').first().click()
  await page.evaluate(() => { location.hash = '#/rules' })
  const responded = page.waitForEvent('requestfinished', (request) => request.url().includes('/query?'))
  release()
  await responded
  await page.waitForResponse(/api\/v1\/(rules|query)/)
  s.check(page.url().endsWith('#/rules'), 'a late response takes the user from another page')

  await page.route('**/status/tsdb?*', (route) => route.abort())
  await s.go(page, '#/cardinality')
  await page.getByText('The server cannot be reached.').waitFor()
  s.check(await page.locator('.card', { hasText: 'Metrics with the most series' }).count() === 0, 'a list that did not load reads as empty')
}

async function killed(s) {
  const page = await s.open()
  page.tolerant = true
  await s.go(page, '#/views?name=Shop&refresh=5s')
  await page.locator('.plot canvas').first().waitFor()
  s.server.kill('SIGKILL')
  await page.getByText('The server does not respond.').waitFor()
  await eventually(() => page.locator('.problem').count(), 1, 'the notices of one outage')
}

export async function loading(s) {
  const files = {
    'varve.yml': `rule_files: [rules.yml]\nscrape_configs: [{job_name: shop, scrape_interval: 2s, static_configs: [{targets: ["127.0.0.1:${await freePort()}"]}]}]\n`,
    'rules.yml': 'groups: [{name: g, interval: 1s, rules: [{alert: Long, expr: queue > 10}]}]\n',
    'team.yml': '{route: {receiver: team}, receivers: [{name: team}]}\n',
  }
  const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=team.yml', '--web.enable-admin-api']
  return withServer(s, { files, flags }, [everyPage, fill, ...places.map(visit), ages, mistake, cardinality, killed])
}
