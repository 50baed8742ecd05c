// From the menu to a job's graphs and a label's value without knowing a name, and the Query page on a phone.
import { choose, eachLook, press } from './looks.mjs'
import { pages } from './pages.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

async function fill(s) {
  const now = Math.floor(Date.now() / 1000)
  const wave = (i, k) => Math.sin(i / (3 + k % 7) + k)
  const each = (name, value) => ['left', 'right'].flatMap((oven, o) => Array.from({ length: 7 }, (_, tray) => Array.from({ length: 66 }, (_, i) =>
    `${name.replace('{', `{job="bakery",oven="${oven}","tray.id"="t${tray}"`)} ${value(i, 7 * o + tray)} ${now - 60 * (65 - i)}`)).flat())
  await importMetrics(s, [
    ...each('oven_celsius{}', (i, k) => 180 + 3 * k + 5 * wave(i, k)), ...each('oven_loaves_total{}', (i, k) => 100 + 60 * i + 90 * wave(i, k)),
    ...each('oven_bake_seconds_bucket{,le="1.0"}', (i, k) => 50 * i + 20 * wave(i, k) + 20), ...each('oven_bake_seconds_count{}', (i) => 60 * i + 40),
    ...['5.0', '+Inf'].flatMap((le) => each(`oven_bake_seconds_bucket{,le="${le}"}`, (i) => 60 * i + 40)),
    ...[0.5, 0.9].flatMap((q) => each(`oven_door_seconds{,quantile="${q}"}`, (i) => q * (4 + wave(i, 1)))),
    ...['sum', 'count'].flatMap((part) => each(`oven_door_seconds_${part}{}`, (i) => i)), ...each('oven_info{}', () => 1),
    ...each('go_threads{}', (i) => 8 + (i >> 4)), ...each('go_heap_bytes{}', (i) => 1e7 + 1e6 * (i % 9)), `rolls_sold{job="bakery"} 3 ${now - 3 * 3600}`,
  ])
}

const tile = (page, name) => page.locator('.thumb:visible', { has: page.locator('b').getByText(name, { exact: true }) })

export async function explore(s) {
  await fill(s)
  await drillDown(s)
  await withServer(s, {}, [manyMetrics, incomplete, lastNight])
}

async function drillDown(s) {
  await eachLook(s, async (page, look) => {
    const open = (name) => press(page, tile(page, name).locator('.open'))
    const shows = (expr) => page.locator('.metric code').getByText(expr, { exact: true }).waitFor()
    const drawn = async (name) => {
      await tile(page, name).scrollIntoViewIfNeeded()
      await tile(page, name).locator('svg').waitFor()
    }
    await s.go(page, pages.query)
    await page.locator('.legend b').first().waitFor()
    if (look.phone) {
      const [plot, times] = [await page.locator('.plot').first().boundingBox(), await page.locator('.times').boundingBox()]
      s.check(plot.y + plot.height <= 844 && times.height < 40, `the graph begins at ${plot.y}, below controls of ${times.height} pixels`)
      await press(page, page.getByRole('button', { name: /^Menu/ }))
      await look.check('menu')
      await press(page, page.getByRole('button', { name: /^Menu/ }))
      await press(page, page.getByRole('button', { name: 'More', exact: true }))
      await page.getByLabel('From').waitFor()
    }
    await choose(page, 'Metrics', 'Explore')
    await page.getByRole('button', { name: /bakery/ }).waitFor()
    await look.check('explore-jobs')
    await press(page, page.getByRole('button', { name: /bakery/ }))
    const captions = { oven_bake_seconds_bucket: 'p99', oven_celsius: 'average', oven_door_seconds: 'max by', oven_info: 'series', oven_loaves_total: 'rate' }
    for (const [name, caption] of Object.entries(captions)) {
      await drawn(name)
      await tile(page, name).getByText(caption).waitFor()
    }
    // The server may list a name whose samples lie shortly before the range.
    await eventually(() => page.locator('.overview h2').allInnerTexts(), /^oven_ 5,(Various 1,)?go_ 2$/, 'the groups of the job')
    await look.check('explore-grid')
    await open('oven_celsius')
    for (const label of ['oven', 'tray.id']) await drawn(label)
    await page.getByText('The 5 most unusual of 7 values.').waitFor()
    await look.check('explore-metric')
    await press(page, page.getByTitle('Narrow to oven="right"'))
    await shows('avg(oven_celsius{job="bakery", oven="right"})')
    await open('tray.id')
    await page.reload()
    await shows('avg by ("tray.id") (oven_celsius{job="bakery", oven="right"})')
    await drawn('t3')
    await look.check('explore-values')
    await open('t3')
    await page.getByText('These series have no further labels.').waitFor()
    const link = await page.getByRole('link', { name: 'Graph it' }).getAttribute('href')
    s.check(decodeURIComponent(link).includes('{job="bakery",+oven="right",+"tray.id"="t3"}'), `Graph it leads to ${link}`)
    for (let i = 0; i < 3; i++) await page.goBack()
    await shows('avg(oven_celsius{job="bakery"})')
    await page.goBack()
    await drawn('oven_celsius')
    await page.getByLabel('Range', { exact: true }).selectOption('6h')
    await drawn('rolls_sold')
    await open('rolls_sold')
    await page.locator('.legend b').first().waitFor()
    await page.getByLabel('Range', { exact: true }).selectOption('1h')
    await page.locator('.metric').getByText('No values in the last 1h.').waitFor()
  })
}

// Of 5,000 metrics, only those on the screen are queried, once each and four at a time.
async function manyMetrics(s) {
  const at = Math.floor(Date.now() / 1000) - 5
  await importMetrics(s, [
    ...Array.from({ length: 5000 }, (_, i) => `part${i % 50}_level${i}{job="many"} ${i} ${at}`),
    ...Array.from({ length: 300 }, (_, i) => `wide{job="wide",id="${i}"} ${i} ${at}`),
  ])
  const page = await s.open()
  const [asked, others] = [[], []]
  let release
  const held = new Promise((resolve) => { release = resolve })
  await page.route('**/api/v1/**', async (route) => {
    const name = /part\d+_level\d+/.exec(route.request().postData())?.[0]
    if (name) {
      asked.push(name)
      await held
    } else others.push(route.request().url())
    await route.fallback()
  })
  const seen = new Set()
  const settled = async () => {
    const onScreen = (selector) => page.locator(selector).evaluateAll((all) => all
      .filter((t) => t.getBoundingClientRect().bottom >= 0 && t.getBoundingClientRect().top <= innerHeight).map((t) => t.querySelector('b').textContent))
    await eventually(() => onScreen('.thumb:not(:has(svg))'), [], 'tiles without a graph')
    for (const name of await onScreen('.thumb')) seen.add(name)
    await eventually(() => asked.toSorted(), [...seen].sort(), 'the queried metrics')
  }
  await page.goto(s.base + '#/explore?job=many')
  await page.getByText('120 of 5,000 graphs.').waitFor()
  await eventually(() => asked.length, 4, 'requests at once')
  await page.waitForTimeout(500)
  s.check(asked.length === 4, `${asked.length} requests run at once`)
  release()
  await settled()
  await page.evaluate(() => scrollTo(0, document.body.scrollHeight))
  await page.getByText('240 of 5,000 graphs.').waitFor()
  await settled()
  await page.evaluate(() => scrollTo(0, 0))
  await settled()
  s.check(asked.length <= 80 && others.length <= 10, `two screens took ${asked.length} queries, and ${others}`)

  await page.getByLabel('Prefix').selectOption('part7_')
  await page.getByText('100 graphs').waitFor()
  await tile(page, 'part7_level957').click()
  await page.getByText('These series have no further labels.').waitFor()
  await page.goBack()
  const focused = () => page.evaluate(() => document.activeElement.getBoundingClientRect().top < innerHeight && document.activeElement.innerText)
  await eventually(focused, /^part7_level957/, 'the tile in view after the way back')
}

// A tile tells of a failure, a gap and a cut list.
async function incomplete(s) {
  const page = await s.open()
  page.tolerant = true
  await page.route('**/query_range', async (route) => route.fulfill({
    json: { ...await (await route.fetch()).json(), warnings: ['samples may be missing: shard 2 is away'] },
    headers: { 'X-Varve-Gaps': `cause=shard;state=away;min=${Date.now() - 600e3}` },
  }))
  await page.route('**/query_range', (route) => route.fulfill({ status: 503, json: { status: 'error', error: 'too many queries' } }), { times: 1 })
  await s.go(page, '#/explore?job=wide')
  await page.getByText('too many queries').getByRole('button', { name: 'Try again' }).click()
  await page.locator('.thumb .hatched').waitFor()
  await page.getByText('Samples may be missing', { exact: true }).click()
  await page.getByText('shard 2 is away').waitFor()
  await tile(page, 'wide').locator('.open').click()
  await page.getByRole('button', { name: 'The 5 most unusual of all values.' }).click()
  await page.getByText('120 of 300 graphs.').waitFor()
  await page.unrouteAll({ behavior: 'ignoreErrors' })
}

// Ten hours ago one host of 300 rose, and one fell. The grid reads nothing, and an opened metric does.
async function lastNight(s) {
  const end = Math.floor(Date.now() / 1000) - 10 * 3600
  await importMetrics(s, Array.from({ length: 300 }, (_, host) => Array.from({ length: 60 }, (_, i) =>
    `night_load{job="night",instance="host${host}"} ${(i > 50 ? { 97: 900, 98: 0 }[host] : null) ?? 5 + Math.sin(i * i + host) / 4} ${end - 60 * (59 - i)}`)).flat())
  const page = await s.open()
  const asked = []
  page.on('request', (r) => r.postData()?.includes('night_load') && asked.push(r.postData().includes('__ignore_usage__')))
  await s.go(page, '#/explore?job=night')
  await page.getByLabel('To', { exact: true }).fill(String(end))
  await page.keyboard.press('Enter')
  await tile(page, 'night_load').locator('svg').waitFor()
  s.check(asked.length > 0 && asked.every(Boolean), 'the grid counts as a read')
  await page.reload()
  await tile(page, 'night_load').locator('.open').click()
  const firstTwo = (selector) => async () => (await page.locator(selector).allInnerTexts()).slice(0, 2).sort()
  await eventually(firstTwo('.choices span'), ['host97', 'host98'], 'the first values of the label')
  s.check(asked.includes(false), 'an opened metric counts as no read')
  await page.getByRole('button', { name: 'Show all' }).click()
  await eventually(firstTwo('.breakdown .open b'), ['host97', 'host98'], 'the first tiles')
  await page.getByText('The 50 most unusual series.').waitFor()
  await page.getByRole('button', { name: '‹ Labels' }).click()
  await page.getByRole('button', { name: 'Filter by label' }).click()
  await page.getByLabel('Value', { exact: true }).fill('host98')
  await page.getByRole('button', { name: 'Apply' }).click()
  await page.getByLabel('Show the rate').click()
  await page.getByText('sum(rate(night_load{job="night", instance="host98"}[5m]))').first().waitFor()
  await page.getByRole('button', { name: '‹ Metrics' }).click()
  await tile(page, 'night_load').locator('strong').getByText('0', { exact: true }).waitFor()
}
