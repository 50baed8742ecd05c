// The one way to destroy, on every page: it asks first or has Undo, names what it will touch, touches just that, and acts once.
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { places } from './destroyers.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const button = (within, name) => within.getByRole('button', { name, exact: true })
const reads = /\/api\/v1\/(query|series|label|format_query|parse_query|rules\/replay|admin\/deletions\/preview)|dry_run/

// doubleClick stays at its point, where the second click meets whatever has come there.
async function doubleClick(page, control) {
  await control.click({ trial: true })
  const { x, y, width, height } = await control.boundingBox()
  await page.mouse.move(x + width / 2, y + height / 2)
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount })
    await page.mouse.up({ clickCount })
    await sleep(250)
  }
}

// secondClick is the end of a double click whose first half has opened a dialog below the pointer.
async function secondClick(page, control) {
  await control.hover()
  await page.mouse.down({ clickCount: 2 })
  await page.mouse.up({ clickCount: 2 })
}

async function tryPlace(s, { fill, address, before, opener, names, left, undoes }) {
  const page = await s.open()
  page.tolerant = true // A refresh may meet what was just deleted.
  page.setDefaultTimeout(10000)
  await fill(s, page)
  await s.go(page, address)
  await before?.(page)
  const writes = []
  page.on('request', (r) => r.method() !== 'GET' && !reads.test(r.url()) && writes.push(`${r.method()} ${r.url()}`))
  page.on('dialog', (native) => native.dismiss())
  const stays = (wanted, when) => eventually(() => left(s), wanted, `what is left ${when}`, 10000)
  await stays(['doomed', 'spared'], 'at first')

  await doubleClick(page, opener(page))
  if (!undoes) {
    const dialog = page.getByRole('dialog')
    if (writes.length > 0) throw new Error(`it acts without a question: ${writes}`)
    const question = await dialog.locator('.question').innerText()
    if (!question.includes(names ?? 'doomed')) throw new Error(`the question does not name what it touches: ${question}`)
    for (const met of await dialog.getByRole('button').all()) await secondClick(page, met)
    if (writes.length > 0 || !await dialog.isVisible()) throw new Error('a button of the dialog takes the second half of a double click')
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
    await opener(page).click()
    await dialog.waitFor()
    await page.keyboard.press('Enter') // as a key that is held down
    await dialog.waitFor({ state: 'detached' })
    if (writes.length > 0) throw new Error(`Escape or Enter acts: ${writes}`)
    await opener(page).click()
    await doubleClick(page, dialog.getByRole('button').last())
    await dialog.waitFor({ state: 'detached' })
  }
  await stays(['spared'], 'afterwards')
  if (writes.length !== 1) throw new Error(`it does not act once: ${writes}`)
  if (undoes) {
    await page.getByRole('button', { name: /^Undo/ }).first().click()
    await stays(['doomed', 'spared'], 'after Undo')
  }
}

async function everyPlace(s) {
  for (const [name, place] of Object.entries(places)) {
    await tryPlace(s, place).catch((e) => s.problems.push(`${name}: ${e.message.split('\n').slice(0, 3).join(' ')}`))
    for (const context of s.browser.contexts()) await context.close()
  }
}

