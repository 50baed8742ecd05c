// What is drawn and offered is true: lone points show as pixels, and a button that rewrites a query gives the right number.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { eventually, importMetrics, phone, withServer } from './server.mjs'
import { e } from './session.mjs'

const now = 60 * Math.floor(Date.now() / 60e3)
const every = (seconds, n, name, value) => Array.from({ length: n }, (_, i) => `${name} ${value(i)} ${now + 1800 - seconds * (n - i)}`)
const query = (expr, more = '') => `#/query?e0=${e(expr)}${more}`

async function samples(s) {
  const scraped = (name, value) => every(15, 480, name, value)
  const routes = ['a', 'b'].flatMap((route) => ['1', '2'].map((pod) => `route="${route}",pod="${pod}"`))
  await importMetrics(s, [
    every(3600, 24, 'hourly', (i) => 10 + (i % 5)),
    every(15, 480, 'queue', (i) => (i === 300 ? 500 : 1)),
    ...routes.flatMap((labels) => [
      scraped(`requests_total{${labels},code="200"}`, (i) => 135 * i), scraped(`requests_total{${labels},code="500"}`, (i) => 15 * i),
      scraped(`took_seconds_sum{${labels}}`, (i) => 3 * i),
      ...[['0.1', 150], ['+Inf', 150]].map(([le, n]) => scraped(`took_seconds_bucket{${labels},le="${le}"}`, (i) => n * i)),
    ]),
  ].flat())
  // The cache keeps only results that have taken a millisecond. This one sorts three million values.
  const costly = 'quantile_over_time(0.9, rate(requests_total[5m])[30m:1s])'
  const panels = [{ title: 'Spike', queries: ['queue > 100'] }, { title: 'Requests', queries: [costly] }]
  await fetch(`${s.base}api/v1/views/Shop`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ step: '15s', panels }) })
}

// spots counts the separate marks of strong colour from left to right, in a picture of an element. The grid and the axes are grey.
async function spots(page, element) {
  const picture = await element.screenshot()
  return page.evaluate(async (bytes) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(bytes)]))
    const context = new OffscreenCanvas(image.width, image.height).getContext('2d')
    context.drawImage(image, 0, 0)
    const { data, width } = context.getImageData(0, 0, image.width, image.height)
    const columns = new Array(width + 1).fill(0)
    for (let i = 0; i < data.length; i += 4) {
      const rgb = data.slice(i, i + 3)
      if (Math.max(...rgb) - Math.min(...rgb) > 90) columns[(i / 4) % width]++
    }
    // A mark of a few pixels is too faint to count.
    let [found, pixels] = [0, 0]
    for (const n of columns) {
      if (n === 0 && pixels >= 10) found++
      pixels = n === 0 ? 0 : pixels + n
    }
    return found
  }, [...picture])
}

async function dots(s) {
  const drawings = [
    ['an hourly gauge', query('hourly', '&from=now-1d'), '.plot', /^2[34]$/],
    ['lines of two points', query('hourly', '&from=now-7h&step=150s'), '.plot', /^[678]$/],
    ['a spike', query('queue > 100', '&step=15s'), '.plot', /^1$/],
    ['a stacked spike', query('queue > 100', '&step=15s&d0=stacked'), '.plot', /^1$/],
    ['a spike on a dashboard', '#/views?name=Shop', '.plot', /^1$/],
    ['a small graph', '#/explore?search=hourly&range=5h', '.thumb .lines', /^[45]$/],
    ['the graph of Explore', '#/explore?metric=hourly&range=5h', '.plot', /^[456]$/],
  ]
  for (const options of [{}, { ...phone, scheme: 'dark' }]) {
    const page = await s.open(options)
    for (const [name, address, selector, wanted] of drawings) {
      await s.go(page, address)
      await eventually(() => spots(page, page.locator(selector).first()), wanted, `the dots of ${name}`, 10000).catch((error) => s.check(false, error.message))
    }
  }
}

async function shortWindow(s) {
  const page = await s.open()
  await s.go(page, query('sum by (route) (rate(requests_total[20s]))', '&step=10s'))
  await page.getByText('The window of requests_total[20s] is too short').waitFor()
  s.check(await spots(page, page.locator('.plot')) > 50, 'a rate with a short window has no dots')
  await s.shoot(page, 'short-window')
  await s.go(page, query('sum by (route) (rate(requests_total[30s]))'))
  await page.locator('.plot').waitFor()
  await page.waitForLoadState('networkidle')
  s.check(await page.getByText('is too short').count() === 0, 'a window of two samples counts as too short')
}

async function corrections(s) {
  const page = await s.open()
  const values = () => page.locator('.result.values td.number').allInnerTexts()
  for (const [expr, wanted] of [
    ['rate(took_seconds_sum{route="a",pod="1"}[5m]) / rate(requests_total{route="a",pod="1"}[5m])', '20 ms'],
    ['sum(increase(requests_total[10s])) / 10', '40/s'],
  ]) {
    await s.go(page, query(expr, '&v0=table'))
    await page.locator('.correction button').first().click()
    await eventually(values, [wanted], `the correction of ${expr}`, 10000).catch((error) => s.check(false, error.message))
  }
}

