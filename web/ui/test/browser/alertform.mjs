// From a graph to an alert, and existing rules in the same form.
import { deepStrictEqual, match } from 'node:assert/strict'
import { eachLook, press } from './looks.mjs'
import { eventually, withServer } from './server.mjs'

const scopes = ['read', 'write', 'admin']
const tokens = { admin: { scopes }, reader: { scopes: ['read'] }, blue: { scopes, tenants: ['blue'] }, held: { labels: { host: 'a' } } }
const bearer = (name) => ({ Authorization: `Bearer the-token-of-${name}` })
const as = (name) => ({ extraHTTPHeaders: bearer(name) })
const files = {
  ...Object.fromEntries(Object.keys(tokens).map((name) => [name, `the-token-of-${name}\n`])),
  'web.yml': JSON.stringify({ tokens: Object.entries(tokens).map(([name, more]) => ({ name, token_file: name, ...more })) }) + '\n',
  'varve.yml': 'rule_files: [rules.yml]\n',
  'rules.yml': 'groups: [{name: filed, rules: [{alert: Filed, expr: queue > 50, keep_firing_for: 2m}]}]\n',
}
const flags = () => ['--config.file=varve.yml', '--web.config.file=web.yml', '--web.route-prefix=/under']

export const alertForm = (s) => withServer(s, { files, flags }, [samples, create, adjust, others])

async function call(s, path, body, who = 'admin') {
  const response = await fetch(s.base + path, { method: body ? 'POST' : 'GET', body, headers: bearer(who) })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  return response
}
const stored = async (s, path, who) => (await call(s, `config/v1/rules/${path}?format=json`, undefined, who)).json()
const field = (page, name) => page.getByLabel(name, { exact: true })
const button = (page, name) => page.getByRole('button', { name, disabled: false })

async function save(page, said = 'Saved.') {
  await press(page, button(page, 'Save alert'))
  await page.getByText(said).waitFor()
}

// Host a has peaks of 3 hours and of 10 minutes, and host b has one of an hour.
async function samples(s) {
  const now = Date.now()
  const lines = Object.entries({ a: [[600, 780], [2000, 2010]], b: [[3000, 3060]] }).flatMap(([host, peaks]) => Array.from({ length: 4400 }, (_, i) => {
    const value = peaks.some(([from, to]) => i >= from && i < to) ? 90 : 20 + 9 * Math.sin(i / 99 + peaks.length)
    return `queue{host="${host}"} ${value} ${now - (4400 - i) * 60e3}\n`
  }))
  await call(s, 'api/v1/import/prometheus', lines.join(''))
}

const create = (s) => eachLook(s, async (page, look) => {
  await s.go(page, 'under/#/query?e0=queue')
  await press(page, page.getByRole('link', { name: 'Create alert' }))
  await field(page, 'Threshold').fill('80')
  await page.getByText('Would have fired 3 times in the last 3 days').waitFor()
  await field(page, 'For').fill('30m')
  await page.getByText('Would have fired twice in the last 3 days').waitFor()
  await eventually(() => page.locator('.shading .fired').count(), 2, 'shaded times')
  await press(page, page.getByText('When it would have fired'))
  await page.getByText('for 2 h 30 min {host="a"}').waitFor()
  await field(page, 'Name').fill(look.name)
  await save(page)
  await look.check('alert-form')
  const annotations = { summary: 'queue on {{ $labels.host }} is at {{ $value | humanize }}' }
  deepStrictEqual((await stored(s, `alerts/${look.name}`)).rules, [{ alert: look.name, expr: 'queue > 80', for: '30m', labels: { severity: 'warning' }, annotations }])
}, as('admin'))

async function adjust(s) {
  const group = {
    name: 'a/b ü', interval: '30s', limit: 9, query_offset: '1m', labels: { team: 'shop' },
    rules: [
      { record: 'all:queue', expr: 'sum(queue) # kept\n' },
      { alert: 'Twice', expr: 'queue > 60' },
      { alert: 'Twice', expr: 'queue > 70 unless paused', for: '1m', keep_firing_for: '3m', labels: { y: '1' }, annotations: { summary: ' a\nb 🙂' } },
    ],
  }
  await call(s, 'config/v1/rules/shop', JSON.stringify(group))
  const page = await s.open(as('admin'))
  await s.go(page, '#/rules?search=paused')
  await page.getByRole('link', { name: 'Adjust' }).click()
  for (const threshold of ['75', '95']) {
    await field(page, 'Threshold').fill(threshold)
    await save(page)
    group.rules[2].expr = `queue > ${threshold} unless paused`
    deepStrictEqual(await stored(s, 'shop'), { shop: [group] })
  }
  await page.getByText('Would not have fired').waitFor()

  // Neither a stale form nor a taken name replaces the work of somebody else.
  page.tolerant = true
  group.rules.shift()
  await call(s, 'config/v1/rules/shop', JSON.stringify(group))
  await field(page, 'Threshold').fill('96')
  await save(page)
  group.rules[1].expr = 'queue > 96 unless paused'
  deepStrictEqual(await stored(s, 'shop'), { shop: [group] })
  group.rules[1].for = '2m'
  await call(s, 'config/v1/rules/shop', JSON.stringify(group))
  await save(page, 'Somebody has changed the alert Twice')
  const remove = async () => {
    await press(page, button(page, 'Delete'))
    await press(page, button(page, 'Delete permanently'))
  }
  await remove()
  await page.getByRole('dialog').getByText('Somebody has changed').waitFor()
  deepStrictEqual(await stored(s, 'shop'), { shop: [group] })
  await page.reload()
  await remove()
  await page.waitForURL(/#\/alerts$/)
  deepStrictEqual(await stored(s, 'shop'), { shop: [{ ...group, rules: [group.rules[0]] }] })
  await s.go(page, '#/rules?expr=queue>1')
  await field(page, 'Name').fill('desk')
  await save(page, 'Choose another name')
}

async function others(s) {
  for (const [who, name, why, yaml] of [['admin', 'Filed', 'the API cannot change', /keep_firing_for: 2m/], ['reader', 'desk', 'Saving needs', /queue > 80/]]) {
    const page = await s.open(as(who))
    await s.go(page, `#/alerts?search=${name}`)
    await page.getByRole('link', { name: 'Adjust' }).click()
    await page.getByText(why).waitFor()
    await page.getByText(/Would have fired (twice|3 times)/).waitFor()
    s.check(await button(page, 'Save alert').count() === 0, `${who} is offered to save ${name}`)
    await button(page, 'Copy YAML').click()
    const copied = await field(page, 'YAML').inputValue()
    match(copied, yaml)
    await call(s, 'config/v1/rules/copies', `name: copy\nrules:\n${copied}`)
    await s.shoot(page, `alert-copy-${who}`, { fullPage: true })
  }
  await call(s, 'api/v1/import/prometheus', `queue 5 ${Date.now() - 60e3}\n`, 'blue')
  const blue = await s.open(as('blue'))
  await s.go(blue, '#/rules?expr=queue>1')
  await blue.getByText(/Would not have fired, but there is only 1 min.* of data/).waitFor()
  await button(blue, 'Zoom out').waitFor() // the graph begins near a young series
  await field(blue, 'Name').fill('desk')
  await save(blue)
  deepStrictEqual((await stored(s, 'alerts/desk', 'blue')).rules[0].expr, 'queue>1')

  const held = await s.open(as('held'))
  await s.go(held, '#/query?e0=queue')
  await held.locator('.legend').waitFor()
  s.check(await held.getByText('Create alert').count() === 0, 'a restricted caller is led to a closed page')
}
