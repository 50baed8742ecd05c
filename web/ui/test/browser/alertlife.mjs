// An alert from a view to its mail and its deletion, changes to built-in alerts, and what has fired.
import { deepStrictEqual, match } from 'node:assert/strict'
import { eachLook, press } from './looks.mjs'
import { startMail } from './receivers.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const field = (page, name) => page.getByLabel(name, { exact: true })
const link = (page, name) => page.getByRole('link', { name, exact: true })
const push = (page, name) => press(page, page.getByRole('button', { name, disabled: false }))
const rows = (page, hasText) => page.locator('.firing-row', { hasText })
const secondsAgo = (n) => Math.floor(Date.now() / 1000) - n
const running = async (s, name) => (await (await fetch(`${s.base}api/v1/rules?rule_name[]=${name}`)).json()).data.groups.flatMap((g) => g.rules)
const minutes = (name, value, ago, length) => Array.from({ length }, (_, i) => `${name} ${value} ${secondsAgo((ago - i) * 60)}`)

async function save(page, fields) {
  for (const [name, text] of Object.entries(fields)) await field(page, name).fill(text)
  // The trial and the graph move the button when they arrive, so a tap could miss it.
  await page.getByText(/^Would (not )?have fired/).waitFor()
  await page.locator('.alert-form .coming').waitFor({ state: 'detached' })
  await push(page, 'Save alert')
  await page.getByText('Saved.').waitFor()
}

