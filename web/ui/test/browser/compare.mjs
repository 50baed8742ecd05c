// The query page during an incident, on 15 days of data: units, comparisons, links, files.
import { execFileSync } from 'node:child_process'
import { eventually, importMetrics, inspect, phone, withServer } from './server.mjs'
import { e } from './session.mjs'

const day = 86400

// Requests are twice as many in the last three days as before; each takes 113 ms.
async function fill(s) {
  const end = Math.floor(Date.now() / 240e3) * 240 + 1920
  const times = Array.from({ length: (15 * day) / 240 }, (_, i) => end - 15 * day + (i + 1) * 240)
  const elapsed = (t) => t - times[0] + Math.max(0, t - (end - 3 * day))
  const points = (name, value, exemplar = () => '') => times.map((t) => `${name} ${value(t)} ${t}${exemplar(t)}`)
  const requests = [['api', 200, 9], ['api', 500, 1], ['cart', 200, 39], ['cart', 500, 1]]
  await importMetrics(s, [
    '# TYPE web_requests counter', ...requests.flatMap(([service, code, rate]) => points(`web_requests_total{service="${service}",code="${code}"}`, (t) => rate * elapsed(t))),
    '# TYPE web_seconds summary', ...points('web_seconds_count', elapsed), ...points('web_seconds_sum', (t) => 0.113 * elapsed(t)),
    '# TYPE rpc_seconds histogram', ...points('rpc_seconds_bucket{le="1"}', elapsed, (t) => (t === end - 3600 ? ` # {trace_id="4bf9/2f"} 0.5 ${t}` : '')), ...points('rpc_seconds_bucket{le="+Inf"}', elapsed),
    '# TYPE disk_free_bytes gauge', ...points('disk_free_bytes', () => 26 * 2 ** 30), '# TYPE disk_size_bytes gauge', ...points('disk_size_bytes', () => 100 * 2 ** 30),
    '# TYPE queue gauge', ...points('queue{name="steady"}', () => 50), ...points('queue{name="bursty"}', (t) => (t % 960 === 0 ? 90 : 10)),
    '# TYPE odd gauge', ...['a="=1+1"', 'a="x,\\"y\\"",Z=" z"', 'b="two\\nlines"', 'b="ü"', 'b="-"'].flatMap((labels, i) => points(`odd{${labels}}`, () => [1e-7, 2.5e15, 'NaN', -0.00005, '+Inf'][i]).slice(-40)),
  ])
}

const rows = (page) => page.locator('.legend tbody tr').evaluateAll((all) => all.map((r) => `${r.querySelector('.swatch').ariaLabel} ${r.querySelector('b').textContent}`))
const lasts = (page) => page.locator('.legend b').allInnerTexts()
const byService = 'sum by (service) (rate(web_requests_total[20m]))'
const latency = 'rate(web_seconds_sum[20m]) / rate(web_seconds_count[20m])'

async function type(page, editor, text) {
  await page.locator('.cm-content').nth(editor).click()
  await page.keyboard.press('Control+A')
  await page.keyboard.insertText(text)
  await page.keyboard.press('Escape')
}

async function units(s) {
  const page = await s.open()
  await page.route('**/metadata?metric=queue', (route) => route.fulfill({ json: { status: 'success', data: { queue: [{ type: 'gauge', unit: 'ms', help: '' }] } } }))
  const wanted = {
    [latency]: '113 ms',
    'sum(rate(web_requests_total{code="500"}[20m])) / sum(rate(web_requests_total[20m]))': '4 %',
    'disk_free_bytes / disk_size_bytes': '26 %',
    'disk_free_bytes / 1024^3': '26',
    'queue{name="steady"}': '50 ms',
  }
  await s.go(page, '#/query?refresh=5s&' + Object.keys(wanted).map((expr, i) => `e${i}=${e(expr)}`).join('&'))
  await eventually(() => lasts(page), Object.values(wanted), 'units')
  await type(page, 0, 'disk_free_bytes')
  await page.waitForResponse((r) => /query_range/.test(r.url()) && r.request().postData().includes('web_seconds_sum'))
  await eventually(() => lasts(page), Object.values(wanted), 'units after typing and a refresh')
  await page.keyboard.press('Enter')
  await eventually(() => lasts(page), /^26 GiB,/, 'the unit after Enter')
}

