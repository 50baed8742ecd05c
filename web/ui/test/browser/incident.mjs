// An incident of last week: short-lived series are found and deleted, at a desk and on a phone.
import { inspect, views } from './pages.mjs'

const day = 86_400_000
const midnight = Math.floor(Date.now() / day) * day
const date = (daysAgo) => new Date(midnight - daysAgo * day).toISOString().slice(0, 10)
const times = (n, line) => Array.from({ length: n }, (_, i) => line(i))

async function send(s, path, lines = []) {
  const answer = await fetch(s.base + 'api/v1/' + path, { method: 'POST', body: lines.map((line) => line + '\n').join('') })
  if (!answer.ok) throw new Error(`${path}: ${answer.status} ${await answer.text()}`)
}

// Six series live for 15 days. Eight days ago, and half an hour ago, many had a single sample.
async function fill(s) {
  await send(s, 'import/prometheus', times(15 * 24 * 6, (i) => `depot_celsius{job="depot",room="${i % 6}"} ${Math.sin(i)} ${midnight - 15 * day + Math.floor(i / 6) * 3_600_000}`))
  await send(s, 'import/prometheus', times(900, (i) => `checkout_attempts_total{job="checkout",session_id="s${1000 + i}"} 1 ${midnight - 8 * day + i * 1000}`))
  await send(s, 'admin/tsdb/seal')
  await send(s, 'admin/tsdb/downsample')
  await send(s, 'import/prometheus', times(400, (i) => `batch_done{run_id="r${i}"} 1 ${Date.now() - 1_800_000}`))
}

const firstRow = (page, table, text) => page.getByRole('table', { name: table, exact: true }).locator('tbody tr').first().filter({ hasText: text })
const result = (page, text) => page.locator('.panel tbody tr', { hasText: text }).first().waitFor()

async function culprit(s, page) {
  await s.go(page, '#/cardinality')
  await page.locator('.days button', { hasText: date(8).slice(5) }).click()
  await firstRow(page, 'Metrics', 'checkout_attempts_total').waitFor()
  await page.getByRole('button', { name: 'The day before' }).click()
  for (const [table, found] of [['Metrics', 's1000'], ['Labels', /s1\d{3}/], ['Label pairs', '900']]) {
    await firstRow(page, table, '+900').getByRole('link').click()
    await result(page, found)
    await page.goBack()
  }
  await firstRow(page, 'Metrics', '+900').getByRole('button').click()
  await page.getByRole('table', { name: 'Metrics' }).getByText('depot_celsius').waitFor({ state: 'detached' })
  await firstRow(page, 'Labels', 'session_id').getByRole('button').click()
  await page.reload()
  await firstRow(page, 'Values of session_id', 'session_id=s1').waitFor()

  // A day later the series are gone, and the link leads to the day that has them.
  await s.go(page, `#/cardinality?compare=${date(8)}`)
  await page.getByLabel('Date', { exact: true }).fill(date(7))
  await page.locator('.facts').getByText('−900').first().waitFor()
  await firstRow(page, 'Metrics', '−900').getByRole('link').click()
  await result(page, 's1000')

  await s.go(page, '#/cardinality?limit=50')
  await page.locator('.card', { hasText: 'Encoded samples by metric' }).getByText('depot_celsius').click()
  await firstRow(page, 'Labels', 'room').waitFor()
  await page.locator('.card', { hasText: 'Labels with the most new values' }).getByText('run_id').click()
  await result(page, /r\d+/)
  await page.goBack() // imported series are new in memory, but their samples are old
  await page.locator('.card', { hasText: 'New in the last hour, by metric' }).getByText('checkout_attempts_total').click()
  await result(page, 's1000')
}

async function selector(s, page) {
  await s.go(page, `#/cardinality?date=${date(8)}`)
  page.tolerant = true
  for (const [text, shown] of [['{job="depot"}', firstRow(page, 'Metrics', 'depot_celsius')], ['nothing', page.getByText('No series of this selector')], ['{job=', page.locator('.problem')]]) {
    await page.getByLabel('Selector').fill(text)
    await page.keyboard.press('Enter')
    await shown.waitFor()
  }
  page.tolerant = false
}

async function preview(page, text) {
  await page.getByLabel('Series', { exact: true }).fill(text)
  await page.getByRole('button', { name: 'Preview deletion' }).click()
  const shown = page.getByRole('region', { name: 'Deletion preview' })
  await shown.waitFor()
  return shown
}

// onScreen checks that something can be read without scrolling sideways.
export async function onScreen(s, locator, what) {
  const box = await locator.boundingBox()
  s.check(box !== null && box.x >= 0 && box.x + box.width <= locator.page().viewportSize().width, `${what} is off the screen: ${JSON.stringify(box)}`)
}

async function looks(s, view) {
  const page = await s.open({ ...views[view], bypassCSP: true })
  await s.go(page, `#/cardinality?date=${date(8)}&compare=${date(9)}`)
  await onScreen(s, firstRow(page, 'Labels', '+900').getByRole('link'), `the link of a label (${view})`)
  await inspect(s, page, 'incident-days', view)
  await s.go(page, '#/storage')
  await onScreen(s, page.getByRole('region', { name: 'Partitions' }).getByText(/^[\d.]+ [KM]iB$/).first(), `the size of a partition (${view})`)
  for (const name of ['WAL', 'Ballast']) await onScreen(s, page.locator('.folder tr', { has: page.getByText(name, { exact: true }) }).locator('.number'), `${name} (${view})`)
  const shown = await preview(page, '{job="checkout"}')
  s.check((await shown.locator('li').count()) === 10 && (await shown.innerText()).includes('and 890 more'), 'the preview does not name ten series of 900')
  await inspect(s, page, 'incident-deletion', view)
  await s.go(page, '#/targets')
  await onScreen(s, page.getByText('connection refused'), `the reason why a target is down (${view})`)
  await s.shoot(page, `incident-targets-${view}`)
  await page.context().close()
}

async function deletion(s, page) {
  await s.go(page, '#/storage')
  await page.getByLabel('To', { exact: true }).fill('now')
  const counted = page.waitForRequest(/deletions\/preview/)
  const facts = await (await preview(page, 'depot_celsius')).locator('dd').allInnerTexts()
  s.check(facts[0] === '6' && facts[1] === '2,160' && /KiB$/.test(facts[2]), `the preview says ${facts}`)
  const deleted = page.waitForRequest(/delete_series/)
  await page.getByRole('button', { name: /^Delete samples of 6 series/ }).click()
  await page.getByRole('button', { name: 'Delete permanently' }).click()
  s.check((await counted).postData() === (await deleted).postData(), 'the deletion has another range than its preview')
  await page.getByRole('region', { name: 'Deletions' }).getByText('2,160', { exact: true }).waitFor()
  s.check((await (await preview(page, 'depot_celsius')).getByRole('button').count()) === 0, 'a deletion of nothing is offered')
}

export async function incident(s) {
  await fill(s)
  const page = await s.open({ timezoneId: 'America/Los_Angeles' })
  await culprit(s, page)
  await selector(s, page)
  for (const view of Object.keys(views)) await looks(s, view)
  await deletion(s, page)
  await page.context().close()
}
