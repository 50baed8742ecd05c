// No save is dropped or stored twice, and a conflict costs nobody's work.
import { deepStrictEqual as same, match, ok } from 'node:assert/strict'
import { board, button, call, field, grafanaFile, link, sees, storeView, viewPath, withThings } from './forms.mjs'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics } from './server.mjs'

const stored = async (s, name) => (await call(s, 'GET', viewPath(name))).data
const titles = async (s, name) => (await stored(s, name)).panels.map((p) => p.title).join(' ')
const shows = (page, wanted) => eventually(async () => (await page.locator('.section:not(.preview) section h2').allInnerTexts()).join(' '), wanted, 'the panels')
const rules = async (s, namespace) => (await call(s, 'GET', `config/v1/rules/${namespace}?format=json`))[namespace].flatMap((g) => g.rules)
const alerts = async (s, pattern) => (await rules(s, 'alerts')).filter((r) => pattern.test(r.alert)).map((r) => `${r.alert}: ${r.expr}`).sort()
const confirm = (page) => page.getByRole('dialog').getByRole('button').last().click()

// The browser logs each refusal and each lost response.
async function open(s, address) {
  const page = await s.open()
  page.tolerant = true
  await s.go(page, address)
  return page
}

async function openBoard(s, name, more = '') {
  await storeView(s, name, board('A', 'B', 'C'))
  return open(s, `#/views?name=${name}${more}`)
}

async function fromMenu(page, title, action) {
  await button(page, `Menu of “${title}”`).click()
  await (action === 'Edit' ? link(page, action) : button(page, action)).click()
}

async function write(page, text) {
  await page.locator('.cm-content').fill(text)
  await page.keyboard.press('Escape')
}

// atNextWrite lets the next write of a dashboard or a rule reach the server, and then has finish handle its response.
async function atNextWrite(page, finish) {
  let met = false
  await page.route(/v1\/views\/|config\/v1\/rules|import\/grafana/, async (route) => {
    if (met || route.request().method() === 'GET' || route.request().url().includes('dry_run')) return route.fallback()
    met = true
    await finish(route, await route.fetch())
  })
}

// loseResponse presses a button, and loses the response of its write.
async function loseResponse(page, act) {
  await atNextWrite(page, (route) => route.abort())
  await act()
  await sees(page, /cannot be reached|Failed to fetch/)
}

// holdResponse returns the function that lets the response of the next write through.
async function holdResponse(page) {
  let release
  const released = new Promise((resolve) => { release = resolve })
  await atNextWrite(page, async (route, response) => {
    await released
    await route.fulfill({ response })
  })
  return release
}

async function lostPanel(s) {
  const page = await openBoard(s, 'Lost', '&edit=new')
  await field(page, 'Title').fill('D')
  await write(page, 'queue')
  await loseResponse(page, () => button(page, 'Save').click())
  await button(page, 'Save').click()
  await shows(page, 'A B C D')
  await button(page, 'Undo the last change').click()
  await shows(page, 'A B C')

  await loseResponse(page, () => fromMenu(page, 'B', 'Duplicate'))
  same(await titles(s, 'Lost'), 'A B B C')
  await link(page, 'Settings').click()
  await field(page, 'Dashboard name').fill('Found')
  await loseResponse(page, () => button(page, 'Save').click())
  await sees(page, 'stores nothing twice')
  await button(page, 'Save').click()
  await page.waitForURL(/name=Found$/)
}

// The user changes the form before the second try.
async function lostDashboard(s) {
  const page = await open(s, '#/views?edit=new')
  await field(page, 'Dashboard name').fill('Draft')
  await write(page, 'queue')
  await loseResponse(page, () => button(page, 'Save').click())
  await field(page, 'Dashboard name').fill('Final')
  await field(page, 'Title').fill('Later')
  await button(page, 'Save').click()
  await shows(page, 'Later')
  const names = (await call(s, 'GET', 'api/v1/views')).data.views.map((v) => v.name)
  same([names.includes('Draft'), (await stored(s, 'Final')).refresh], [false, '1m'])

  await s.go(page, '#/query?e0=queue&t0=Added')
  await button(page, 'Add to dashboard…').click()
  await page.getByRole('combobox', { name: 'Add to' }).selectOption('Final')
  await loseResponse(page, () => button(page, 'Add to the dashboard').click())
  await button(page, 'Add to the dashboard').click()
  await shows(page, 'Later Added')
}

