// Texts that others wrote, in labels and queries, stay texts; damage is told where there is some.
import { e } from './session.mjs'

const turned = '\u202ezzz'

async function send(base) {
  const now = Date.now()
  const lines = Array.from({ length: 60 }, (_, i) => JSON.stringify({
    metric: { __name__: 'demo_texts', a: turned + i, b: `zzz${i}`, 'x=y': '1=2' }, values: [i, i], timestamps: [now - 60000, now],
  }))
  const answer = await fetch(base + 'api/v1/import', { method: 'POST', body: lines.join('\n') })
  if (!answer.ok) throw new Error(`import: ${answer.status} ${await answer.text()}`)
}

// A mark of direction does not turn what follows it, and nothing is hidden by it.
async function marks(s, page) {
  for (const view of ['graph', 'table', 'json']) {
    await s.go(page, `#/query?e0=${e('demo_texts < 3')}&v0=${view}&from=now-5m`)
    await page.getByText('\\u202ezzz').first().waitFor()
    s.check(!(await page.locator('main').innerText()).includes('\u202e'), `${view}: a label turns the text behind it`)
  }
}

// The same holds where the pages list labels by themselves.
async function lists(s, page) {
  await s.go(page, '#/explore?metric=demo_texts')
  await page.getByText('\\u202ezzz').first().waitFor()
  s.check(!(await page.locator('main').innerText()).includes('\u202e'), 'explore: a label turns the text behind it')
}

// A pair whose label name has a = in it leads to its series.
async function pairs(s, page) {
  await s.go(page, '#/cardinality')
  await page.getByLabel('Rows').selectOption('500')
  await page.locator('.card', { has: page.getByRole('heading', { name: 'Label pairs with the most series' }) }).locator('.bars button', { hasText: 'x=y=1=2' }).click()
  await page.locator('.panel tbody tr', { hasText: 'demo_texts' }).waitFor()
}

// A long query (the server keeps 4 KiB of it) leaves room for the others, and is shown whole when asked.
async function long(s, page) {
  const query = `demo_texts{b!="${'long '.repeat(820)}"}`
  const answer = await fetch(`${s.base}api/v1/query?query=${e(query)}`)
  s.check(answer.ok, `a query of 4 KiB is answered ${answer.status}`)
  await s.go(page, '#/queries')
  const row = page.getByRole('region', { name: 'Ledger' }).locator('tbody tr', { hasText: /long long.*Show all 4,0/ })
  const high = async () => (await row.boundingBox()).height
  s.check((await high()) < 300, `a query of 4 KiB is ${await high()} pixels high`)
  await row.getByRole('button').click()
  await page.getByRole('button', { name: 'Show less' }).waitFor()
  s.check((await page.locator('.long code').allInnerTexts()).some((text) => text.length > 4000), 'a long query is not shown whole')
}

async function damage(s, page) {
  await s.go(page, '#/status')
  await page.getByRole('region', { name: 'Memory' }).getByText('queries', { exact: true }).waitFor()
  s.check((await page.getByRole('heading', { name: 'Damaged data' }).count()) === 0, 'damage is told where there is none')
  await page.route('**/metrics', (route) => route.fulfill({ body: 'varve_tsdb_damaged_rows_total 12\nvarve_kv_set_aside_bytes 4096\n' }))
  const part = { tenant: 0, generation: 3, resolution: 'raw', start: Date.UTC(2026, 2, 1), part: 'samples' }
  await page.route('**/api/v1/status/tsdb/blocks', (route) => route.fulfill({ json: { status: 'success', data: { blocks: [], damage: { parts: [part], blocks: [], setAsideBytes: 4096 } } } }))
  await s.go(page, '#/status')
  await page.getByText('12 damaged rows').waitFor()
  await page.getByRole('region', { name: 'Damaged partitions' }).getByText('some samples').waitFor()
  await s.shoot(page, 'damage', { fullPage: true })
}

export async function texts(s) {
  await send(s.base)
  const page = await s.open()
  for (const part of [marks, lists, pairs, long, damage]) await part(s, page)
  await page.context().close()
}
