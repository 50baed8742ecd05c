// The front page from a fresh server to an incident, and the life of a saved view.
import { execFile } from 'node:child_process'
import { eachLook, press, reach } from './looks.mjs'
import { freePort } from './ownserver.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const tile = (page, name) => page.getByRole('region', { name, exact: true })
const says = (page, name, wanted) => eventually(() => tile(page, name).innerText(), wanted, `the tile ${name}`)
const button = (page, name) => page.getByRole('button', { name, exact: true })
const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })

async function fill(page, label, text) {
  if (!page.byTouch) await reach(page, page.getByLabel(label))
  await page.getByLabel(label).fill(text)
}

// agreesWithStatus compares each tile with its line of varve status. Numbers change between the two requests.
export async function agreesWithStatus(s, page) {
  const plain = (text) => text.replace(/\d[\d,.]*/g, '0').replace(/\s+/g, ' ').toLowerCase()
  const differences = async () => {
    const [code, lines] = await new Promise((resolve) => {
      execFile(process.env.BINARY, ['status', '--json', `--url=${s.base}`], (error, out) => resolve([error?.code, JSON.parse(out || '[]')]))
    })
    const tiles = await page.locator('.tile:not(.shelf)').evaluateAll((all) => all.map((t) => [t.querySelector('em')?.innerText ?? 'off', t.innerText]))
    if (tiles.length !== lines.length) return [tiles, lines]
    if ((code === 3) !== await page.locator('.overall.bad').isVisible()) return [`exit code ${code}`]
    const sentences = (line) => [line.text, line.advice ?? []].flat()
      .flatMap((text) => text.replace(/docs\/\S+|Its directory has data format \d+|Ask again after the next interval/, '').split(/[.,](?: |$)/).map(plain))
    return lines.filter((line, i) => line.state !== tiles[i][0] || !sentences(line).every((text) => plain(tiles[i][1]).includes(text)))
  }
  await eventually(differences, [], 'what varve status says and Home does not')
}

async function fresh(s) {
  await eachLook(s, async (page, look) => {
    const scripts = []
    page.on('request', (r) => scripts.push(r.url()))
    await s.go(page, '')
    await page.getByRole('heading', { name: 'First steps' }).waitFor()
    await says(page, 'Disk', /A forecast needs/)
    s.check(!/data format|up for/.test(await tile(page, 'Server').innerText()), 'the tile Server says too much')
    await says(page, 'Last backup', /Not set up/)
    s.check(!scripts.some((url) => /chart|codemirror|parser/.test(url)), 'the front page loads the chart or the editor')
    await tile(page, 'Graph: Active series').waitFor({ timeout: 40000 })
    await agreesWithStatus(s, page)
    await look.check('home-fresh')
  })
}

async function withoutTargets(s) {
  await importMetrics(s, ['temperature 21.5'])
  const page = await s.open()
  await s.go(page, '')
  await page.getByRole('heading', { name: 'First steps' }).waitFor()
  await says(page, 'Graph: temperature', /21\.5/)
  await press(page, link(page, 'Services'))
  await link(page, '“Services” in the manual').waitFor()
}

async function machines(s) {
  const now = Math.floor(Date.now() / 1000)
  const lines = []
  const add = (name, labels, value) => {
    for (const [instance, size] of [['db-1:9100', 1], ['web-1:9100', 2]]) {
      for (let i = 0; i <= 70; i++) lines.push(`node_${name}{instance="${instance}"${labels}} ${size * value(i)} ${now - 3600 + 60 * i}`)
    }
  }
  const counter = (pace) => (i) => pace * (60 * i + 100 * Math.sin(i / 4) + 100)
  for (const [mode, pace] of [['idle', 0.6], ['user', 0.3], ['system', 0.1]]) add('cpu_seconds_total', `,cpu="0",mode="${mode}"`, counter(pace))
  for (const minutes of [1, 5, 15]) add(`load${minutes}`, '', () => 7)
  for (const [name, bytes] of [['MemTotal', 8e9], ['MemAvailable', 3e9]]) add(`memory_${name}_bytes`, '', () => bytes)
  for (const name of ['io_time_seconds', 'read_bytes', 'written_bytes']) add(`disk_${name}_total`, ',device="sda"', counter(0.2))
  for (const [name, bytes] of [['size', 100], ['free', 30], ['avail', 30]]) add(`filesystem_${name}_bytes`, ',mountpoint="/"', () => bytes)
  for (const way of ['receive', 'transmit']) for (const what of ['bytes', 'errs', 'drop']) add(`network_${way}_${what}_total`, ',device="eth0"', counter(9))
  await importMetrics(s, lines)
  await eachLook(s, async (page, look) => {
    await s.go(page, '')
    await says(page, 'Graph: Load average', /14\s+highest host\s+10\.5\s+average/)
    await says(page, 'Graph: Memory used', /62\.5 %/)
    await press(page, link(page, 'One host'))
    const card = (title) => page.locator('.board .card', { hasText: title })
    await eventually(() => page.locator('.board .legend').count(), 8, 'the graphs')
    s.check(/70 ?%/.test(await card('File systems').innerText()), 'the file system is not 70 % full')
    await page.getByLabel('instance', { exact: true }).selectOption('web-1:9100')
    await eventually(() => card('Load').first().innerText(), /\b14\b/, 'the load of the other machine')
    await look.check('view-node')
  })
}