async function slowPanel(s) {
  const page = await openBoard(s, 'Slow', '&edit=new')
  await field(page, 'Title').fill('First')
  await write(page, 'queue')
  const release = await holdResponse(page)
  await button(page, 'Save').click()
  await field(page, 'Title').fill('Second')
  await button(page, 'Save').dblclick()
  release()
  await shows(page, 'A B C Second')
}

// Ann duplicates a panel, and Bob edits the copy.
async function copies(s) {
  const ann = await openBoard(s, 'Copies')
  await fromMenu(ann, 'A', 'Duplicate')
  await shows(ann, 'A A B C')
  const [bob, cat] = [await open(s, '#/views?name=Copies&edit=1'), await open(s, '#/views?name=Copies&edit=1')]
  await field(cat, 'Title').fill('Cat')
  await field(bob, 'Title').fill('Bob')
  await button(bob, 'Save').click()
  await shows(bob, 'A Bob B C')
  await button(ann, 'Undo the last change').click()
  await sees(ann, 'changed the panel “Bob”')
  await button(cat, 'Save').click()
  await sees(cat, 'changed the panel “Bob”')
  same(await titles(s, 'Copies'), 'A Bob B C')
  await button(cat, 'Save mine anyway').click()
  await shows(cat, 'A Cat B C')
  await fromMenu(cat, 'Cat', 'Edit')
  await field(cat, 'Title').waitFor()
  same(await cat.getByText('is saved.').count(), 0, 'an earlier save is reported beside the form')
}

async function notices(s) {
  const page = await openBoard(s, 'Notices')
  const notice = page.locator('.change-notice')
  const says = (wanted) => eventually(() => notice.innerText(), wanted, 'the notice')
  await page.clock.setFixedTime(Date.now()) // A notice must not end by its age.
  const later = async () => page.clock.setFixedTime(await page.evaluate(() => Date.now() + 1))
  await fromMenu(page, 'A', 'Duplicate')
  await says(/is duplicated/)
  await later()
  await link(page, 'Add a panel').click()
  await field(page, 'Title').fill('D')
  await says('')
  await write(page, 'queue')
  await button(page, 'Save and add another').click()
  await says(/“D” is added/)
  await later()
  await s.go(page, '#/views?name=Notices')
  await button(page, 'Undo the last change').waitFor()
  await says('')
}

const renamed = (s) => eachLook(s, async (page, look) => {
  page.tolerant = true
  const [name, next] = [`Was-${look.name}`, `Is-${look.name}`]
  await storeView(s, name, board('A', 'B', 'C'))
  await s.go(page, `#/views?name=${name}&edit=1`)
  await field(page, 'Title').fill('Mine')
  await storeView(s, name, { ...board('A', 'B', 'C'), name: next })
  await press(page, button(page, 'Save'))
  await button(page, `Save it in “${next}”`).waitFor()
  await look.check('save-renamed')
  await press(page, button(page, `Save it in “${next}”`))
  await shows(page, 'A Mine C')

  await press(page, button(page, 'Reorder'))
  await press(page, button(page, 'Move A down'))
  const theirs = await stored(s, next)
  theirs.panels[0].title = 'Theirs'
  await storeView(s, next, theirs)
  await press(page, button(page, 'Save the order'))
  await shows(page, 'Mine Theirs C')

  await press(page, link(page, 'Settings'))
  await field(page, 'Default step').fill('5m')
  await call(s, 'DELETE', viewPath(next))
  await page.keyboard.press('Enter')
  await press(page, button(page, 'Create the dashboard again'))
  await link(page, 'Settings').waitFor()
  same([await titles(s, next), (await stored(s, next)).step], ['Mine Theirs C', '5m'])
})

