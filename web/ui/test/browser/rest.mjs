// Explore, cardinality, storage and targets: what can be done there.
import { pages } from './pages.mjs'

async function explore(s) {
  const page = await s.open()
  await s.go(page, '#/explore')
  await page.getByLabel('Find a metric').fill('packed wait')
  await page.locator('.overview .open').first().click()
  await page.getByRole('heading', { name: 'shop_queue_length' }).waitFor()
  await page.getByLabel('Find a metric').fill('shprqt')
  await page.locator('.overview .open', { hasText: 'shop_requests_total' }).click()
  await page.locator('.breakdown .open', { hasText: 'service' }).waitFor()
  await page.locator('.chart .legend b').first().waitFor() // a graph of it is there at once
  await page.getByRole('link', { name: 'Graph it' }).click()
  await page.locator('.panel .legend b').first().waitFor()
  s.check(decodeURIComponent(page.url()).includes('rate(shop_requests_total'), 'a counter is not graphed as a rate')
  for (const [name, wanted] of [['shop_request_seconds_bucket', /histogram_quantile\(0\.99,\+sum\+by\+\(le\)/], ['shop_rpc_duration_seconds', /histogram_quantile\(0\.99,\+sum\(rate/], ['shop_queue_length', /e0=avg\(shop_queue_length\)/]]) {
    await s.go(page, `#/explore?metric=${name}`)
    await page.getByRole('link', { name: 'Graph it' }).click()
    await page.locator('.panel .legend b').first().waitFor()
    s.check(wanted.test(decodeURIComponent(page.url())), `${name} is graphed as ${decodeURIComponent(page.url())}`)
  }
  await page.context().close()
}

// From what has many series or bytes, down to what it is made of.
async function cardinality(s) {
  const page = await s.open()
  for (const [card, where] of [['Metrics with the most series', '#/explore'], ['Labels with the most values', '#/query'], ['Label pairs with the most series', '#/query'], ['New in the last hour, by metric', '#/query']]) {
    await s.go(page, '#/cardinality')
    await page.locator('.card', { has: page.getByRole('heading', { name: card }) }).locator('.bars button').first().click()
    await page.waitForFunction((w) => location.hash.startsWith(w), where)
    await page.locator(where === '#/query' ? '.panel tbody tr' : '.breakdown .open').first().waitFor()
  }
  await page.context().close()
}

async function targets(s) {
  const page = await s.open()
  await s.go(page, '#/targets')
  await page.locator('.state').first().waitFor()
  s.check((await page.locator('.state.down').count()) === 1, 'the target that is not there is not down')
  await page.getByLabel('Health').selectOption('up')
  s.check((await page.locator('.state.down').count()) === 0 && (await page.locator('.state.up').count()) === 1, 'the choice of a health changes nothing')

  const activeTargets = Array.from({ length: 5000 }, (_, i) => ({ labels: { pod: `p${i}` }, scrapePool: 'pods', scrapeUrl: `pod-${i}`, health: i === 4321 ? 'down' : 'up', lastError: '', lastScrape: '', lastScrapeDuration: 0 }))
  await page.route(/api\/v1\/targets\?/, (route) => route.fulfill({ json: { status: 'success', data: { activeTargets } } }))
  await s.go(page, '#/targets')
  await page.getByRole('button', { name: 'Show more' }).click()
  const rows = await page.getByRole('region', { name: 'Targets', exact: true }).locator('tbody tr').allInnerTexts()
  s.check(rows.length === 200 && rows[0].includes('pod-4321'), `${rows.length} of 5,000 targets are drawn, first ${rows[0]}`)
  await page.getByLabel('Search targets').fill('p4999')
  await page.getByText('pod-4999').waitFor()
  await page.context().close()
}

async function storage(s) {
  const page = await s.open()
  await s.go(page, '#/storage')
  await page.getByRole('button', { name: 'Compact now' }).click()
  await page.getByText('samples compacted').waitFor()
  await fetch(s.base + 'api/v1/admin/tsdb/downsample', { method: 'POST' }) // the job takes up to a minute to begin
  await page.locator('.lanes .lane').nth(3).waitFor()
  s.check((await page.locator('.remarks li').count()) > 2, 'nothing is said of health')
  s.check((await page.getByRole('region', { name: 'Partitions' }).locator('tbody tr').count()) > 8, 'there are few partitions')

  // Deleting a series, after a look.
  await page.getByLabel('Series', { exact: true }).fill('go_gc_duration_seconds_count')
  await page.getByRole('button', { name: 'Preview deletion' }).click()
  await page.getByRole('button', { name: /^Delete samples/ }).click()
  await page.getByRole('button', { name: 'Delete permanently' }).click()
  await page.getByRole('region', { name: 'Deletions' }).getByText('done').first().waitFor()

  // What retention would remove: by the policies in force, by others, by a mistake.
  const retention = page.getByRole('region', { name: 'Retention' })
  await page.getByRole('button', { name: 'Preview retention' }).click()
  await retention.getByText('all series').waitFor()
  s.check((await retention.locator('tbody tr').count()) === 1, 'the policies in force are not one')
  await page.getByLabel('Other policies').fill('- {match: demo_old, keep: 1d}')
  await page.getByRole('button', { name: 'Preview these policies' }).click()
  await retention.getByText('demo_old').waitFor()
  const cells = await retention.locator('tbody tr').first().locator('td').allInnerTexts()
  s.check(cells.slice(0, 2).join() === 'demo_old,1d' && Number(cells[4]) >= 1, `the policy says ${cells.join()}`)
  page.tolerant = true
  await page.getByLabel('Other policies').fill('- {match: up, keep: 0}')
  await page.getByRole('button', { name: 'Preview these policies' }).click()
  await page.getByText('keeps nothing').waitFor()
  await page.context().close()
}

async function status(s) {
  const page = await s.open()
  await s.go(page, pages.status)
  for (const part of ['Memory limit', 'Goroutines', 'scrape_interval: 2s', 'query.max-samples', 'storage.path']) await page.locator('main', { hasText: part }).waitFor()
  await page.context().close()
}

export async function rest(s) {
  for (const part of [storage, explore, cardinality, targets, status]) await part(s)
}
