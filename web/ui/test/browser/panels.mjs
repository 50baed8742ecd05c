// A dashboard with levels, chosen columns, widths and intervals is read and edited.
import { eachLook } from './looks.mjs'
import { eventually, importMetrics, markedTexts, withServer } from './server.mjs'

const reads = (all, ...wanted) => eventually(async () => (await markedTexts(all)).join(' | ').replace(/\s+/g, ' ').trim(), ...wanted)
const card = (page, title) => page.locator('.board section', { has: page.getByRole('heading', { name: title, exact: true }) })
const address = '#/views?name=Shop'

const number = (title, query, style) => ({ title, queries: [query], styles: [style], show: 'table', layout: 'number', width: 4 })
const graph = (title, width, more) =>
  ({ title, width, queries: ['traffic{env="$env"}'], styles: [{ name: '{{way}}', unit: 'si:bit/s', decimals: 1 }], ...more })
const steps = [{ from: 80, level: 'warning' }, { from: 95, level: 'bad' }]
const increase = 'round(increase(orders_total[$__rate_interval]))'

const dashboard = {
  step: '15s',
  deployments: 'build_info',
  variables: [
    { name: 'env', label: 'env', kind: 'label', multiple: true, preferred: ['prod'], names: { prod: 'Production' } },
    ...['cluster', 'namespace'].map((name) => ({ name, kind: 'list', options: [`the-first-${name}`] })),
  ],
  panels: [
    number('Availability', 'vector(99.95)', { unit: 'percent', decimals: 3, steps: [{ level: 'bad' }, { from: 99.99, level: 'normal' }] }),
    number('Heat', 'vector(80)', { unit: 'suffix:°C', steps, bar: true, max: 120 }),
    number('Link', 'vector(0)', { mappings: [{ from: 0, to: 0, text: 'DOWN', level: 'bad' }] }),
    number('Queue', 'sum(queue_depth{env=~"$env"})', {}),
    number('Backup', 'backup_bytes', { unit: 'si:B', reduce: 'last', mappings: [{ missing: true, text: 'FAILED' }] }),
    { ...number('Orders', increase, { unit: 'short' }), min_interval: '1h' },
    graph('Mirrored', 16, { drawing: 'stacked', legend: ['min', 'max'], series: [{ names: ['o*'], mirror: true, colour: '#3b82f6' }] }),
    graph('Windows', 8, { min: 0, queries: [increase, increase], styles: [{ name: 'slow', min_step: '10m' }, { name: 'quick' }] }),
    {
      title: 'Pods', width: 12, show: 'table', layout: 'columns', queries: ['pod_memory ^ 0', 'pod_memory'], styles: [{ above: 0 }, { name: 'Memory', unit: 'percent', steps }],
      columns: [{ label: 'pod', name: 'Pod' }, { label: 'ready', name: 'Status', mappings: [{ value: 'False', text: 'Not Ready', level: 'bad' }] }, { query: 1 }],
    },
    { ...number('Memory by pod', 'pod_memory', { name: '{{pod}}', unit: 'percent', steps, bar: true }), width: 8 },
    number('Mains', 'vector(50.04)', { unit: 'si:Hz' }),
    ...[6, 6, 12, 24].map((width, i) => graph(`Traffic ${i + 1}`, width, { min: 0, max: 1e4 })),
  ],
}

async function samples(s) {
  const now = Math.floor(Date.now() / 1000)
  const series = (name, value, from = -300, to = 100) => Array.from({ length: to - from }, (_, i) => `${name} ${value(i)} ${now + 15 * (from + i)}`)
  await importMetrics(s, [
    series('orders_total', (i) => 10 * i), series('backup_bytes', () => 5e9, -300, -100),
    series('build_info{version="1.0"}', () => 1, -300, -100), series('build_info{version="1.1"}', () => 1, -100),
    series('queue_depth{env="dev"}', () => 3), series('queue_depth{env="prod"}', () => 900),
    series('traffic{env="prod",way="in"}', (i) => 5000 + 1000 * Math.sin(i / 9)), series('traffic{env="prod",way="out"}', (i) => 2000 + 500 * Math.sin(i / 5)),
    ...[['api', 'True', 40], ['cart', 'True', 85], ['web', 'False', 10]].map(([pod, ready, v]) => series(`pod_memory{instance="a",pod="${pod}",ready="${ready}"}`, () => v)),
  ].flat())
  await save(s, 'Shop', dashboard)
}

async function save(s, name, view) {
  const reply = await fetch(`${s.base}api/v1/views/${name}`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(view) })
  s.check(reply.ok, await reply.text())
}