// noPlaceIsLeftOut reads the source, so that a new button which destroys has to enter the list.
async function noPlaceIsLeftOut(s) {
  const source = new URL('../../src/', import.meta.url)
  const tried = new Set([...Object.values(places).map((p) => p.source), 'shared/action.tsx', 'shared/leaving.ts'])
  const spareData = ['metrics/query/panel.tsx'] // Its Cancel ends the page's own request.
  for (const file of readdirSync(source, { recursive: true }).filter((name) => /\.tsx?$/.test(name))) {
    const text = readFileSync(new URL(file, source), 'utf8')
    s.check(!/ danger[ \n]|"danger"/.test(text) || [...tried, ...spareData].includes(file), `${file} destroys something, and is not tried`)
    s.check(!/(?<![.\w]|async )confirm\(/.test(text) || file === 'shared/leaving.ts', `${file} asks in a way of its own`)
  }
}

async function buttonStaysUnderThePointer(s) {
  const page = await s.open()
  let release
  const released = new Promise((resolve) => { release = resolve })
  await s.go(page, '#/alerts?search=HostCPUBusy')
  await page.route('**/query_range*', (route) => released.then(() => route.fallback()))
  await page.getByRole('link', { name: 'Adjust' }).first().click()
  const first = await button(page, 'Turn off').boundingBox()
  release()
  await page.getByText('The graph has no values').waitFor()
  s.check((await button(page, 'Turn off').boundingBox()).y === first.y, 'the graph of an alert moves Turn off')
}

const preview = async (page, selector) => {
  await page.getByLabel('Series', { exact: true }).fill(selector)
  await button(page, 'Preview deletion').click()
  return page.getByRole('region', { name: 'Deletion preview' })
}
const stored = async (s, metric) =>
  (await (await fetch(`${s.base}api/v1/query?query=sum(count_over_time(${metric}[9d]))`)).json()).data.result[0]?.value[1]

async function timesReadAlike(s) {
  const day = new Date(Date.now() - 2 * 86400e3).toISOString().slice(0, 10)
  const start = Date.parse(day) / 1000
  await importMetrics(s, Array.from({ length: 96 }, (_, i) => `depot 1 ${start + 900 + i * 1800}`))
  const page = await s.open({ timezoneId: 'UTC' })
  for (const address of ['#/query?e0=depot', '#/explore', '#/storage']) {
    await s.go(page, address)
    for (const [label, text] of [['From', `${day} 14:00`], ['To', '15:00']]) {
      await page.getByLabel(label, { exact: true }).fill(text)
      await page.keyboard.press('Tab')
    }
    await eventually(() => page.getByLabel('To', { exact: true }).inputValue(), `${day} 15:00:00`, `To at ${address}`, 5000)
  }
  await (await preview(page, 'depot')).getByRole('button').click()
  await page.getByText(`Delete 2 samples in 1 series of depot, from ${day} 14:00:00 to ${day} 15:00:00?`).waitFor()
  await button(page, 'Delete permanently').click()
  await eventually(() => stored(s, 'depot'), '94', 'the samples that are left')
  await page.getByRole('region', { name: 'Deletions' }).getByText(`from ${day} 14:00:00 to ${day} 15:00:00`).waitFor()
  await page.getByRole('region', { name: 'Partitions' }).getByText('anonymous').first().waitFor()
}

async function deletionEndsWithItsPreview(s) {
  const now = Math.floor(Date.now() / 1000)
  await importMetrics(s, [`crate{n="1"} 1 ${now - 120}`, `crate{n="2"} 1 ${now - 60}.123`])
  const page = await s.open()
  await s.go(page, '#/storage')
  const offer = (await preview(page, 'crate')).getByRole('button')
  await offer.waitFor()
  await importMetrics(s, [`crate{n="later"} 1 ${now - 1}`, `crate{n="backfilled"} 1 ${now - 90}`])
  await offer.click()
  await button(page, 'Delete permanently').click({ timeout: 5000 })
  await page.getByText('more series since the preview: 3 in all').waitFor()
  s.check(await stored(s, 'crate') === '4', 'a series that the preview did not show is deleted')
  await button(page, 'Cancel').click()
  await offer.click()
  await button(page, 'Delete permanently').click()
  await eventually(() => stored(s, 'crate'), '1', 'the sample from after the preview')
}

async function silenceOfTwoPeople(s) {
  const manager = (path, options) => fetch(`${s.base}alertmanager/api/v2/${path}`, options).then((r) => r.json().catch(() => null))
  const post = (silence) => manager('silences', { method: 'POST', body: JSON.stringify(silence) })
  const end = Date.now() + 3600e3
  const { silenceID } = await post({ matchers: [{ name: 'job', value: 'shared', isRegex: false }], startsAt: new Date(), endsAt: new Date(end), createdBy: 'b', comment: 'work' })
  const read = () => manager(`silence/${silenceID}`)
  const page = await s.open()
  await s.go(page, '#/alerts')
  const extend = button(page.locator('.alert', { hasText: 'job="shared"' }), 'Extend')
  await extend.click()
  await page.getByLabel('Longer by').fill('9999y')
  await page.getByText('within 100 years').waitFor({ timeout: 5000 })
  await page.getByLabel('Longer by').fill('1 h 30 min')
  await post({ ...await read(), endsAt: new Date(end + 8 * 3600e3) })
  await button(page, 'Extend silence').click()
  await button(page, 'Extend anyway').click()
  await eventually(async () => (Date.parse((await read()).endsAt) - end) / 3600e3, 9.5, 'the hours of both')

  await extend.click()
  await manager(`silence/${silenceID}`, { method: 'DELETE' })
  await button(page, 'Extend silence').click()
  await page.getByText('This silence has ended').waitFor()
  s.check(!(await manager('silences')).some((one) => one.comment === 'work' && one.status.state !== 'expired'), 'an ended silence is back')
  await button(page, 'Cancel').click()
  await page.getByText('Ended silences').click()
  await page.locator('.ended').getByText('job="shared"').waitFor()
}

const files = {
  'varve.yml': 'global: {evaluation_interval: 1s}\n',
  'alertmanager.yml': 'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n',
}
const flags = () => ['--config.file=varve.yml', '--alertmanager.config.file=alertmanager.yml', '--web.enable-admin-api', '--rules.host-alerts']

export const destroy = (s) => withServer(s, { files, flags }, [
  noPlaceIsLeftOut, everyPlace, buttonStaysUnderThePointer, timesReadAlike, deletionEndsWithItsPreview, silenceOfTwoPeople,
])
