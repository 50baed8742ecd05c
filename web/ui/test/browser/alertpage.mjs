// From the link of a notification to the cause on its own host, and what the pages say when an exporter or the server stops.
import { doesNotMatch } from 'node:assert/strict'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

async function samples(s) {
  const now = Math.floor(Date.now() / 1000)
  const changing = (name, before, after) => Array.from({ length: 90 }, (_, i) => [name, i < 60 ? before : after, now + 60 * (i - 70)])
    .filter(([, value]) => value !== undefined).map((line) => line.join(' '))
  const host = (name, load) => [...changing(`load{job="node",instance="${name}"}`, 1, load), ...changing(`threads{job="node",instance="${name}"}`, 10, 100 * load)]
  const site = '{job="sites",instance="shop"}'
  await importMetrics(s, [
    ...host('web1', 40), ...host('web2', 2),
    ...changing(`up${site}`, 1, 0), ...changing(`probe_success${site}`, 0), ...changing(`probe_ssl_earliest_cert_expiry${site}`, now + 80 * 86400),
  ])
  await eventually(async () => (await fetch(`${s.base}api/v1/query?query=ALERTS`)).text(), /firing/, 'the stored alerts', 120000)
}

const fromNotification = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '#/alerts?search=receiver=our+team')
  await page.getByText('This list covers all receivers.').waitFor()
  await look.check('alerts-of-receiver')
  await press(page, page.getByRole('button', { name: 'Go to what fired' }))
  await page.locator('.what-fired :focus').waitFor()
  for (const row of ['.alert', '.firing-row']) {
    await press(page, page.locator(row, { hasText: 'web2' }).getByRole('link', { name: 'What changed?' }))
    await page.getByText('The expression rose from 1 to 2').first().waitFor()
    await s.shoot(page, `changed-of-host-${look.name}`)
    await page.getByRole('region', { name: 'Likely causes' }).getByText('threads').waitFor()
    doesNotMatch(await page.getByRole('main').innerText(), /web1/)
    await page.goBack()
  }
})

async function deadExporter(s) {
  const page = await s.open()
  await s.go(page, '#/views?builtin=services')
  const rows = async () => (await page.locator('.joined tbody tr').allInnerTexts()).join(' | ').replace(/\s+/g, ' ')
  await eventually(rows, /shop scrape down scrape fails – – – [78].*\| shop probe – – – – 80 days 0 %/, 'the site and its exporter')
}

async function hang(s) {
  const pages = []
  for (const [name, loaded] of [['alerts', '.rule'], ['rules', '.facts'], ['targets', '.card']]) {
    const page = await s.open()
    await s.go(page, `#/${name}`)
    await page.locator(loaded).first().waitFor()
    pages.push(page)
  }
  s.server.kill('SIGSTOP')
  try {
    for (const page of pages) await page.locator('.stale', { hasText: /up to [1-9]\d s old/ }).waitFor({ timeout: 60000 })
    await s.shoot(pages[0], 'alerts-stale')
  } finally {
    s.server.kill('SIGCONT')
  }
  for (const page of pages) await page.locator('.stale').waitFor({ state: 'detached' })
}

// A hidden tab runs its timers late. Its next request gets the usual time for an answer.
async function hiddenAndSlow(s) {
  const page = await s.open()
  await page.clock.install()
  await s.go(page, '#/rules')
  await page.locator('.facts').waitFor()
  let asked = false
  await page.route(/api\/v1\/rules\?exclude_alerts/, () => { asked = true })
  await page.clock.pauseAt(Date.now() + 600e3)
  await eventually(() => asked, true, 'the next request')
  await page.clock.runFor(8000)
  s.check(await page.locator('.stale').count() === 0, 'a slow answer after a pause raises a warning')
  await page.clock.runFor(30000)
  await page.locator('.stale').waitFor()
}

export function alertPage(s) {
  const files = {
    'varve.yml': 'rule_files: [rules.yml]\n',
    'rules.yml': `groups: [{name: g, interval: 1s, rules: [{alert: Busy, expr: 'load{instance=~".+"} > 1.5'}]}]\n`,
    'team.yml': '{route: {receiver: our team}, receivers: [{name: our team}]}\n',
  }
  const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=team.yml']
  return withServer(s, { files, flags }, [samples, fromNotification, deadExporter, hiddenAndSlow, hang])
}