async function oneGraph(s) {
  const page = await s.open()
  await s.go(page, `#/query?e0=${e(byService)}`)
  await page.getByRole('button', { name: 'Compare with…' }).click()
  await type(page, 1, latency)
  await page.keyboard.press('Enter')
  const current = ['A: service="cart" 80/s', 'A: service="api" 20/s', `B: ${latency} 113 ms`]
  await eventually(() => rows(page), current, 'two expressions')
  await eventually(() => page.locator('.u-axis').count(), 3, 'axes of one graph with two units')
  await page.getByLabel('and a week before').check()
  await page.reload()
  await eventually(() => lasts(page), ['80/s', '40/s', '20/s', '10/s', '113 ms', '113 ms'], 'with the week before')
  await page.getByLabel('and a week before').uncheck()
  page.tolerant = true
  await type(page, 1, 'rate(queue)')
  await page.keyboard.press('Enter')
  await page.locator('.problem').waitFor()
  await eventually(() => lasts(page), ['80/s', '20/s'], 'beside an expression that fails')
  await page.getByLabel('Remove this expression').last().click()
  await page.locator('.problem').waitFor({ state: 'detached' })
  await s.go(page, '#/query?e0=disk_free_bytes&e0=20*1024^3')
  await eventually(() => lasts(page), ['26 GiB', '20 GiB'], 'a constant beside a metric')
}

async function legend(s) {
  const page = await s.open()
  const end = Math.floor(Date.now() / 960e3) * 960
  await s.go(page, `#/query?e0=queue&from=${end - 7 * 240}&to=${end}&step=4m`)
  const cells = () => page.locator('.legend td.number').allInnerTexts().then((all) => all.join(' '))
  await eventually(cells, '50 50 50 50 90 10 30 90', 'last, minimum, mean and maximum')
  await page.getByRole('button', { name: 'max' }).click()
  await eventually(() => lasts(page), ['90', '50'], 'by maximum')
  await page.getByRole('button', { name: 'max' }).click()
  await eventually(() => lasts(page), ['50', '90'], 'by maximum, reversed')
}

async function splitAndFilter(s) {
  const page = await s.open()
  await s.go(page, `#/query?e0=${e('sum(rate(web_requests_total[20m]))')}`)
  await page.getByLabel('Split by service').click()
  await eventually(() => rows(page), ['service="cart" 80/s', 'service="api" 20/s'], 'split')
  await page.locator('.swatch').first().click() // a choice of series must not outlive them
  await page.getByLabel('Filter by service="api"').click()
  await eventually(() => lasts(page), ['20/s'], 'filtered')
  await page.getByLabel('Split by code').click()
  await eventually(() => rows(page), ['code="200" 18/s', 'code="500" 2/s'], 'filtered and split')
  s.check((await page.locator('.swatch.off').count()) === 0, 'a series that is gone hides the others')
  await eventually(() => page.locator('.cm-content').innerText(), 'sum by (service, code) (rate(web_requests_total{service="api"}[20m]))', 'the expression')
  await page.goBack()
  await eventually(() => lasts(page), ['20/s'], 'after Back')

  await s.go(page, `#/query?v0=table&e0=${e('label_replace(queue, "initial", "$1", "name", "(.).*")')}`)
  await page.getByLabel('Filter by initial="s"').click()
  await eventually(() => page.locator('.values td.number').allInnerTexts(), ['50'], 'filtered by a computed label')
}

async function times(s) {
  const page = await s.open({ timezoneId: 'Asia/Kolkata', permissions: ['clipboard-read', 'clipboard-write'] })
  const date = new Date(Date.now() - 5 * day * 1000).toISOString().slice(0, 10)
  const range = (link) => ['from', 'to', 'refresh'].map((name) => new URLSearchParams(link.split('?')[1]).get(name))
  await page.clock.setFixedTime(`${date}T16:00:00Z`)
  await s.go(page, '#/query?e0=queue&from=now-3h&refresh=5m')
  await page.getByRole('button', { name: 'Share' }).click()
  await page.getByText('Copied').waitFor()
  const link = await page.evaluate(() => navigator.clipboard.readText())
  await eventually(() => range(link), [`${date} 13:00:00Z`, `${date} 16:00:00Z`, null], 'the shared range')
  const later = await s.open({ timezoneId: 'America/New_York' })
  await later.addInitScript(() => delete Navigator.prototype.clipboard) // as over plain HTTP
  await later.goto(link)
  await eventually(() => later.locator('.legend').innerText(), await page.locator('.legend').innerText(), 'the link, days later')
  await later.getByRole('button', { name: 'Share' }).click()
  await eventually(() => later.getByLabel('Link with fixed times').inputValue(), link, 'the link without a clipboard')

  for (const [field, text] of [['From', '19:40'], ['To', '20:10']]) {
    await page.getByRole('textbox', { name: field, exact: true }).fill(text)
    await page.keyboard.press('Enter')
  }
  await eventually(() => range(page.url()), [`${date} 14:10:00Z`, `${date} 14:40:00Z`, '5m'], 'from 19:40 to 20:10')
}

