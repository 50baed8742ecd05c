// What a page shows belongs to what it asks, also while that changes.
import { e } from './session.mjs'

const constants = (...all) => all.map((n, i) => `e${i}=${e(`vector(${n})`)}`).join('&')

// later holds requests back that were not given up meanwhile.
const later = (page, path, ms) => page.route(path, async (route) => {
  await new Promise((done) => setTimeout(done, ms))
  await route.fallback().catch(() => undefined)
})

// An expression keeps its answer when another is removed, and a link's are asked.
async function answers(s) {
  const page = await s.open()
  const show = (wanted, what) => page.waitForFunction((w) => [...document.querySelectorAll('.legend b')].map((b) => b.textContent).join() === w, wanted)
    .catch(async () => s.problems.push(`${what}: ${await page.locator('.legend b').allInnerTexts()} instead of ${wanted}`))
  await s.go(page, `#/query?${constants(1, 2, 3)}`)
  await show('1,2,3', 'three expressions')
  await page.getByRole('button', { name: 'Remove this expression' }).first().click()
  await show('2,3', 'without the first expression')
  await page.evaluate((to) => { location.hash = to }, `#/query?${constants(4, 5)}`)
  await show('4,5', 'after a link to others')
  await s.go(page, `#/query?${constants(6)}&from=now-1m&step=1d`)
  await show('6', 'a range without a step')
  await page.context().close()
}

// A refresh does not give up what takes longer than the time between two.
async function refresh(s) {
  const page = await s.open()
  await later(page, '**/api/v1/query_range', 7000)
  await page.goto(`${s.base}#/query?${constants(1)}&refresh=5s`)
  await page.locator('.legend b').first().waitFor({ timeout: 15000 }).catch(() => s.problems.push('a refresh ends a slow query before its answer'))
  await page.context().close()
}

// Only what was looked at can be deleted.
async function deletion(s) {
  const page = await s.open()
  await s.go(page, '#/storage')
  await later(page, '**/deletions/preview', 1000)
  const selector = page.getByLabel('Series', { exact: true })
  await selector.fill('demo_old')
  const asked = page.waitForResponse(/preview/)
  await page.getByRole('button', { name: 'Preview deletion' }).click()
  await selector.fill('up')
  await asked
  await page.getByRole('status', { name: 'Working' }).waitFor({ state: 'detached' })
  s.check((await page.getByRole('button', { name: /^Delete samples/ }).count()) === 0, 'series can be deleted that nobody has looked at')
  await page.getByRole('button', { name: 'Preview deletion' }).click()
  await page.getByRole('button', { name: /^Delete samples/ }).waitFor()
  await page.getByLabel('To', { exact: true }).fill('now-1h')
  await page.getByRole('button', { name: /^Delete samples/ }).waitFor({ state: 'detached' })
  await page.context().close()
}

// A metric does not have the labels of the one before it.
async function metric(s) {
  const page = await s.open()
  await s.go(page, '#/explore?metric=shop_requests_total&range=7d')
  await page.locator('.breakdown .open', { hasText: 'service' }).waitFor()
  await later(page, /api\/v1\/labels/, 1000)
  await page.getByLabel('Find a metric').fill('demo_old')
  await page.locator('.overview .open', { hasText: 'demo_old' }).click()
  await page.getByRole('heading', { name: 'demo_old' }).waitFor()
  s.check((await page.locator('.breakdown .open').count()) === 0, 'a metric is shown with the labels of another')
  await page.context().close()
}

// The ledger is sorted by the server, which has more than the page asks for.
async function ledger(s) {
  const page = await s.open()
  await s.go(page, '#/queries')
  const asked = page.waitForRequest(/query_ledger\?.*sort=count/)
  await page.locator('select').last().selectOption('count')
  await asked.catch(() => s.problems.push('the queries asked most often are looked for among those that took long'))
  await page.context().close()
}

// An expression may be longer than an address.
async function long(s) {
  const page = await s.open()
  await s.go(page, `#/query?e0=${e('sum(up)' + '\n'.repeat(30000) + '+ 1')}&v0=plan`)
  await page.locator('.operator').first().waitFor().catch(() => s.problems.push('a long expression has no plan'))
  await page.context().close()
}

export async function state(s) {
  for (const part of [answers, refresh, deletion, metric, ledger, long]) await part(s)
}
