// Views tell the truth at a glance: hosts that share an instance, services, deployments, and a server that hangs.
import { eachLook, press, reach } from './looks.mjs'
import { eventually, importMetrics, markedTexts, offScreen, withServer } from './server.mjs'

const button = (page, name) => page.getByRole('button', { name, exact: true })
const link = (within, name) => within.getByRole('link', { name, exact: true })
const reads = (all, ...wanted) => eventually(async () => (await markedTexts(all)).join(' | ').replace(/\s+/g, ' '), ...wanted)
const rows = (page) => page.locator('.joined tbody tr')
const figures = (page) => page.locator('.large-numbers b')
const shared = 'node-exporter:9100'
const busyHost = `#/views?builtin=node&var-instance=${shared}&var-site=busy`

async function samples(s) {
  const now = Math.floor(Date.now() / 1000)
  const lines = []
  // value takes the minutes from now, and may return nothing.
  const add = (name, labels, value) => {
    for (let m = -70; m <= 20; m++) if (value(m) !== undefined) lines.push(`${name}{${labels}} ${value(m)} ${now + 60 * m}`)
  }
  const counter = (pace, wave = 0) => (m) => pace * (60 * (m + 80) + (wave && 40 * wave * Math.sin(m / wave)))
  const host = (labels, cpu, memory) => {
    const node = (name, more, value) => add(`node_${name}`, labels + more, value)
    add('up', labels, () => 1)
    node('boot_time_seconds', '', () => now - 12 * 86400)
    const modes = { idle: 1 - cpu, user: cpu * 0.7, system: cpu * 0.2, iowait: cpu * 0.1, irq: 0, nice: 0, softirq: 0, steal: 0 }
    for (const [mode, pace] of Object.entries(modes)) node('cpu_seconds_total', `,cpu="0",mode="${mode}"`, counter(pace, mode === 'user' ? 3 : 0))
    for (const minutes of [1, 5, 15]) node(`load${minutes}`, '', (m) => 2 + Math.sin(m / minutes))
    for (const [name, share] of [['Total', 1], ['Available', 1 - memory]]) node(`memory_Mem${name}_bytes`, '', () => share * 2 ** 33)
    for (const n of [1, 2]) {
      for (const [name, pace] of [['io_time_seconds', 0.2], ['read_bytes', 3e6], ['written_bytes', 7e6]]) node(`disk_${name}_total`, `,device="nvme${n}n1"`, counter(n * pace, n + 2))
      for (const name of ['size', 'free', 'avail']) node(`filesystem_${name}_bytes`, `,mountpoint="/disk${n}"`, () => (name === 'size' ? 100 : 30 * n))
      for (const way of ['receive', 'transmit']) {
        for (const what of ['bytes', 'errs', 'drop']) node(`network_${way}_${what}_total`, `,device="eth${n}"`, counter(what === 'bytes' ? n * 1e5 : 0, way.length - n))
      }
    }
  }
  const twin = `job="node",instance="${shared}"`
  host(`${twin},site="busy"`, 0.99, 0.975)
  host(twin, 0.05, 0.25)
  host('job="node",instance="web-1:9100",site="busy"', 0.4, 0.6)
  add('up', `${twin},site="dead"`, () => 0)
  add('ALERTS', `${twin},site="busy",alertname="Hot",alertstate="firing"`, () => 1)
  add('ALERTS', 'instance="web-1:9100",alertname="OfNoSite",alertstate="firing"', () => 1)

  for (const [name, days, success] of [['shop', 80, (m) => m < -10], ['blog', 5.2, () => true], ['docs', 60, (m) => m !== -30]]) {
    const site = `job="sites",instance="https://${name}.example"`
    add('up', site, () => 1)
    add('probe_success', site, (m) => Number(success(m)))
    add('probe_ssl_earliest_cert_expiry', site, () => now + days * 86400)
  }
  add('redis_up', 'job="redis",instance="cache:9121"', (m) => Number(m < -40))
  for (const name of ['backup', 'cron']) add('node_systemd_unit_state', `${twin},name="${name}.service",state="failed"`, () => Number(name === 'backup'))
  add('build_info', 'job="shop",version="1.0"', (m) => (m < -40 || m >= -15 ? 1 : undefined))
  add('build_info', 'job="shop",version="1.1"', (m) => (m >= -40 && m < -15 ? 1 : undefined))
  await importMetrics(s, lines)
}