async function remove(page, verb) {
  await push(page, verb)
  const dialog = page.getByRole('dialog')
  match(await dialog.innerText(), verb === 'Restore' ? /Discard the changes/ : /receivers get "resolved"/)
  await press(page, dialog.getByRole('button').last())
  await page.waitForURL(/#\/alerts$/)
}

export async function alertLife(s) {
  const mail = await startMail()
  const mailed = () => mail.texts.join('\n')
  const pool = (host, env, value) => minutes(`pool_used{instance="${host}",env="${env}"}`, value, 4, 30)
  const node = (host, load) => [
    ...minutes(`node_load1{instance="${host}"}`, load, 4, 30), ...minutes(`node_cpu_seconds_total{instance="${host}",cpu="0",mode="idle"}`, 1, 4, 30),
  ]

  async function laterHost(s) {
    await importMetrics(s, [...pool('web1', 'prod', 0.2), ...pool('web2', 'prod', 0.3), ...pool('lab', 'test', 0.99)])
    const page = await s.open()
    const variables = JSON.stringify([{ name: 'instance', label: 'instance', match: 'pool_used{env="prod"}', multiple: true }])
    await s.go(page, `#/query?${new URLSearchParams({ e0: 'pool_used{instance="$instance"}', u0: 'ratio', variables })}`)
    await press(page, link(page, 'Create alert'))
    await page.getByText(/covers every instance.*also later ones/).waitFor()
    await field(page, 'Name').fill('PoolFull')
    await field(page, 'Threshold').fill('90')
    await page.getByText('means 9000 %').waitFor()
    await page.locator('.legend').waitFor()
    s.check(await page.getByRole('button', { name: 'Save alert' }).isDisabled(), 'a share of 90 can be saved')
    const summary = () => field(page, 'Summary').inputValue()
    await eventually(summary, /is at \{\{ \$value \| humanizePercentage \}\}/, 'the usual summary')
    await field(page, 'Threshold').fill('99.99%')
    await eventually(summary, /over 99.99%/, 'the summary of a threshold close to 100 %')
    await save(page, { Summary: await summary(), Threshold: '90%', For: '0s' })
    await page.getByText(/Would not have fired, but there is only [45] min/).waitFor()
    await importMetrics(s, pool('web3', 'prod', 0.951234))
    await eventually(mailed, /Subject: \[FIRING:1\] PoolFull \(prod web3 warning\).*pool_used on web3 is at 95.12%, env prod/s, 'the mail')
    await importMetrics(s, pool('web4', 'prod', 0.99996))
    await eventually(async () => (await fetch(`${s.base}api/v1/alerts`)).text(), /on web4 is at over 99.99%, env/, 'nearly all')

    await page.reload()
    deepStrictEqual(await field(page, 'Threshold').inputValue(), '90%')
    await field(page, 'Expression').fill('100 * pool_used > 90')
    await field(page, 'Threshold').fill('95%')
    await page.getByText('unit of these values is unknown').waitFor()
    await save(page, { Expression: 'pool_used > 0.99999' })
    deepStrictEqual(await field(page, 'Threshold').inputValue(), '0.99999')
    await eventually(async () => (await running(s, 'PoolFull')).map((r) => [r.query, r.state]), [['pool_used > 0.99999', 'inactive']], 'the edited rule')
    await remove(page, 'Delete')
    await eventually(() => running(s, 'PoolFull'), [], 'the deleted rule')
    await rows(page, /PoolFull.*no longer runs.*web3/).waitFor()
  }

  async function hostView(s) {
    await importMetrics(s, [...node('db1', 0.5), ...node('db2', 7.123456)])
    await eachLook(s, async (page, look) => {
      await s.go(page, '#/views?builtin=node')
      await press(page, link(page, 'Query Load'))
      await press(page, link(page, 'Create alert on A'))
      await page.getByText('covers only the instance db1').waitFor()
      await press(page, field(page, 'Cover every instance'), 'Space')
      await save(page, { Threshold: '2', For: '0s', Name: look.name })
      await eventually(mailed, new RegExp(`Subject: .FIRING:1. ${look.name} .db2 warning.*Load 1m on db2 is at 7.1235\\D`, 's'), 'the mail')
      await look.check('alert-covers')
      await s.go(page, '#/views?builtin=node')
      await press(page, link(page, 'Query Key figures'))
      await link(page, 'Create alert on State').waitFor()
      await look.check('alert-figures')
      await press(page, link(page, 'Create alert on State'))
      deepStrictEqual(await field(page, 'Condition').inputValue(), '<')
    })
  }

  // Each of two modes takes half of a share, and the memory is as full.
  const busy = (host, share, begin = secondsAgo(600)) => [
    ...Object.entries({ user: share / 2, system: share / 2, idle: 1 - share }).flatMap(([mode, rate]) =>
      Array.from({ length: 30 }, (_, i) => `node_cpu_seconds_total{${host},cpu="0",mode="${mode}"} ${i * 60 * rate} ${begin + i * 60}`)),
    ...Object.entries({ load1: 1, memory_MemTotal_bytes: 1000, memory_MemAvailable_bytes: 1000 * (1 - share) })
      .flatMap(([name, value]) => minutes(`node_${name}{${host}}`, value, 10, 30)),
  ]

  async function stacksAndFigures(s) {
    await importMetrics(s, [...busy('instance="db",dc="eu"', 0.5), ...busy('instance="db",dc="us"', 0.96), ...busy('instance="late"', 0.92)])
    const page = await s.open()
    const create = async (view, panel, action) => {
      await s.go(page, `#/views?builtin=${view}`)
      await press(page, page.getByRole('link', { name: `Query ${panel}` }))
      await press(page, link(page, action))
    }
    const fires = async (Name, Threshold, wanted) => {
      await save(page, { Threshold, For: '0s', Name })
      await eventually(async () => (await running(s, Name)).flatMap((r) => r.alerts.map((a) => a.annotations.summary)).sort(), wanted, Name)
    }
    const both = (what) => [`${what} on db is at 96%, dc us`, `${what} on late is at 92%`]

    await create('node&instance=db&var-dc=us', 'CPU', 'Create alert')
    match(await field(page, 'Compare').inputValue(), /height of the stack, for each host/)
    await field(page, 'Cover every instance').check()
    await page.getByText(/every instance.*but only with the dc us/).waitFor()
    await field(page, 'Cover every dc').check()
    await fires('Busy', '80%', both('CPU, share of all cores'))
    await s.shoot(page, 'alert-stack', { fullPage: true })
    await create('node&instance=late', 'Key figures', 'Create alert on Memory')
    await fires('OneFull', '90%', ['Memory on late is at 92%'])
    await create('hosts', 'Hosts', 'Create alert on Memory')
    await fires('AnyFull', '90%', both('Memory'))

    // Two expressions share a stack, and the third has no series.
    await s.go(page, '#/views?builtin=node&instance=late')
    await press(page, link(page, 'Query Memory'))
    await field(page, 'Drawing').selectOption('stacked')
    await press(page, link(page, 'Create alert on A'))
    await fires('Both', '1.5KiB', ['Memory on late is at 1.875kiB'])
    await field(page, 'Compare').selectOption('each series alone')
    await fires('Both', '900B', ['Memory used on late is at 920B'])
  }

  const email = { to: 'team@localhost', from: 'varve@localhost', smarthost: mail.address, require_tls: false }
  const route = { receiver: 'team', group_by: ['alertname'], group_wait: '0s' }
  const files = { 'varve.yml': 'global: {evaluation_interval: 1s}\n', 'mail.yml': JSON.stringify({ route, receivers: [{ name: 'team', email_configs: [email] }] }) + '\n' }
  const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=mail.yml']
  await withServer(s, { files, flags }, [laterHost, hostView, stacksAndFigures]).finally(mail.stop)
}

const changeBuiltIn = (s) => eachLook(s, async (page, look) => {
  const rules = async () => (await running(s, 'HostMemoryLow')).map(({ query, duration, labels, annotations }) => ({ query, duration, labels, annotations }))
  const [original] = await rules()
  const adjust = async (shown) => {
    await s.go(page, '#/alerts?search=HostMemoryLow')
    if (shown) await page.getByText(shown).waitFor()
    await press(page, link(page, 'Adjust'))
  }
  await adjust()
  await save(page, { Threshold: '12%' })
  await page.getByText('Would not have fired, but there is no data').waitFor()
  await eventually(rules, [{ ...original, query: original.query.replace('0.05', '0.12') }], 'the changed alert')
  await adjust('built in, changed')
  if (look.phone) {
    await remove(page, 'Restore')
    await eventually(rules, [original], 'the restored alert')
    await adjust()
  }
  await remove(page, 'Turn off')
  await eventually(rules, [], 'the alert that is off')
  await page.getByText('HostMemoryLow is turned off').waitFor()
  await look.check('alert-off')
  await push(page, 'Restore HostMemoryLow')
  await eventually(rules, [original], 'the alert that is on again')
  await page.getByText('is turned off').waitFor({ state: 'detached' })
})

export const builtInAlerts = (s) => withServer(s, { flags: () => ['--rules.host-alerts'] }, [changeBuiltIn])

const fired = (name, host, ago, length) => minutes(`ALERTS{alertname="${name}",alertstate="firing",host="${host}"}`, 1, ago, length)

async function lastNight(s) {
  await importMetrics(s, [
    ...minutes('queue{host="a"}', 5, 800, 200), ...minutes('queue{host="a"}', 90, 600, 80), ...minutes('queue{host="b"}', 5, 800, 280),
    ...fired('Long', 'a', 600, 80), ...fired('Long', 'a', 303, 1), ...fired('Gone', 'b', 3000, 5), ...fired('Gone', 'b', 1500, 120),
  ])
  await eachLook(s, async (page, look) => {
    await s.go(page, '#/alerts')
    await eventually(() => rows(page).allInnerTexts(), /^Long .* for 1 min.*Long .* for 1 h 20 min.*Gone since before .*no longer runs/s, 'the last day')
    await look.check('what-fired')
    await press(page, link(rows(page, '1 h 20 min'), 'Graph'))
    await eventually(() => page.locator('.legend').innerText(), /90/, 'the graph of that time')
    await page.goBack()
    await press(page, link(rows(page, '1 h 20 min'), 'What changed?'))
    await page.getByText('host="a"').first().waitFor()
    await page.getByText('Mark another range').waitFor()
    await page.goBack()
    await field(page, 'How far back').selectOption('7d')
    await eventually(() => rows(page).count(), 4, 'the firings of a week')
    await press(page, link(rows(page, 'about 5 min'), 'What changed?'))
    await page.getByText('Mark another range').waitFor()
  })
}

async function storm(s) {
  await importMetrics(s, Array.from({ length: 5000 }, (_, i) => fired('Flood', `h${i}`, 200 - (i % 100), 10)).flat())
  const page = await s.open()
  await s.go(page, '#/alerts')
  await page.getByText('leaves out 4,702 others').waitFor()
  deepStrictEqual(await rows(page).count(), 10)
  match(await rows(page).first().innerText(), /for about 10 min.*host="h\d*99"/s)
  await field(page, 'Search alerts').fill('Long')
  await eventually(() => rows(page).count(), 2, 'the other alerts')
  await field(page, 'Which alerts').selectOption('Flood')
  await page.getByText('leaves out 4,700 others').waitFor()
}

export function whatFired(s) {
  const files = { 'varve.yml': 'rule_files: [rules.yml]\n', 'rules.yml': 'groups: [{name: g, interval: 1m, rules: [{alert: Long, expr: queue > 50}]}]\n' }
  return withServer(s, { files, flags: () => ['--config.file=varve.yml'] }, [lastNight, storm])
}
