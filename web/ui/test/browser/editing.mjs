// A dashboard is built and changed one panel at a time, and no slip or second editor costs any of it.
import { deepStrictEqual as same } from 'node:assert'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, markedTexts, withServer } from './server.mjs'

const button = (page, name) => page.getByRole('button', { name, exact: true })
const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })
const field = (page, name) => page.getByLabel(name, { exact: true })
const shows = (page, titles) => eventually(() => page.locator('.section:not(.preview) section h2').allInnerTexts(), titles, 'the panels')
const number = (page, wanted) => eventually(async () => (await markedTexts(page.locator('.large-numbers b'))).join().replace(/\s+/g, ' ').trim(), wanted, 'the number')
const stepsMax = 12
const memory = '1 - node_memory_MemAvailable_bytes{instance="$instance"} / node_memory_MemTotal_bytes'

const path = (s, name) => `${s.base}api/v1/views/${encodeURIComponent(name)}`
// stored leaves out what each save may set.
const stored = async (s, name) => {
  const { version, changed, ...content } = (await (await fetch(path(s, name))).json()).data ?? {}
  for (const panel of content.panels ?? []) delete panel.id
  return content
}
const shop = {
  from: 'now-3h', refresh: '1m', variables: [{ name: 'instance', label: 'instance', match: 'node_load1' }],
  panels: [
    { title: 'Load', queries: ['node_load1{instance="$instance"}'], section: 'Hosts' },
    { title: 'Memory', queries: [memory], show: 'table', layout: 'number', width: 6 },
    {
      title: 'All', queries: ['node_load1'], show: 'table', layout: 'columns', no_data: 'none', sort: { query: 0, descending: true }, width: 18,
      styles: [{ name: 'load', steps: [{ level: 'bad' }, { from: 1, level: 'normal' }] }], columns: [{ label: 'instance', link: { uid: 'host' } }, { query: 0 }],
    },
  ],
}

async function openShop(s, name, page) {
  same((await fetch(path(s, name), { method: 'PUT', body: JSON.stringify(shop) })).status, 200)
  page ??= await s.open()
  await s.go(page, `#/views?name=${name}`)
  return page
}

async function fromMenu(page, title, action) {
  await press(page, button(page, `Menu of “${title}”`).last())
  await press(page, action === 'Edit' ? link(page, action) : button(page, action))
}

async function write(page, text) {
  await page.locator('.cm-content').fill(text)
  await page.keyboard.press('Escape')
}

async function retitle(page, title, next) {
  await fromMenu(page, title, 'Edit')
  await field(page, 'Title').fill(next)
}

async function samples(s) {
  const now = Math.floor(Date.now() / 1000)
  const lines = []
  for (const [host, free] of [['web-1', 0.723], ['web-2', 0.9]]) {
    const values = { load1: (m) => 2 + Math.sin(m / 9 + free * 9), memory_MemAvailable_bytes: () => free * 8e9, memory_MemTotal_bytes: () => 8e9 }
    for (const [name, value] of Object.entries(values)) {
      for (let m = -180; m <= 20; m++) lines.push(`node_${name}{instance="${host}"} ${value(m)} ${now + 60 * m}`)
    }
  }
  await importMetrics(s, lines)
}

// A step is one press, or the text of one field.
const firstDashboard = (s) => eachLook(s, async (page, look) => {
  await s.go(page, '#/views')
  const another = async () => {
    await press(page, button(page, 'Save and add another'))
    await page.getByRole('form', { name: 'Add a panel' }).getByText('Write an expression and press Enter').waitFor()
  }
  const steps = [
    () => press(page, link(page, 'New dashboard')),
    () => field(page, 'Dashboard name').fill(look.name),
    () => field(page, 'Title').fill('Memory'),
    () => write(page, memory),
    async () => {
      await field(page, 'Number').check()
      await number(page, '27.7 %')
      await look.check('edit-new')
    },
    another,
    () => field(page, 'Title').fill('Load'),
    () => write(page, 'node_load1{instance="$instance"}'),
    another,
    () => field(page, 'Title').fill('Free'),
    () => write(page, 'node_memory_MemAvailable_bytes{instance="$instance"}'),
    () => press(page, button(page, 'Save')),
  ]
  for (const step of steps) await step()
  s.check(steps.length <= stepsMax, `a first dashboard takes ${steps.length} steps`)
  await shows(page, ['Memory', 'Load', 'Free'])
  await field(page, 'instance').selectOption('web-2')
  await number(page, '10 %')
  await press(page, button(page, 'Menu of “Load”'))
  await look.check('edit-menu')
})