const twins = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '#/views?builtin=hosts')
  await reads(rows(page), /^\S+ dead down [– ]+\| \S+ busy up 1 ! 70 % 97.5 % ! 99 % !.*\| web-1:9100 busy up 1 !.*\| \S+ up – 70 % 25 % 5 %[^|]*$/, 'the hosts')
  await eventually(() => offScreen(page, '.joined td'), [], 'the cells beyond the screen')
  await look.check('board-hosts')
  for (const [row, wanted] of [[0, /^down[ |–]+$/], [3, /^up \| 12 d \| 1 \| 5 % \| 25 % \| 70 %/]]) {
    await press(page, link(rows(page).nth(row), shared))
    await reads(figures(page), wanted, `the host of row ${row}`)
    if (row === 0) await page.goBack()
  }
  await page.getByLabel('site', { exact: true }).selectOption('busy')
  await reads(figures(page), /\| 1 \| 99 % ! \| 97.5 % ! \| 70 %/, 'the host of the menu')
  await press(page, page.getByRole('button', { name: /^5m/ }))
  await eventually(() => page.locator('.legend .off').count(), 3, 'the hidden lines')
  await look.check('board-host')
  await page.getByLabel('instance', { exact: true }).selectOption('web-1:9100')
  await reads(figures(page), /40 % \| 60 %/, 'a host with an instance of its own')
})

async function wall(s) {
  const page = await s.open({ size: { width: 1920, height: 1080 } })
  const answers = []
  page.on('response', (r) => r.url().endsWith('query_range') && answers.push(r.json().then((json) => json.data.result, () => [])))
  await s.go(page, busyHost)
  const whole = () => page.locator('.board .card:has(.legend)').evaluateAll((all) => all.filter((c) => c.getBoundingClientRect().bottom <= innerHeight).length)
  await eventually(whole, 8, 'the whole graphs')
  const hosts = new Set((await Promise.all(answers)).flat().map(({ metric }) => `${metric.instance} ${metric.site}`))
  s.check([...hosts].join() === `${shared} busy`, `the lines name the hosts ${[...hosts]}`)
  await s.shoot(page, 'board-wall')

  await press(page, button(page, 'More'))
  await press(page, button(page, 'Share'))
  const address = await page.getByLabel('Link with fixed times').inputValue()
  s.check(/#\/views\?builtin=node.*from=\d.*to=\d/.test(address) && address.length < 250, `the shared link is ${address}`)
  await s.go(page, new URL(address).hash)
  await reads(figures(page), /97.5 %/, 'the host of the shared link')
}

const services = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '')
  await press(page, link(page, 'Services'))
  const worst = [
    'scrape dead down scrape fails – – – 0 % ! 0 % !', 'redis down no response – – – [34]',
    'shop.example probe down no response – – 80 days [78]', 'backup.service down unit failed – – – 0 % ! –',
    'blog.example probe up – – – [56] days ! 100 %', 'docs.example probe up – – – 60 days 98.\\d+ % !',
  ]
  await reads(rows(page), new RegExp(`^[^|]*${worst.join('[^|]*\\|[^|]*')}(?!.*(cron|down|example))`), 'the checks')
  await reads(figures(page), /^\d+ \| 4 ! \| 3 \| [56] days !$/, 'the key figures')
  await look.check('board-services')
})

const deployments = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '#/query?e0=node_load5&e1=node_load15')
  if (look.phone) await press(page, button(page, 'More'))
  await press(page, button(page, 'Add to dashboard…'))
  await page.getByLabel('Dashboard name').fill(look.name)
  await press(page, button(page, 'Save the dashboard'))
  await press(page, link(page, 'Settings'))
  if (!look.phone) await reach(page, page.getByLabel('Mark deployments'))
  await page.getByLabel('Mark deployments').fill('build_info')
  await press(page, button(page, 'Save'))
  await reads(page.locator('.deployment'), 'shop 1.1 | shop 1.0 | shop 1.1 | shop 1.0', 'the marks')
  const minutes = await page.locator('.deployment').first().evaluate((mark) => (60 * mark.offsetWidth) / mark.parentElement.offsetWidth)
  s.check(Math.abs(minutes - 25) < 2, `the marks lie ${minutes} minutes apart`)
  await press(page, page.getByText('2 deployments'))
  await look.check('board-deployments')
})

async function hang(s) {
  const page = await s.open()
  const notice = page.locator('.stale')
  await s.go(page, `${busyHost}&refresh=5s`)
  await eventually(() => page.locator('.legend').count(), 8, 'the graphs')
  await notice.waitFor({ state: 'detached' })
  s.server.kill('SIGSTOP')
  try {
    await reads(notice, /up to [1-9]\d s old, from 2/, 'the age while the server hangs', 60000)
    await s.shoot(page, 'board-stale')
  } finally {
    s.server.kill('SIGCONT')
  }
  await notice.waitFor({ state: 'detached' })
  page.tolerant = true
  s.server.kill('SIGKILL')
  await reads(notice, /up to \d+ s old/, 'the age after the server has ended')
}

export const boards = (s) => withServer(s, {}, [samples, twins, wall, services, deployments, hang])
