// Alerts that others sent, planned and longer silences, and the way from an alert to a recording rule.
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const files = {
  'prometheus.yml': `global: {evaluation_interval: 1s, external_labels: {site: north}}
rule_files: [rules.yml]
alerting: {alert_relabel_configs: [{action: labeldrop, regex: replica}]}
`,
  'rules.yml': `groups:
  - name: shop
    rules:
      - {record: 'service:errors:share', expr: 'sum by (service) (rate(errors_total[5m])) / sum by (service) (rate(requests_total[5m]))'}
      - {alert: ManyErrors, expr: 'service:errors:share > 0.02', labels: {severity: critical, replica: one}}
`,
  'alertmanager.yml': `route: {receiver: on-call}
receivers: [{name: on-call}]
inhibit_rules: [{source_matchers: [alertname=SiteDown], target_matchers: [alertname=ManyErrors], equal: [site]}]
`,
}

const manager = async (s, path, body) => (await fetch(`${s.base}alertmanager/api/v2/${path}`, body && { method: 'POST', body: JSON.stringify(body) })).text()
const silences = async (s) => JSON.parse(await manager(s, 'silences')).filter((silence) => silence.status.state !== 'expired')

async function fill(s) {
  const now = Math.floor(Date.now() / 1000)
  const counter = (name, labels, rate) => Array.from({ length: 80 }, (_, i) => `${name}{${labels}} ${i * 60 * rate} ${now + (i - 60) * 60}`)
  const pods = [['cart', 'a', 9], ['cart', 'b', 1], ['search', 'c', 3], ['login', 'd', 0]].map(([service, pod, errors]) => [`service="${service}",pod="${pod}"`, errors])
  await importMetrics(s, [...pods.flatMap(([labels, errors]) => counter('errors_total', labels, errors)), ...pods.flatMap(([labels]) => counter('requests_total', labels, 100))])
  await manager(s, 'alerts', [
    { labels: { alertname: 'ManyErrors', service: 'cart', severity: 'critical', site: 'south' }, generatorURL: 'http://localhost/vmalert' },
    { labels: { alertname: 'SiteDown', site: 'south' }, annotations: { summary: '<b>south</b> is down' }, generatorURL: 'javascript:alert(1)' },
  ].map((alert) => ({ ...alert, endsAt: new Date(Date.now() + 3600e3) })))
  await eventually(async () => JSON.parse(await manager(s, 'alerts')).length, 4, 'alerts in the Alertmanager')
}

const tasks = (s) => eachLook(s, async (page, look) => {
  const button = (name, within = page) => within.getByRole('button', { name, exact: true })
  const facts = async () => (await page.locator('.facts').innerText()).replace(/\s+/g, ' ')
  await s.go(page, 'alertmanager/')
  await eventually(facts, 'Firing 4 Of these inhibited 1 Pending 0 Rules 1 Failing rules 0 Failing receivers 0', 'the counts')
  await eventually(() => page.getByRole('region', { name: 'SiteDown' }).innerText(), /<b>south<\/b> is down.*The receiver on-call sends no notifications/s, 'a received alert')
  s.check((await page.getByRole('link', { name: 'Source' }).count()) === 1, 'a source that is no web address has a link')

  await press(page, button('New silence'))
  await page.getByLabel('Matchers').fill('ManyErrors service=~"ca.*"')
  await page.getByText('It matches 2 alerts now').waitFor()
  for (const [field, text] of Object.entries({ Reason: 'maintenance', Start: 'in 3h', Author: 'on call' })) await page.getByLabel(field, { exact: true }).fill(text)
  await look.check('silence-new')
  await press(page, button('Create silence'))
  await page.locator('.silences').getByText('planned').waitFor()
  await press(page, button('Expire'))
  await press(page, button('Expire silence'))
  await page.getByText('No silence is active').waitFor()

  await s.go(page, `alertmanager/#/silences/new?filter=${encodeURIComponent('{site="north"}')}`)
  await page.getByLabel('Reason').fill('a release')
  await press(page, button('Create silence'))
  await eventually(facts, /Of these silenced 2/, 'the counts with a silence')
  const [before] = await silences(s)
  await press(page, button('Extend'))
  await page.getByLabel('Longer by').fill('1d')
  await look.check('silence-extend')
  await press(page, button('Extend silence'))
  await eventually(async () => (await silences(s)).map((a) => [a.id, Date.parse(a.endsAt) - Date.parse(before.endsAt)]), [[before.id, 86400e3]], 'the same silence, a day longer')
  await page.getByLabel('Longer by').waitFor({ state: 'detached' })
  await press(page, button('Expire'))
  await press(page, button('Expire silence'))
  await page.getByText('No silence is active').waitFor()

  const expressions = () => new URLSearchParams(new URL(page.url()).hash.split('?')[1]).getAll('e0')
  const values = async () => (await page.locator('.legend b').allInnerTexts()).sort()
  await press(page, page.locator('.alert', { hasText: 'service="cart"' }).getByRole('link', { name: 'Open in Query' }))
  await eventually(expressions, ['service:errors:share{service="cart"}', '0.02'], 'labels and threshold')
  await page.getByText('is recorded by').waitFor()
  await look.check('recorded')
  await press(page, page.getByRole('button', { name: 'Replace by its expression' }))
  await eventually(values, ['2 %', '5 %'], 'the values of the expression')
  await press(page, button('Split A by pod'))
  await eventually(values, ['1 %', '2 %', '9 %'], 'the values by pod')
  await page.goBack()
  await page.goBack()
  await press(page, page.getByRole('link', { name: 'a rule' }))
  await page.getByText('1 rule named').waitFor()
})

export const silencing = (s) => withServer(s, { files, flags: () => ['--config.file=prometheus.yml', '--alertmanager.config.file=alertmanager.yml', '--rules.own-alerts=false'] }, [fill, tasks])
