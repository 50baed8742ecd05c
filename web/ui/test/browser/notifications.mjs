// Send test reaches mocks of a mail server, Slack and PagerDuty, and alerts reach a real outside Alertmanager.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ask } from './destroyers.mjs'
import { certify, startMail, startPagerDuty, startSlack } from './receivers.mjs'
import { eventually, freePort, withServer } from './server.mjs'

const region = (page, name) => () => page.getByRole('region', { name, exact: true }).innerText()
const facts = (page) => async () => (await page.locator('.facts').innerText()).replace(/\s+/g, ' ')

async function embedded(s, folder) {
  const certificate = certify(folder, 1)
  const mocks = { mail: await startMail(certificate, 'varve', 'secret'), slack: await startSlack(certificate), pager: await startPagerDuty(certificate) }
  const mail = (password) => ({ to: 'ops@example.org', from: 'varve@example.org', smarthost: mocks.mail.address, auth_username: 'varve', auth_password: password })
  const pager = (key) => ({ url: `https://${mocks.pager.address}/v2/enqueue`, routing_key: key })
  const receivers = [
    { name: 'mail', email_configs: [mail('secret')] }, { name: 'slack', slack_configs: [{ api_url: `https://${mocks.slack.address}/hook` }] },
    { name: 'pager', pagerduty_configs: [pager('the-key')] }, { name: 'wrong', email_configs: [mail('another')], pagerduty_configs: [pager('another')] },
  ]
  const routes = receivers.map(({ name }) => ({ receiver: name, matchers: [`to="${name}"`] }))
  const files = { 'alertmanager.yml': JSON.stringify({ route: { receiver: 'mail', group_wait: '0s', group_interval: '1s', routes }, receivers }) }

  async function sendTests(s) {
    const page = await s.open()
    await s.go(page, '#/alerts')
    const test = async (name, wanted) => {
      await page.getByRole('button', { name: `Send test to ${name}` }).click()
      await eventually(() => page.locator('.receiver', { hasText: `${name} by` }).first().innerText(), wanted, `the test of ${name}`)
    }
    for (const [name, mock] of Object.entries(mocks)) {
      await test(name, /nothing sent since the last start.*was delivered, at \d{4}-/s)
      s.check(mock.texts.length === 1 && mock.texts[0].includes('VarveTestNotification'), `${name} has got ${mock.texts}`)
    }
    await test('wrong', /(test by (email|pagerduty)\[0\] failed: .*, at \d{4}-.*){2}/s)
    s.check(!(await page.content()).includes('another'), 'the page shows a secret')
    await ask(s, 'POST', 'alertmanager/api/v2/alerts', [{ labels: { alertname: 'Lost', to: 'wrong' } }])
    await eventually(facts(page), /Failing rules 0 Failing receivers 1/, 'the counts')
  }

  async function firesAgain(s) {
    const send = (times) => ask(s, 'POST', 'alertmanager/api/v2/alerts', [{ labels: { alertname: 'Twice', to: 'slack' }, ...times }])
    const page = await s.open()
    await send({ startsAt: new Date() })
    await s.go(page, '#/alerts')
    await eventually(region(page, 'Twice'), /To slack by slack\[0\]: delivered/, 'the first firing')
    const silence = { matchers: [{ name: 'alertname', value: 'Twice', isRegex: false }], createdBy: 'me', comment: 'work' }
    await ask(s, 'POST', 'alertmanager/api/v2/silences', { ...silence, startsAt: new Date(), endsAt: new Date(Date.now() + 3600e3) })
    const ended = new Date()
    await send({ startsAt: new Date(ended - 1), endsAt: ended })
    await send({ startsAt: new Date(ended.getTime() + 1) })
    await eventually(region(page, 'Twice'), /silenced.*not delivered yet/s, 'the second firing')
  }

  const env = { ...process.env, SSL_CERT_FILE: join(folder, '1.cert') }
  await withServer(s, { files, env, flags: () => ['--alertmanager.config.file=alertmanager.yml'] }, [sendTests, firesAgain])
    .finally(() => Object.values(mocks).forEach((mock) => mock.stop()))
}

async function outside(s, folder) {
  const address = `127.0.0.1:${await freePort()}`
  writeFileSync(join(folder, 'outside.yml'), 'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n')
  const manager = spawn(process.env.ALERTMANAGER ?? 'prometheus-alertmanager',
    ['--config.file=outside.yml', '--storage.path=outside', `--web.listen-address=${address}`, '--cluster.listen-address='], { cwd: folder, stdio: 'ignore' })
  await once(manager, 'spawn')
  const ended = once(manager, 'exit')
  const held = (filter) => fetch(`http://${address}/api/v2/alerts?${filter}`).then((r) => r.json(), () => undefined)
  const files = {
    'varve.yml': `global: {evaluation_interval: 1s, external_labels: {site: north}}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ['${address}']}]}]}`,
    'rules.yml': 'groups: [{name: shop, rules: [{alert: ShopDown, expr: vector(1), labels: {severity: critical}}]}]',
  }
  async function deliveredAndLost(s) {
    const page = await s.open()
    await s.go(page, '#/alerts')
    await eventually(region(page, 'ShopDown'), new RegExp(`Alertmanager ${address}: delivered`), 'the alert')
    // The link must name the alert as the Alertmanager has it, with the external label.
    const link = await page.getByRole('link', { name: 'Silence in Alertmanager' }).getAttribute('href')
    const matchers = decodeURIComponent(link.split('filter=')[1]).slice(1, -1).split(', ')
    const found = await held(new URLSearchParams(matchers.map((m) => ['filter', m])))
    s.check(link.startsWith(`http://${address}/#/silences/new`) && matchers.length === 3 && found.length === 1, `${link} finds ${JSON.stringify(found)}`)
    manager.kill()
    await ended
    await eventually(facts(page), /Failing receivers 1/, 'the counts without the Alertmanager')
    await eventually(region(page, 'ShopDown'), /failed .*last delivered/, 'the alert without the Alertmanager')
  }
  try {
    await eventually(() => held(''), [], 'the Alertmanager is ready')
    await withServer(s, { files, flags: () => ['--config.file=varve.yml', '--rules.alert.resend-delay=1s'] }, [deliveredAndLost])
  } finally {
    manager.kill()
    await ended
  }
}

export async function notifications(s) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-notify-'))
  try {
    await embedded(s, folder)
    await outside(s, folder)
  } finally {
    rmSync(folder, { recursive: true })
  }
}