async function sums(s) {
  const page = await s.open()
  const offered = () => page.getByRole('button', { name: /^Sum by/ }).allInnerTexts()
  for (const [expr, wanted] of [
    ['rate(requests_total[5m])', ['code', 'pod', 'route']],
    ['rate(took_seconds_bucket[5m])', ['le']],
    ['histogram_quantile(0.99, rate(took_seconds_bucket[5m]))', []],
    ['rate(requests_total{code="500"}[5m]) / ignoring (code) rate(requests_total{code="200"}[5m])', []],
  ]) {
    await s.go(page, query(expr))
    await page.locator('.plot canvas').waitFor()
    await eventually(offered, wanted, `the sums of ${expr}`, 10000).catch((error) => s.check(false, error.message))
  }
}

async function weeks(s) {
  const page = await s.open()
  await s.go(page, query('label_replace(vector(1), "value", "x", "", "")', '&w0=1&from=now-10d&step=1d'))
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'CSV' }).click()])
  const rows = (await text(await file.createReadStream())).trim().split('\n')
  s.check(rows[0] === 'time,week,label_value,value' && new Set(rows).size === rows.length, `the CSV of two weeks: ${rows}`)
}

async function cached(s) {
  const hits = async () => Number(/^varve_query_cache_hits_total (\S+)/m.exec(await (await fetch(`${s.base}metrics`)).text())[1])
  const page = await s.open()
  const asked = []
  page.on('request', (request) => asked.push(request.postData() ?? ''))
  const before = await hits()
  for (let visit = 0; visit < 2; visit++) {
    await s.go(page, '#/views?name=Shop')
    await page.locator('.plot canvas').nth(1).waitFor()
  }
  s.check(await hits() > before, 'the second visit of a dashboard finds nothing in the cache of results')
  s.check(!asked.some((body) => body.includes('stats=')), 'a dashboard asks for statistics')
}

async function queryPage(s) {
  const page = await s.open()
  const button = (name) => page.getByRole('button', { name, exact: true }).first()
  await s.go(page, '#/query?e0=queue&e1=hourly')
  await button('Remove this expression').click()
  await page.goBack()
  await eventually(() => page.locator('.panel').count(), 2, 'the panels after Back')
  await button('Compare with…').click()
  await page.keyboard.type('once')
  await eventually(() => page.url(), /e0=queue&e0=once/, 'the typed comparison')
  for (let i = 0; i < 4; i++) await button('Later').click()
  await button('Zoom out').click()
  await page.waitForLoadState('networkidle')
  s.check(await page.getByText('The range ends before it begins').count() === 0, 'zooming out of the future fails')
}

async function manualBack(s) {
  const page = await s.open()
  await s.go(page, '#/manual?page=metrics/WEB-UI')
  const link = page.locator('article a[href*="page=reference"]').last()
  await link.scrollIntoViewIfNeeded()
  const top = await page.evaluate(() => scrollY)
  await link.click()
  await page.waitForLoadState('networkidle')
  await page.goBack()
  await eventually(() => page.evaluate(() => scrollY), top, 'the position after Back', 10000)
}

const scraping = (port, more = '') => `scrape_configs: [{job_name: app, scrape_interval: 1s, static_configs: [{targets: ["127.0.0.1:${port}"]}]${more}}]\n`

const targets = (exporter) => async function targets(s) {
  const page = await s.open()
  const main = () => page.getByRole('main').innerText()
  await s.go(page, '#/targets')
  await eventually(main, /Losing samples\s+1.*Samples refused/s, 'a target that loses samples')
  exporter.repaired = true
  await eventually(main, /Losing samples\s+0.*Refused earlier/s, 'the repaired target')
  writeFileSync(join(s.folder, 'varve.yml'), scraping(exporter.address().port, ', relabel_configs: [{regex: "("}]'))
  await fetch(`${s.base}-/reload`, { method: 'POST' })
  await eventually(main, /The last reload of the configuration failed/, 'the failed reload')
  await page.clock.install({ time: Date.now() + 600e3 })
  await s.go(page, '#/refused')
  await eventually(main, /ended 1\d min ago/, 'the ended row')
}

export async function truth(s) {
  const exporter = createServer((_, response) => {
    response.setHeader('Content-Type', 'text/plain')
    response.end(exporter.repaired ? 'early 1\n' : `early 1 ${Date.now() + 7200e3}\n`)
  }).listen(0, '127.0.0.1')
  await once(exporter, 'listening')
  const files = { 'varve.yml': scraping(exporter.address().port) }
  const flags = () => ['--config.file=varve.yml', '--web.enable-lifecycle']
  await withServer(s, { files, flags }, [samples, cached, dots, shortWindow, corrections, sums, weeks, queryPage, manualBack, targets(exporter)])
    .finally(() => exporter.close())
}