const traced = `#/query?x0=1&e0=${e('histogram_quantile(0.9, rate(rpc_seconds_bucket[20m]))')}`

async function traces(s) {
  const page = await s.open()
  await page.context().route('**/tracer/*', (route) => route.fulfill({ body: 'a trace' }))
  await s.go(page, traced)
  await page.getByText('1 exemplar').click()
  const wanted = `${s.base}tracer/4bf9%2F2f`
  await eventually(() => page.getByRole('link', { name: '4bf9/2f' }).getAttribute('href'), wanted, 'the link to the trace')
  const canvas = page.locator('.plot canvas')
  const findDot = () => canvas.evaluate((c) => new Uint32Array(c.getContext('2d').getImageData(0, 0, c.width, c.height).data.buffer).indexOf(0xff0953b4)) // --accent-2
  await eventually(findDot, /^\d/, 'the dot')
  const [at, box] = [await findDot(), await canvas.boundingBox()]
  await page.mouse.move(box.x + (at % box.width), box.y + at / box.width)
  await page.getByText('A click opens the trace').waitFor()
  const [tab] = await Promise.all([page.context().waitForEvent('page'), page.mouse.down().then(() => page.mouse.up())])
  await eventually(() => tab.url(), wanted, 'the tab of the trace')
}

// The page's file is that of the command, byte for byte.
async function csv(s) {
  const page = await s.open({ timezoneId: 'Asia/Kolkata' })
  const end = Math.floor(Date.now() / 60e3) * 60
  const range = [`--start=${end - 600}`, `--end=${end}`, '--step=1m']
  for (const [expr, view] of [['odd', 'graph'], [byService, 'graph'], ['sort(queue)', 'table'], ['odd[10m]', 'table'], ['1/3', 'table'], ['"=a"', 'table']]) {
    await s.go(page, `#/query?e0=${e(expr)}&v0=${view}&from=${end - 600}&to=${end}&step=1m`)
    const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'CSV' }).click()])
    const saved = Buffer.concat(await (await file.createReadStream()).toArray()).toString()
    const written = execFileSync(process.env.BINARY, ['query', expr, `--url=${s.base}`, '--format=csv', ...(view === 'graph' ? range : [`--time=${end}`])]).toString()
    s.check(saved === written, `the CSV of ${expr} is\n${saved}\nand the command writes\n${written}`)
  }
}

async function prometheusLinks(s) {
  const page = await s.open({ timezoneId: 'Asia/Kolkata' })
  const end = new Date(Date.now() - 5 * day * 1000).toISOString().slice(0, 19).replace('T', ' ')
  for (const path of ['graph', 'prometheus/graph', 'query']) {
    await s.go(page, `${path}?g0.expr=${e(byService)}&g0.tab=0&g0.range_input=2h&g0.end_input=${e(end)}&g1.expr=disk_free_bytes&g1.tab=1`)
    await eventually(() => lasts(page), ['40/s', '10/s'], `the graph of /${path}`)
    await eventually(() => page.locator('.values td.number').allInnerTexts(), ['26 GiB'], `the table of /${path}`)
  }
  await s.go(page, 'targets?search=node')
  await eventually(() => page.url(), `${s.base}#/targets?search=node`, '/targets')
}

async function planBeforeAnswer(s) {
  const page = await s.open()
  await page.route('**/query_range', () => undefined) // never answered
  await page.goto(`${s.base}#/query?e0=${e(byService)}&v0=plan`)
  await page.locator('.operator').first().waitFor()
}

async function share(page) {
  if (page.viewportSize().width === phone.size.width) await page.getByRole('button', { name: 'More', exact: true }).click()
  await page.getByRole('button', { name: 'Share' }).click()
}

async function looks(s) {
  await inspect(s, 'compare', `#/query?e0=${e(byService)}&e0=${e(latency)}&w0=1&from=now-7d`, '.legend td, .cost', share)
  await inspect(s, 'traces', traced, '.values a', (page) => page.getByText('1 exemplar').click())
  await inspect(s, 'costs', '#/queries', '[aria-label=Ledger] td.number')
}

export const compare = (s) => withServer(s, { flags: (base) => [`--web.trace-url=${base}tracer/{trace_id}`] },
  [fill, units, oneGraph, legend, splitAndFilter, times, traces, csv, prometheusLinks, planBeforeAnswer, looks])
