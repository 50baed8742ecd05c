// A receiver that refuses: the Alerts page and Home say so, and a test shows when it works again.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { agreesWithStatus } from './home.mjs'
import { eachLook, press } from './looks.mjs'
import { eventually, withServer } from './server.mjs'

export async function deliveries(s) {
  let refusing = true
  const hook = createServer((request, response) => {
    response.writeHead(refusing && request.url === '/secret' ? 403 : 200).end(request.url)
  }).listen(0, '127.0.0.1')
  await once(hook, 'listening')
  const address = `127.0.0.1:${hook.address().port}`
  const files = {
    'varve.yml': `global: {evaluation_interval: 1s}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ['${address}']}]}]}`,
    'rules.yml': 'groups: [{name: basics, rules: [{alert: Watchdog, expr: vector(1), labels: {severity: none}}]}]',
    'alertmanager.yml': `route: {receiver: chat, group_wait: 0s, routes: [{receiver: on-call, continue: true}, {receiver: chat}]}
receivers:
  - {name: on-call, webhook_configs: [{url: 'http://${address}/secret'}]}
  - {name: chat, webhook_configs: [{url: 'http://${address}/chat'}]}`,
  }
  const test = (page) => press(page, page.getByRole('button', { name: 'Send test to on-call' }))
  const says = (page, name, wanted) => eventually(() => page.getByRole('region', { name, exact: true }).innerText(), wanted, name)
  const refused = (s) => eachLook(s, async (page, look) => {
    await s.go(page, '#/alerts')
    await says(page, 'Watchdog', /To chat by webhook\[0\]: delivered.*To on-call by webhook\[0\]: failed.*HTTP status 403.*Alertmanager 127.*delivered/s)
    s.check(await page.locator('.firing').count() === 0, 'a Watchdog is red')
    await test(page)
    await page.getByText('The test by webhook[0] failed: HTTP status 403').waitFor()
    s.check(!(await page.content()).includes('secret'), 'the page shows the address of a receiver')
    await look.check('deliveries')
    await s.go(page, '')
    await says(page, 'Notifications', /warning.*Receiver on-call fails.*--test-receiver/s)
    await says(page, 'Alerts', /^Alerts\s+ok/)
    await agreesWithStatus(s, page)
    await look.check('home-deliveries')
  })
  async function unanswered(s) {
    const page = await s.open()
    await page.clock.install()
    await s.go(page, '#/alerts')
    await page.route('**/deliveries/test?*', () => undefined)
    await test(page)
    await page.getByText('Sending…').waitFor()
    await page.clock.fastForward(61e3)
    await page.getByText('The server has not responded in a minute.').waitFor()
  }
  async function mended(s) {
    refusing = false
    const page = await s.open()
    await s.go(page, '#/alerts')
    await test(page)
    await page.getByText('The test by webhook[0] was delivered').waitFor()
    await s.go(page, '')
    await says(page, 'Notifications', /^Notifications\s+ok/)
  }
  const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=alertmanager.yml']
  await withServer(s, { flags, files }, [refused, unanswered, mended]).finally(() => hook.close())
}
