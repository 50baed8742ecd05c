// The Alerts and Rules pages, with rules that fire, wait, rest and fail.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { eventually, importMetrics, inspect, withServer } from './server.mjs'

const rules = `groups:
  - name: disks
    rules:
      - {alert: DiskGone, expr: disk_size_bytes == 0}
      - {alert: DiskFilling, expr: disk_free_bytes < 8 * 1024^3, for: 2h, labels: {severity: warning}}
      - alert: DiskFull
        expr: disk_free_bytes / disk_size_bytes < 0.15
        labels: {severity: critical}
        annotations: {summary: '{{ $labels.host }} is <b>almost</b> full', runbook_url: 'http://localhost/runbooks/disk'}
      - {record: 'all:disk_free_bytes:sum', expr: sum(disk_free_bytes)}
  - name: mistakes
    rules:
      - {record: ambiguous, expr: disk_free_bytes / on () disk_size_bytes}
`
const config = 'global: {evaluation_interval: 2s, external_labels: {site: north}}\nrule_files: [rules.yml]\n'

async function fill(s) {
  const now = Math.floor(Date.now() / 1000)
  const points = (name, gibibytes) => Array.from({ length: 90 }, (_, i) => `${name} ${gibibytes(i) * 2 ** 30} ${now + (i - 65) * 60}`)
  const hosts = Object.entries({ a: 5, b: 10, c: 60 })
  await importMetrics(s, [
    ...hosts.flatMap(([host, free]) => points(`disk_free_bytes{host="${host}"}`, (i) => free + Math.max(0, 60 - i) / 2)),
    ...hosts.flatMap(([host]) => points(`disk_size_bytes{host="${host}"}`, () => 100)),
  ])
  // The server may keep an alert pending for a while after a pause or an import.
  const states = async () => (await (await fetch(s.base + 'api/v1/alerts')).json()).data.alerts.map((a) => a.state).sort()
  await eventually(states, ['firing', 'firing', 'pending'], 'alerts', 180000)
}

const names = (page) => page.locator('.rule h2').allInnerTexts()
const fullDisk = (page, host) => page.getByRole('region', { name: 'DiskFull' }).locator('.alert', { hasText: `host="${host}"` })

async function listing(s) {
  const page = await s.open()
  await s.go(page, 'alerts')
  await eventually(() => names(page), ['DiskFull', 'DiskFilling', 'DiskGone'], 'firing, pending, inactive')
  await eventually(() => fullDisk(page, 'a').innerText(), /^a is <b>almost<\/b> full.*Value \S*5 % · active since \d{4}-/s, 'an alert')
  await fullDisk(page, 'a').getByRole('link', { name: 'http://localhost/runbooks/disk' }).waitFor()
  await eventually(() => page.getByRole('region', { name: 'DiskFilling' }).innerText(), /5 GiB.*fires in 1h 5\dm/, 'a pending alert')

  // The graph has the alerting series, also from before they crossed the threshold.
  await page.getByText('alerts at < 15 %').waitFor()
  await eventually(() => page.locator('.legend b').allInnerTexts(), ['10 %', '5 %'], 'the graph')
  await eventually(() => page.locator('.legend td:last-child').first().innerText(), /^3\d/, 'the maximum')
  const redPixels = () => page.locator('.plot canvas').evaluate((c) => new Uint32Array(c.getContext('2d').getImageData(0, 0, c.width, c.height).data.buffer).filter((p) => p === 0xff1c1cb9).length) // --bad
  await eventually(redPixels, /\d{3}/, 'pixels of the threshold')

  await page.getByLabel('Search alerts').fill('host=b')
  await eventually(() => page.locator('.legend b').allInnerTexts(), ['10 %'], 'the graph of a search')
  await s.go(page, 'prometheus/alerts?state=pending')
  await eventually(() => names(page), ['DiskFilling'], 'pending alerts')
}

async function silencing(s) {
  const page = await s.open()
  const managed = async (query) => (await fetch(`${s.base}alertmanager/api/v2/alerts?${query}`)).json()
  const silenced = async () => (await managed('active=false')).map((a) => a.labels.host)
  await s.go(page, 'alerts')
  await fullDisk(page, 'a').getByRole('button', { name: 'Silence' }).click()
  await page.getByRole('checkbox', { name: 'host="a"' }).uncheck()
  await page.getByText('It matches 2 alerts now').waitFor()
  await page.getByRole('checkbox', { name: 'host="a"' }).check()
  await page.getByLabel('Duration').fill('soon')
  await page.getByText('Write a duration').waitFor()
  for (const [field, text] of Object.entries({ Duration: '1h 30m', Reason: 'a larger disk is ordered', Author: 'on call' })) await page.getByLabel(field).fill(text)
  await page.keyboard.press('Enter')
  await eventually(silenced, ['a'], 'what Alertmanager silences')
  await fullDisk(page, 'a').getByText('silenced').waitFor()
  await inspect(s, 'alerts', 'alerts', '.alert b, .alert button, .alert input', (p) => fullDisk(p, 'b').getByRole('button', { name: 'Silence' }).click())
  await page.locator('.silences .alert', { hasText: 'on call: a larger disk is ordered' }).getByRole('button', { name: 'Expire' }).click()
  await page.getByRole('button', { name: 'Expire silence' }).click()
  await eventually(silenced, [], 'what Alertmanager silences afterwards')
  await page.getByText('No silence is active').waitFor()

  await page.goto((await managed(''))[0].generatorURL)
  await eventually(async () => (await page.locator('.values td.number').allInnerTexts()).sort(), ['10 %', '5 %'], 'the link of a notification')
  await s.go(page, 'alertmanager/#/alerts?receiver=none')
  await fullDisk(page, 'a').waitFor()
}

