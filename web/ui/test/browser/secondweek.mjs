// From an empty folder, the real blackbox and Redis exporters and a host that is added later, to notifications
// by mail and Slack. The files and the command are the manual's, with addresses on loopback.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { eachLook, press } from './looks.mjs'
import { certify, listen, startMail, startSlack } from './receivers.mjs'
import { eventually, freePort, withServer } from './server.mjs'

const guide = (name) => readFileSync(new URL(`../../../../docs/metrics/${name}.md`, import.meta.url), 'utf8')

// example returns the first file of a text with other addresses. It fails if the manual has changed one.
function example(text, addresses) {
  let file = text.match(/```yaml\n(.*?)```/s)[1]
  for (const [written, mock] of Object.entries(addresses)) {
    if (!file.includes(written)) throw new Error(`the example lacks ${written}`)
    file = file.replaceAll(written, mock)
  }
  return file
}

export async function secondWeek(s) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-week-'))
  const started = []
  try {
    await watch(s, folder, (one) => started.push(one) && one)
  } finally {
    for (const one of started) one.stop()
    rmSync(folder, { recursive: true })
  }
}

// watch gives all that it starts to keep.
async function watch(s, folder, keep) {
  const [lasting, ending] = [certify(folder, 90), certify(folder, 5)]
  const env = { ...process.env, SSL_CERT_FILE: join(folder, 'trusted.pem') }
  writeFileSync(env.SSL_CERT_FILE, lasting.cert + ending.cert)
  async function start(program, flags) {
    const port = await freePort()
    const child = spawn(program, flags(port), { cwd: folder, env, stdio: 'ignore' })
    await once(child, 'spawn')
    return keep({ address: `127.0.0.1:${port}`, stop: () => child.kill() })
  }
  const exporter = (name, ...flags) => start(`prometheus-${name}-exporter`, (port) => [`--web.listen-address=127.0.0.1:${port}`, ...flags])
  // The disks and units of the machine that runs the test must raise no alert.
  function host(jobsWaiting) {
    const texts = mkdtempSync(join(folder, 'host-'))
    writeFileSync(join(texts, 'queue.prom'), `jobs_waiting ${jobsWaiting}\n`)
    return exporter('node', ...['disable-defaults', 'loadavg', 'textfile', `textfile.directory=${texts}`].map((name) => `--collector.${name}`))
  }

  let shopStatus = 200
  const www = keep(await listen(createServer(lasting, (_, response) => response.end())))
  const shop = keep(await listen(createServer(lasting, (_, response) => response.writeHead(shopStatus).end())))
  const mail = keep(await startMail(lasting, 'varve@example.org', 'PASSWORD'))
  const slack = keep(await startSlack(lasting))
  const redis = await start('redis-server', (port) => ['--bind', '127.0.0.1', '--port', String(port), '--save', ''])
  const ofRedis = await exporter('redis', `--redis.addr=redis://${redis.address}`)
  const blackbox = await exporter('blackbox', '--config.file=/etc/prometheus/blackbox.yml')
  const hosts = [await host(3)]

  const settings = () => example(guide('SERVICES'), {
    'www.example.org': www.address, 'shop.example.org': shop.address, '127.0.0.1:9115': blackbox.address, '127.0.0.1:9121': ofRedis.address,
    '127.0.0.1:9100': hosts.map((h) => h.address).join("', '"),
  })
  const section = guide('ALERTS').split('## Email (SMTP) and Slack')[1]
  const files = {
    'varve.yml': settings(),
    'alertmanager.yml': example(section, { 'mail.example.org:587': mail.address, 'hooks.slack.com': slack.address }),
  }
  const flags = () => section.match(/(?<=^\$ varve serve ).*/m)[0].split(' ')

  const ask = async (s, query) => (await (await fetch(`${s.base}api/v1/query?${new URLSearchParams({ query })}`)).json()).data.result
  const raised = async (s) => (await ask(s, 'group by (alertname, instance) (last_over_time(ALERTS{builtin="services"}[1h]))'))
    .map(({ metric }) => metric.alertname).sort()

  async function beHealthyAndBreak(s) {
    await eventually(async () => (await ask(s, '{__name__=~"up|probe_success|redis_up"} == 1')).length, 7, 'healthy series', 60000)
    const { groups } = (await (await fetch(`${s.base}api/v1/rules?file=builtin:service-alerts`)).json()).data
    for (const rule of groups[0].rules) s.check((await ask(s, rule.query)).length === 0, `${rule.name} holds for healthy exporters`)
    shopStatus = 502
    www.server.setSecureContext(ending)
    redis.stop()
  }

  async function alertOnAllAndAddAHost(s) {
    const page = await s.open()
    const push = (name) => press(page, page.getByRole('button', { name, disabled: false }))
    const field = (name) => page.getByLabel(name, { exact: true })
    await s.go(page, `#/query?${new URLSearchParams({ e0: 'jobs_waiting{instance="$instance"}' })}`)
    await push('Variables…')
    await push('Add a variable')
    await field('Label').fill('instance')
    await page.keyboard.press('Enter')
    await press(page, page.getByLabel('several or all'), 'Space')
    await push('Add to dashboard…')
    await field('Dashboard name').fill('Queues')
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: 'Settings', exact: true }).waitFor()
    await page.getByRole('button', { name: 'instance: All' }).waitFor()
    await press(page, page.getByRole('main').getByRole('link', { name: /^Query/ }))
    await press(page, page.getByRole('link', { name: 'Create alert' }))
    for (const [name, text] of Object.entries({ Threshold: '100', For: '0s', Name: 'LongQueue' })) await field(name).fill(text)
    await push('Save alert')
    await page.getByText('Saved.').waitFor()
    hosts.push(await host(500))
    writeFileSync(join(s.folder, 'varve.yml'), settings())
    s.server.kill('SIGHUP')
  }

  async function hearOfEachFault(s) {
    const wanted = [
      `https://${shop.address}/ fails its probe`, `The certificate of https://${www.address}/ expires in 4d 23h`,
      `redis does not respond to its exporter ${ofRedis.address}`, `${hosts[1].address} is at 500`,
    ]
    for (const [name, { texts }] of Object.entries({ mail, slack })) {
      await eventually(() => wanted.filter((part) => !texts.some((text) => text.includes(part))), [], `missing in ${name}`, 240000)
    }
    await eventually(() => raised(s), ['CertificateEndsSoon', 'ProbeFailed', 'ServiceDown'], 'one alert for each fault')
    await eachLook(s, async (page, look) => {
      await s.go(page, '#/views?builtin=services')
      await page.getByRole('row').filter({ hasText: shop.address }).filter({ hasText: 'down' }).waitFor()
      await look.check('week-services')
      await s.go(page, '#/alerts')
      const alert = page.getByRole('region', { name: 'ProbeFailed', exact: true })
      await eventually(() => alert.innerText(), /fails its probe.*email\[0\]: delivered.*slack\[0\]: delivered/s, 'the alert')
      await look.check('week-alerts')
      await press(page, alert.getByRole('link', { name: '“A probe fails” in the manual' }).first())
      await page.getByRole('heading', { name: 'A probe fails' }).waitFor()
    })
  }

  async function loseTheExporters(s) {
    blackbox.stop()
    ofRedis.stop()
    await eventually(async () => (await ask(s, 'count_over_time(ALERTS{alertname="TargetDown"}[5m]) > 1')).length, 3, 'two rounds without exporters', 90000)
    s.check((await ask(s, 'ALERTS{builtin="services", alertstate="firing"}')).length === 3, 'an alert has ended with its exporter')
  }

  await withServer(s, { files, flags, env }, [beHealthyAndBreak, alertOnAllAndAddAHost, hearOfEachFault, loseTheExporters])
}