async function saved(s) {
  await eachLook(s, async (page, look) => {
    const name = `Shop <b>${look.name}`
    await s.go(page, '#/query?e0=node_load1&from=now-30m')
    if (look.phone) await press(page, button(page, 'More'))
    await press(page, button(page, 'Add to dashboard…'))
    await fill(page, 'Dashboard name', name)
    await fill(page, 'Title of panel 1', 'Load of all')
    await press(page, button(page, 'Save the dashboard'))
    await page.locator('.board .card', { hasText: 'Load of all' }).locator('.legend').waitFor()
    s.check(await page.getByLabel('Range up to now').inputValue() === '30m', 'the view has lost its range')

    await press(page, link(page, 'Dashboards'))
    await press(page, button(page, `Rename ${name}`))
    await fill(page, 'New name', `Store ${look.name}`)
    await look.check('view-list')
    await press(page, button(page, 'Rename'))
    if (look.phone) return link(page, 'Store phone').waitFor()
    await press(page, button(page, 'Delete Store desk'))
    await press(page, button(page, 'Delete the dashboard'))
    await page.getByText('“Store desk” is deleted.').waitFor()
  })
}

async function incident(s) {
  const post = (path, body, headers) => fetch(s.base + path, { method: 'POST', body, headers })
  await post('api/v1/import/prometheus', 'too_old 1 1000\n')
  await post('alertmanager/api/v2/alerts', '[{"labels": {"alertname": "FromOutside"}}]', { 'Content-Type': 'application/json' })
  await eachLook(s, async (page, look) => {
    await s.go(page, '')
    await says(page, 'Alerts', /2 alerts firing[^]*FromOutside/)
    await says(page, 'Targets', /1 of 1 target down/)
    await says(page, 'Writes', /per second[^]*1 sample refused/)
    await link(page, 'Store phone').waitFor()
    s.check(await page.getByText('First steps').count() === 0, 'a server with a target shows the first steps')
    await agreesWithStatus(s, page)
    await look.check('home-incident')

    page.tolerant = true
    await page.route('**/status/health*', (route) => route.fulfill({ status: 503, body: 'no server' }))
    await page.getByText('Not known: no server').waitFor()
    s.check(await tile(page, 'Disk').count() === 0, 'a stale verdict stays')
    await s.go(page, '#/status')
    await fill(page, 'Search settings', 'self-scrape')
    await eventually(() => tile(page, 'Settings').locator('.altered').innerText(), /self-scrape.interval\s+1s changed\s*from 15s/, 'the setting')
    await look.check('status-settings')
  })
  const page = await s.open({ extraHTTPHeaders: { 'X-Scope-OrgID': 'team' } })
  await post('api/v1/import/prometheus', 'too_old 1 1000\n', { 'X-Scope-OrgID': 'team' })
  await s.go(page, '')
  await page.getByText('not shown to the tenant team').waitFor()
  await says(page, 'Writes', /too old/)
  await eventually(() => page.locator('.glances > *').count(), 0, 'the graphs of a tenant without samples')
  s.check(await link(page, 'Store phone').count() === 0, 'a tenant sees the view of another')
  for (const address of ['#/targets', '#/views?builtin=node']) {
    await s.go(page, address)
    await page.getByText('belongs to the tenant anonymous').waitFor()
  }
}

export async function home(s) {
  await withServer(s, {}, [fresh, withoutTargets])
  const files = {
    'varve.yml': `global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yml]
scrape_configs: [{job_name: shop, static_configs: [{targets: ['127.0.0.1:${await freePort()}']}]}]`,
    'rules.yml': 'groups: [{name: shop, rules: [{alert: ShopDown, expr: up == 0, annotations: {summary: The shop does not respond}}]}]',
    'alertmanager.yml': 'route: {receiver: nobody}\nreceivers: [{name: nobody}]',
  }
  const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=alertmanager.yml', '--self-scrape.interval=1s']
  await withServer(s, { flags, files }, [machines, saved, incident])
}