async function menus(s) {
  const variables = [{ name: 'host', label: 'host', kind: 'label' }, { name: 'old', label: 'host', kind: 'label', regex: '(stored' }]
  await storeView(s, 'Menus', { variables, panels: [{ title: 'A', queries: ['queue{host="$host"}'] }] })
  const page = await open(s, '#/views?name=Menus&edit=settings')
  const variable = (n) => page.getByRole('group', { name: `Variable ${n}` })
  const rows = [['Of the series', 'rate(queue[5m])', 'needs a selector', 'queue'], ['Regex', '(a', 'of the variable host is invalid', '(?i)(A)']]
  for (const [label, wrong, said, right] of rows) {
    await field(variable(1), label).fill(wrong)
    await button(page, 'Save').click()
    await sees(page, said)
    await field(variable(1), label).fill(right)
  }
  await button(page, 'Add a variable').click()
  await variable(3).getByLabel('Values from').selectOption('list')
  await field(variable(3), 'Name').fill('window')
  await field(variable(3), 'Values').fill('1m, 5m,')
  await button(page, 'Save').click()
  await link(page, 'Settings').click()
  const [host, , list] = (await stored(s, 'Menus')).variables
  same([host.match, host.regex, list.options], ['queue', '(?i)(A)', ['1m', '5m']])
  await button(variable(1), 'Remove').click()
  await sees(page, 'A panel uses $host')
}

async function mistakes(s) {
  const variables = [{ name: 'window', label: '', kind: 'list', options: ['5m'] }]
  await storeView(s, 'Mistakes', { variables, panels: [{ title: 'A', queries: ['broken('] }] })
  const page = await open(s, '#/views?name=Mistakes&edit=0')
  await field(page, 'Title').fill('Still broken')
  await button(page, 'Save').click()
  await fromMenu(page, 'Still broken', 'Edit')
  await write(page, 'rate(queue[$window]) +')
  await button(page, 'Save').click()
  await sees(page, 'does not parse')
  await write(page, 'rate(queue[$window]) * $__interval_ms')
  await button(page, 'Save').click()
  await link(page, 'Settings').click()
  for (const [label, wrong, said, right] of [['Refresh every', '100ms', 'write 1s or more', '1 min'], ['Mark deployments', 'up{', 'does not parse', 'up']]) {
    await field(page, label).fill(wrong)
    await page.keyboard.press('Enter')
    await sees(page, said)
    await field(page, label).fill(right)
  }
  await page.keyboard.press('Enter')
  await link(page, 'Settings').waitFor()
  const { refresh, deployments, panels } = await stored(s, 'Mistakes')
  same([refresh, deployments, panels[0].queries], ['1m', 'up', ['rate(queue[$window]) * $__interval_ms']])
}

// A node of an older release answers like this.
async function olderLeader(s) {
  const page = await openBoard(s, 'Older', '&edit=0')
  const json = { status: 'error', errorType: 'bad_data', error: 'the dashboard is invalid: unknown field "id"; the fields are name, from' }
  await page.route('**/views/Older', (route) => (route.request().method() === 'PUT' ? route.fulfill({ status: 400, json }) : route.fallback()))
  await field(page, 'Title').fill('Mine')
  await button(page, 'Save').click()
  await sees(page, 'Save again when all nodes are upgraded')
  same(await field(page, 'Title').inputValue(), 'Mine')
}

async function bounds(s) {
  const page = await openBoard(s, 'Bounds', '&edit=0')
  await field(page, 'Bad above').fill('70')
  await page.getByRole('combobox', { name: 'Unit' }).focus()
  await page.getByRole('combobox', { name: 'Unit' }).selectOption('ratio')
  await sees(page, '70 means 7000 %')
  same(await field(page, 'Bad above').inputValue(), '70')
  await field(page, 'Bad above').fill('70%')
  await field(page, 'Bad below').fill('10%')
  await page.getByRole('combobox', { name: 'Unit' }).focus()
  await page.getByRole('combobox', { name: 'Unit' }).selectOption('percent')
  await eventually(async () => [await field(page, 'Bad above').inputValue(), await field(page, 'Bad below').inputValue()], ['70%', '10%'], 'the bounds')
  await button(page, 'Save').click()
  await shows(page, 'A B C')
  same((await stored(s, 'Bounds')).panels[0].styles, [{ above: 70, below: 10 }])
}

