// A Grafana dashboard is imported, read, reordered and edited. Its samples lie a minute apart.
import { isDeepStrictEqual } from 'node:util'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const button = (page, name) => page.getByRole('button', { name, exact: true })
const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })
const reads = (all, ...wanted) => eventually(async () => (await all.allInnerTexts()).join(' | ').replace(/\s+/g, ' '), ...wanted)
const figures = (page) => page.locator('.key-figures .large-numbers b')
const markup = '<img src=x>'
const requestsMax = 40

const oven = '{instance=~"[[oven]]:.*", namespace=~"$namespace"}'
const panel = (type, title, exprs, defaults = {}, options = {}) =>
  ({ type, title, options, fieldConfig: { defaults }, targets: exprs.map((expr, i) => ({ expr, refId: `R${i}`, legendFormat: '{{model}}' })) })
const stat = (title, expr, defaults, options) => panel('stat', title, [expr], defaults, { reduceOptions: { calcs: ['lastNotNull'] }, ...options })
const graphs = (title, count) => Array.from({ length: count }, (_, i) =>
  panel('timeseries', `${title} ${i + 1}`, [1, 2, 3, 4].map((n) => `${n} * rate(loaves_total${oven}[$__rate_interval])`), { unit: 'watt' }))

// It opens with as many numbers and graphs as Node Exporter Full.
const bakery = (title) => JSON.stringify({
  title, uid: title, schemaVersion: 39, time: { from: 'now-30m', to: 'now' },
  templating: {
    list: [
      { type: 'query', name: 'namespace', query: 'label_values(oven_info, namespace)' },
      { type: 'query', name: 'oven', query: 'label_values(oven_info{namespace=~"$namespace"}, instance)', regex: '/(.+):/' },
    ],
  },
  panels: [
    { type: 'row', title: 'Oven $oven' },
    stat('Door', `oven_info${oven}`, { mappings: [{ type: 'value', options: { 1: { text: markup } } }] }),
    stat('Model', `oven_info${oven}`, {}, { textMode: 'name' }),
    stat('Loaves', `round(increase(loaves_total${oven}[$__range]))`),
    stat('Peak', `oven_celsius${oven}`, { unit: 'celsius' }, { reduceOptions: { calcs: ['max'] } }),
    stat('Built', `oven_info${oven} * 1700000000000`, { unit: 'dateTimeAsIso' }),
    ...[1, 2, 3, 4, 5, 6].map((n) => stat(`Shelf ${n}`, `oven_celsius${oven}`, { unit: 'celsius' })),
    ...graphs('Power', 4),
    { type: 'news', title: markup },
    { type: 'row', title: 'Details', collapsed: true, panels: [{ ...graphs('Folded', 1)[0], transformations: [{ id: 'calculateField' }] }] },
    { type: 'row', title: 'Archive', collapsed: true, panels: graphs('Old', 60) },
  ],
})

async function samples(s) {
  const now = Math.floor(Date.now() / 1000)
  const values = { oven_info: () => 1, oven_celsius: (m) => (m === -10 ? 250 : 180), loaves_total: (m) => 120 * (m + 70) }
  const minutes = Array.from({ length: 90 }, (_, i) => i - 60)
  await importMetrics(s, Object.entries(values).flatMap(([name, value]) =>
    minutes.map((m) => `${name}{instance="left:80",model="Stone"} ${value(m)} ${now + 60 * m}`)))
}

async function upload(s, page, look) {
  await s.go(page, '#/views')
  await press(page, button(page, 'Import from Grafana…'))
  if (look.phone) await page.getByLabel('Or paste JSON').fill(bakery(look.name))
  else await page.getByLabel('JSON file').setInputFiles({ name: 'bakery.json', mimeType: 'application/json', buffer: Buffer.from(bakery(look.name)) })
  await press(page, button(page, 'Import the dashboard'))
}

const imported = (s) => eachLook(s, async (page, look) => {
  const stored = async () => {
    const { variables, panels } = (await (await fetch(`${s.base}api/v1/views/${look.name}`)).json()).data
    return { variables, panels: panels.map((p) => ({ show: 'graph', drawing: 'lines', ...p })) }
  }
  await upload(s, page, look)
  await reads(page.locator('.imported'), /1 changed, 1 left out.*<img src=x>.*Details \/ Folded 1/, 'the report')
  await look.check('grafana-report')
  await press(page, link(page, 'Open the dashboard'))

  let requests = 0
  await page.goto('about:blank')
  page.on('request', () => requests++)
  await s.go(page, `#/views?name=${look.name}`)
  await reads(figures(page), /^<img src=x> \| Stone \| 3,600 \| 250 °C \| 2023-11-1\d [\d:]+( \| 180 °C){6}$/, 'the key figures')
  await reads(page.locator('.legend'), /^(Stone 8 W Stone 6 W Stone 4 W Stone 2 W[ |]*){4}$/, 'the rates')
  s.check(requests <= requestsMax, `the dashboard opens with ${requests} requests`)
  await press(page, button(page, 'Details 1 panel'))
  await page.getByText('Changed by the import').waitFor()
  await look.check('grafana-dashboard')

  const before = await stored()
  await press(page, button(page, 'Menu of “Door”'))
  await press(page, link(page, 'Edit'))
  await button(page, 'Save').click()
  await press(page, button(page, 'Reorder'))
  s.check(isDeepStrictEqual(await stored(), before), 'the editor has changed the dashboard')

  await press(page, button(page, 'Move Door down'))
  await page.locator('#down-1:focus').waitFor()
  await page.keyboard.press('Enter')
  await look.check('grafana-reorder')
  await press(page, button(page, 'Save the order'))
  await page.locator('.arranging').waitFor({ state: 'detached' })
  await page.reload()
  await reads(page.locator('.section h2'), /^Oven left 15 panels \| Model \| Loaves \| Door/, 'the saved order')

  page.tolerant = true // The browser logs the conflict.
  await upload(s, page, look)
  await button(page, 'Overwrite').waitFor()
  await look.check('grafana-conflict')
  await press(page, button(page, 'Overwrite'))
  await eventually(stored, before, 'the overwritten dashboard')
})

async function pasted(s) {
  const page = await s.open()
  const variables = JSON.stringify([{ name: 'slow', kind: 'list', options: ['a'.repeat(60)], regex: '(a+)+b' }])
  await s.go(page, `#/query?${new URLSearchParams({ e0: 'rate(loaves_total[$__rate_interval])', v0: 'table', u0: 'percentunit', variables })}`)
  await page.getByText('its regex took longer than').waitFor()
  await page.getByText('The unit “percentunit” is unknown').waitFor()
  await reads(page.locator('.values td.number'), '2', 'the pasted rate')
}

export const grafana = (s) => withServer(s, {}, [samples, imported, pasted])