async function zoomEditSave(s) {
  const page = await openShop(s, 'Zoomed')
  const wanted = await stored(s, 'Zoomed')
  await button(page, 'Zoom in').click()
  await field(page, 'instance').selectOption('web-2')
  await retitle(page, 'All', 'Every host')
  await button(page, 'More options').click()
  await s.shoot(page, 'edit-table', { fullPage: true })
  await button(page, 'Save').click()
  await shows(page, ['Load', 'Memory', 'Every host'])
  wanted.panels[2].title = 'Every host'
  same(await stored(s, 'Zoomed'), wanted)
  s.check(/from=.*web-2/.test(page.url()), 'the editor has lost the zoom or the menu')

  await link(page, 'Settings').click()
  await field(page, 'Refresh every').fill('30s')
  await button(page, 'Save').click()
  await link(page, 'Settings').waitFor()
  same(await stored(s, 'Zoomed'), { ...wanted, refresh: '30s' })
}

const bounds = (s) => eachLook(s, async (page, look) => {
  const name = `Bounds-${look.name}`
  await openShop(s, name, page)
  await fromMenu(page, 'Memory', 'Edit')
  await number(page, '27.7 %')
  await press(page, button(page, 'Add a threshold'))
  await field(page, 'Threshold from').fill('20')
  await press(page, button(page, 'Save'))
  await page.getByText('20 means 2000 %').waitFor()
  await look.check('edit-bound')
  await field(page, 'Threshold from').fill('20%')
  await page.keyboard.press('Enter')
  await number(page, '27.7 % ?')
  await field(page, 'Bad above').fill('25%')
  await button(page, 'Save').click()
  await shows(page, ['Load', 'Memory', 'All'])
  same((await stored(s, name)).panels[1].styles, [{ above: 0.25, steps: [{ from: 0.2, level: 'warning' }] }])

  await fromMenu(page, 'Load', 'Edit')
  const picture = () => page.locator('.preview canvas').evaluate((canvas) => canvas.toDataURL())
  const plain = await picture()
  await field(page, 'Bad above').fill('4')
  await page.keyboard.press('Enter')
  await eventually(async () => (await picture()) !== plain, true, 'the graph draws its threshold')
  await s.shoot(page, `edit-graph-${look.name}`, { fullPage: true })
})

const undoing = (s) => eachLook(s, async (page, look) => {
  const name = `Undone-${look.name}`
  await openShop(s, name, page)
  const before = await stored(s, name)
  await fromMenu(page, 'Memory', 'Duplicate')
  await shows(page, ['Load', 'Memory', 'Memory', 'All'])
  await look.check('edit-duplicated')
  await fromMenu(page, 'Load', 'Remove')
  await shows(page, ['Memory', 'Memory', 'All'])
  await press(page, button(page, 'Undo'))
  await shows(page, ['Load', 'Memory', 'Memory', 'All'])
  await page.reload()
  await press(page, button(page, 'Undo the last change'))
  await eventually(() => stored(s, name), before, 'the dashboard after both undos')

  await press(page, link(page, 'Settings'))
  await field(page, 'Dashboard name').waitFor()
  await look.check('edit-settings')
  await press(page, button(page, 'Delete the dashboard'))
  await link(page, 'New dashboard').waitFor()
  same(await stored(s, name), {})
  await page.reload()
  await button(page, `Undo: “${name}” is deleted.`).waitFor()
  await look.check('edit-deleted')
  await press(page, button(page, `Undo: “${name}” is deleted.`))
  await link(page, name).waitFor()
  same(await stored(s, name), before)
})