async function overwritten(s) {
  await storeView(s, 'Made', { ...board('A', 'B'), from: 'now-3h' })
  const page = await open(s, '#/views')
  await button(page, 'Import from Grafana…').click()
  await field(page, 'Or paste JSON').fill(grafanaFile('Made', { refresh: '5m' }))
  await button(page, 'Import the dashboard').click()
  await button(page, 'Overwrite').waitFor()
  await loseResponse(page, () => button(page, 'Overwrite').click())
  await button(page, 'Overwrite').click()
  await sees(page, 'is replaced')
  same(await titles(s, 'Made'), 'Theirs')
  await button(page, 'Undo').click()
  await sees(page, 'The import is undone')
  const { from, refresh } = await stored(s, 'Made')
  same([await titles(s, 'Made'), from, refresh], ['A B', 'now-3h', undefined])
}

async function repeats(s) {
  const targets = [{ expr: 'sum(queue{host=~"$host"})' }]
  await call(s, 'POST', 'api/v1/import/grafana', grafanaFile('Repeats', {
    templating: { list: [{ name: 'host', type: 'query', query: 'label_values(queue, host)', multi: true, current: { value: ['a'] } }] },
    panels: [{ type: 'stat', title: 'Of $host', repeat: 'host', targets }, { type: 'timeseries', title: 'Sum', targets }],
  }))
  const page = await open(s, '#/views?name=Repeats&var-host=b&var-host=c')
  await shows(page, 'Of b Sum')
  const menu = field(page, 'host (repeated panels)')
  same(await menu.locator('option').allInnerTexts(), ['b', 'c'])
  await menu.selectOption('c')
  await shows(page, 'Of c Sum')
}

async function hourlyGauge(s) {
  await importMetrics(s, Array.from({ length: 24 }, (_, i) => `hourly 1 ${Math.floor(Date.now() / 1000) - 3600 * (24 - i)}`))
  await sees(await open(s, '#/rules?expr=hourly>20'), /has gaps, and spans only 23 h/)
}

async function saveAlert(page, fields, name = 'Save alert') {
  for (const [label, text] of Object.entries(fields)) await field(page, label).fill(text)
  await sees(page, /^Would (not )?have fired/)
  await button(page, name).click()
}

async function twoAlerts(s) {
  const page = await open(s, '#/rules?expr=queue')
  await loseResponse(page, () => saveAlert(page, { Threshold: '5', Name: 'One', For: '1h 30m' }))
  await saveAlert(page, {})
  await sees(page, /Saved\..* now edits One/)
  await sees(page, 'Adjust One')
  same((await rules(s, 'alerts'))[0].for, '1h30m')
  await saveAlert(page, { Threshold: '6', Name: 'Two' }, 'Save as a new alert')
  await sees(page, /Saved\..* now edits Two/)

  const release = await holdResponse(page)
  await saveAlert(page, { Threshold: '7' })
  await saveAlert(page, { Threshold: '8' })
  release()
  await sees(page, 'Saved.')
  same(await alerts(s, /One|Two/), ['One: queue > 5', 'Two: queue > 8'])

  // A renamed alert frees its name.
  await saveAlert(page, { Name: 'Three' })
  match(await page.getByRole('dialog').innerText(), /Rename the alert Two to Three.*"resolved".*silence/s)
  await confirm(page)
  await sees(page, /Saved\..* now edits Three/)
  await saveAlert(page, { Name: 'Two', Threshold: '9' }, 'Save as a new alert')
  await sees(page, /Saved\..* now edits Two/)
  same(await alerts(s, /T/), ['Three: queue > 8', 'Two: queue > 9'])

  await field(page, 'Threshold').fill('1,5')
  await sees(page, 'without a comma')
  await saveAlert(page, { Name: '.', Threshold: '1.5' }, 'Save as a new alert')
  await sees(page, /Saved\..* now edits \./)
  await page.reload()
  await saveAlert(page, { Threshold: '2.5' })
  await sees(page, 'Saved.')
  same(await alerts(s, /^\.$/), ['.: queue > 2.5'])
}