const shown = (s) => eachLook(s, async (page, look) => {
  await s.go(page, address)
  await reads(page.locator('.large-numbers'), /^99.950 % ! \| 80 °C \? \| DOWN ! \| 900 \| 5 GB 2\d min old \| 2,410 /, 'the numbers')
  await reads(page.locator('.joined tr'), 'Pod Status Memory | web Not Ready ! 10 % | cart True 85 % ? | api True 40 %', 'the table')
  await reads(card(page, 'Mirrored').locator('tr'), /^series min . max \| in 4.0 kbit.s 6.0 kbit.s \| out 1.5 kbit.s 2.5 kbit.s$/, 'the legend')
  await reads(card(page, 'Windows').locator('.legend'), 'slow 1.6 k quick 40', 'the windows')
  await look.check('panels')
  const box = (selector) => card(page, 'Mirrored').locator(selector).boundingBox()
  const [label, plot, wide, narrow] = await Promise.all([box('.deployment small'), box('.u-over'), box(':scope'), card(page, 'Windows').boundingBox()])
  s.check(label.y + label.height <= plot.y, 'the label of a deployment covers the lines')
  s.check(Math.round(wide.width / narrow.width) === (look.phone ? 1 : 2), `the widths are ${wide.width} and ${narrow.width}`)

  await page.evaluate(() => scrollTo(0, 1e5))
  const menu = page.getByRole('button', { name: 'env: Production' })
  s.check((await menu.boundingBox()).y > 0, 'the menus have scrolled away')
  const height = () => page.locator('.board').evaluate((board) => board.offsetHeight)
  const before = await height()
  await menu.click()
  await s.shoot(page, `panels-scrolled-${look.name}`)
  await page.route('**/query*', () => {}) // The answers never come.
  await page.getByLabel('dev', { exact: true }).click()
  await card(page, 'Mirrored').getByText('Loading…').waitFor()
  s.check(Math.abs((await height()) - before) <= 2, `the panels went from ${before} to ${await height()} pixels while they load`)
})

async function unmeasured(s) {
  const page = await s.open()
  page.tolerant = true
  let failing = true
  await page.route('**/query', (route) => (failing && route.request().postData().includes('timestamp') ? route.abort() : route.fallback()))
  await s.go(page, `${address}&refresh=5s`)
  await reads(card(page, 'Windows'), /quick 40 .*assumes 15 s/, 'the assumed interval')
  failing = false
  await reads(card(page, 'Windows'), /quick 40$/, 'the measured interval')
}

const edited = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '#/query?e0=pod_memory&v0=table&l0=columns')
  const click = (name) => page.getByRole('button', { name, exact: true }).last().click()
  const type = async (label, text) => {
    await page.getByLabel(label, { exact: true }).fill(text)
    await page.keyboard.press('Enter')
  }
  for (const name of ['Names…', 'Add a threshold', 'Choose the columns', 'Move left']) await click(name)
  await type('Threshold from', '40')
  await type('Bad above', '80')
  await type('Decimals', '1')
  await page.getByLabel('Column 2 shows').selectOption('a label')
  await type('Label', 'pod')
  await reads(page.locator('.joined tr'), 'A pod | 85.0 ! cart | 40.0 ? api | 10.0 web', 'the edited table')
  await look.check('panels-editor')
})

async function longValues(s) {
  const style = { unit: 'suffix:requests/min', decimals: 2 }
  const long = (count) => ({ width: 12, queries: Array(count).fill('queue_depth * 1234567.891'), styles: Array(count).fill(style) })
  const legends = [undefined, ['min', 'max'], ['min', 'mean', 'max', 'last']].map((legend) => ({ ...long(1), legend }))
  const tables = [1, 5].map((count) => ({ ...long(count), width: 24, show: 'table', layout: 'columns' }))
  await save(s, 'Long', { panels: [...legends, ...tables] })
  await save(s, 'Wide', { panels: [{ ...tables[0], ...long(3) }] })
  await eachLook(s, async (page, look) => {
    await s.go(page, '#/views?name=Long')
    const cells = page.locator('td.number')
    await eventually(() => cells.count(), 32, 'the values')
    const cut = () => cells.evaluateAll((all) => all.filter((cell) => [cell, cell.closest('.scroll')].some((x) => x.scrollWidth > x.clientWidth)).length)
    await eventually(cut, 0, `cut values (${look.name})`, 5000)
    await look.check('panels-long')

    await s.go(page, '#/views?name=Wide')
    const table = page.getByRole('region', { name: 'Result' })
    const fades = () => table.evaluate((box) => getComputedStyle(box).maskImage !== 'none')
    await eventually(fades, look.phone, 'a table that goes on fades', 5000)
    await table.evaluate((box) => box.scrollTo(1e4, 0))
    await eventually(fades, false, 'the end of a table fades', 5000)
  })
}

async function automaticStep(s) {
  await save(s, 'Hour', { from: 'now-1h', panels: [number('Orders', increase, { unit: 'short' })] })
  await eachLook(s, async (page, look) => {
    await s.go(page, '#/views?name=Hour')
    await reads(page.locator('.large-numbers'), '40', `the increase (${look.name})`, 10000)
  })
}

export const panels = (s) => withServer(s, {}, [samples, shown, automaticStep, longValues, unmeasured, edited])