async function twoPeople(s) {
  const [ann, bob, wall] = [await openShop(s, 'Shared'), await s.open(), await s.open()]
  for (const page of [bob, wall]) await s.go(page, '#/views?name=Shared')
  await retitle(ann, 'Load', 'Ann’s')
  await retitle(bob, 'All', 'Bob’s')
  // Ann saves between Bob's read and his write.
  bob.tolerant = true
  await bob.route('**/views/Shared', async (route) => {
    if (route.request().method() === 'PUT' && await button(ann, 'Save').isVisible()) {
      await button(ann, 'Save').click()
      await shows(ann, ['Ann’s', 'Memory', 'All'])
    }
    await route.fallback()
  })
  await button(bob, 'Save').click()
  await shows(bob, ['Ann’s', 'Memory', 'Bob’s'])
  await button(ann, 'Undo the last change').click()
  await shows(ann, ['Load', 'Memory', 'Bob’s'])

  await retitle(ann, 'Memory', 'RAM')
  await retitle(bob, 'Memory', 'Used')
  await button(ann, 'Save').click()
  await shows(ann, ['Load', 'RAM', 'Bob’s'])
  await button(bob, 'Save').click()
  await bob.getByText('changed the panel “RAM”').waitFor()
  await button(bob, 'Save mine as a new panel').click()
  await shows(wall, ['Load', 'RAM', 'Bob’s', 'Used'])
}

// Release 0.8.0 put the dashboard's name and version into the address of the Query page.
async function fromQueryPage(s) {
  const page = await openShop(s, 'Team')
  const before = await stored(s, 'Team')
  const { version } = (await (await fetch(path(s, 'Team'))).json()).data
  const variables = JSON.stringify([{ name: 'host', label: 'instance', values: ['web-2'] }])
  await s.go(page, `#/query?${new URLSearchParams({ e0: 'node_load1{instance="$host"}', t0: 'Mine', variables, view: 'Team', version })}`)
  await page.locator('.legend').waitFor()
  await button(page, 'Add to dashboard…').click()
  page.tolerant = true // The browser logs the refusal.
  await field(page, 'Dashboard name').fill('Team')
  await page.keyboard.press('Enter')
  await page.getByText('exists already').waitFor()
  same(await stored(s, 'Team'), before)
  await page.getByRole('combobox', { name: 'Add to' }).selectOption('Team')
  await s.shoot(page, 'edit-query')
  await button(page, 'Add to the dashboard').click()
  await shows(page, ['Load', 'Memory', 'All', 'Mine'])
  same(await stored(s, 'Team'), { ...before, panels: [...before.panels, { title: 'Mine', queries: ['node_load1{instance="web-2"}'], show: 'graph', drawing: 'lines' }] })
}

async function undoneCreation(s) {
  const page = await s.open()
  await s.go(page, '#/query?e0=node_load1&from=2020-01-01&to=2020-01-02')
  await button(page, 'Add to dashboard…').click()
  await field(page, 'Dashboard name').fill('Fresh')
  await page.keyboard.press('Enter')
  await button(page, 'Undo the last change').click()
  await button(page, 'Undo: “Fresh” is deleted.').click()
  await link(page, 'Fresh').waitFor()
  same((await stored(s, 'Fresh')).to, 'now')
}

async function settings(s) {
  const page = await openShop(s, 'Old')
  await field(page, 'instance').selectOption('web-2')
  await link(page, 'Settings').click()
  await field(page, 'Dashboard name').fill('Renamed')
  const start = page.getByRole('group', { name: 'Opens with the range' }).getByLabel('From')
  await start.fill('soon')
  await button(page, 'Save').click()
  await page.getByText('“soon” is not a time').waitFor()
  await start.fill('now-6h')
  await page.getByLabel('Open with the values').check()
  await button(page, 'Save').click()
  await link(page, 'Settings').waitFor()
  await number(page, '10 %')
  const { from, variables } = await stored(s, 'Renamed')
  same([from, variables[0].values], ['now-6h', ['web-2']])
  await button(page, 'Undo the last change').click()
  await number(page, '27.7 %')
  same(await stored(s, 'Old'), { name: 'Old', ...shop })
}

export const editing = (s) => withServer(s, {}, [samples, firstDashboard, zoomEditSave, bounds, undoing, twoPeople, fromQueryPage, undoneCreation, settings])