async function builtIn(s) {
  const [ann, bob] = [await open(s, '#/alerts?search=HostMemoryLow'), await open(s, '#/alerts?search=HostMemoryLow')]
  for (const page of [ann, bob]) await link(page, 'Adjust').click()
  await field(bob, 'Threshold').fill('13%')
  const address = bob.url()
  await saveAlert(ann, { Threshold: '12%' })
  await sees(ann, 'Saved.')
  await saveAlert(bob, {})
  await sees(bob, 'Somebody has changed the alert HostMemoryLow')
  await button(bob, 'Save mine anyway').click()
  await sees(bob, 'Saved.')
  await s.go(ann, address.slice(s.base.length))
  await eventually(() => field(ann, 'Threshold').inputValue(), '13%', 'the threshold at the old address')
  await button(ann, 'Turn off').click()
  match(await ann.getByRole('dialog').innerText(), /discards the changes/)
  await loseResponse(ann, () => confirm(ann))
  await confirm(ann)
  await ann.waitForURL(/#\/alerts$/)
  same(await alerts(s, /HostMemoryLow/), [])
}

async function manyDashboards(s) {
  const views = Array.from({ length: 2000 }, (_, i) => ({ name: `Team ${i}`, panels: 1, version: 2 + i, changed: '2026-01-01T00:00:00Z' }))
  const page = await s.open()
  await page.route('**/api/v1/views', (route) => route.fulfill({ json: { status: 'success', data: { views } } }))
  await s.go(page, '#/views')
  await button(page, 'Show more dashboards (1,800 left)').click()
  await button(page, 'Show more dashboards (1,600 left)').waitFor()
  await field(page, 'Search dashboards').fill('team 999')
  await link(page, 'Team 999').waitFor()
  ok(await page.locator('.views li').count() === 2, 'the search finds other dashboards than 999 and 1999')
  await page.evaluate(() => { location.hash = '#/status' })
  await field(page, 'Search dashboards').waitFor({ state: 'detached' })
  await page.goBack()
  await link(page, 'Team 999').waitFor()
  same(await field(page, 'Search dashboards').inputValue(), 'team 999')

  await s.go(page, '#/query?e0=queue')
  await button(page, 'Add to dashboard…').click()
  const menu = page.getByRole('combobox', { name: 'Add to' })
  const offers = (wanted) => eventually(() => menu.locator('option').allInnerTexts(), ['a new dashboard', ...wanted], 'the menu')
  await field(page, 'Search dashboards').fill('team 999')
  await offers(['Team 999', 'Team 1999'])
  await menu.selectOption('Team 999')
  await field(page, 'Search dashboards').fill('1777')
  await offers(['Team 999', 'Team 1777'])
  await page.keyboard.press('Enter')
  ok(await menu.evaluate((e) => e === document.activeElement), 'Enter in the search does not lead to the menu')
}

async function list(s) {
  await storeView(s, 'Listed', board('A'))
  const page = await open(s, '#/views')
  await button(page, 'Rename Listed').click()
  await field(page, 'New name').fill('Called')
  await loseResponse(page, () => page.keyboard.press('Enter'))
  await page.keyboard.press('Enter')
  await button(page, 'Delete Called').click()
  await loseResponse(page, () => confirm(page))
  await confirm(page)
  await button(page, 'Undo: “Called” is deleted.').click()
  await link(page, 'Called').waitFor()
}

export const saving = (s) => withThings(s, [
  lostPanel, lostDashboard, slowPanel, copies, notices, renamed, menus, mistakes, olderLeader, bounds, overwritten, repeats, hourlyGauge, twoAlerts, builtIn,
  manyDashboards, list,
])