async function rulesPage(s) {
  const page = await s.open()
  await s.go(page, 'rules')
  await eventually(() => names(page), ['mistakes', 'disks'], 'failing groups first')
  await page.getByRole('region', { name: 'mistakes' }).getByText('found duplicate series').waitFor()
  await eventually(() => page.getByRole('region', { name: 'disks' }).innerText(), /Evaluated \d+s ago · took [\d.]+ [µm]?s, .* % of its interval of 2s/, 'a group')
  await eventually(() => page.locator('tr', { hasText: 'all:disk' }).locator('.number').allInnerTexts(), /s ago,[\d.]+ [µm]?s,[1-9]\d*,1$/, 'a rule')
  await s.go(page, 'rules#disks')
  await eventually(() => names(page), ['disks'], 'the link to a group')
  await page.getByRole('link', { name: 'DiskGone' }).click()
  await eventually(() => names(page), ['DiskGone'], 'the link to an alert')
  await inspect(s, 'rules', 'rules', '.rule td, .rule-error')
}

// The server's own answer, multiplied to 10,000 rules, with a late group and a broken file.
async function manyRules(s) {
  const { data } = await (await fetch(s.base + 'api/v1/rules?rule_name[]=DiskFull')).json()
  const groups = Array.from({ length: 200 }, (_, g) => ({
    ...data.groups[0], name: `group-${g}`, late: g === 150, rules: Array.from({ length: 50 }, (_, r) => ({ ...data.groups[0].rules[0], name: `Rule${g}x${r}` })),
  }))
  const body = JSON.stringify({ status: 'success', data: { groups, sourceErrors: [{ file: 'team.yml', error: 'line 3: bad indentation', lastGoodInUse: true }] } })
  const page = await s.open()
  await page.route('**/api/v1/rules?*', (route) => route.fulfill({ body }))
  for (const [path, first, found] of [['alerts', 'Rule0x0', 'Rule199x49'], ['rules', 'group-150', 'group-199']]) {
    await page.goto(s.base + path)
    await page.getByText('team.yml did not load').waitFor()
    await eventually(async () => (await names(page))[0], first, `the first of many ${path}`)
    const elements = await page.locator('main *').count()
    s.check(elements < 5000, `${path}: ${elements} elements for 10,000 rules`)
    await page.getByLabel(`Search ${path}`).fill('Rule199x49')
    await eventually(() => names(page), [found], `a search in many ${path}`)
  }
}

async function nobodyNotified(s) {
  const page = await s.open()
  await s.go(page, 'alerts')
  await page.getByText('Nobody is notified').waitFor()
  s.check((await page.getByText(/^Silence/).count()) === 0, 'alerts can be silenced without an Alertmanager')
}

export async function alerts(s) {
  const setup = (more, ...flags) => ({
    flags: (base) => ['--config.file=prometheus.yml', '--rules.own-alerts=false', `--web.external-url=${base}`, ...flags],
    files: { 'prometheus.yml': config + more, 'rules.yml': rules, 'alertmanager.yml': 'route: {receiver: none}\nreceivers: [{name: none}]\n' },
  })
  await withServer(s, setup('', '--alertmanager.config.file=alertmanager.yml'), [fill, listing, silencing, rulesPage, manyRules])
  await withServer(s, setup(''), [fill, nobodyNotified])

  const outside = createServer((_, answer) => answer.end()).listen(0, '127.0.0.1')
  await once(outside, 'listening')
  const address = `127.0.0.1:${outside.address().port}`
  async function silenceOutside(own) {
    const page = await own.open()
    await own.go(page, 'alerts')
    const link = () => fullDisk(page, 'a').getByRole('link', { name: 'Silence in Alertmanager' }).getAttribute('href').then(decodeURIComponent)
    await eventually(link, `http://${address}/#/silences/new?filter={alertname="DiskFull", host="a", severity="critical", site="north"}`, 'the link to an outside Alertmanager')
  }
  await withServer(s, setup(`alerting: {alertmanagers: [{static_configs: [{targets: ['${address}']}]}]}\n`), [fill, silenceOutside]).finally(() => outside.close())
}
