// Gaps in a graph, in an alert and on the status page. A restore makes a lost one. A pending one
// needs a long outage, so the test adds it to the responses.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { eachLook, press } from './looks.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

const varve = (...args) => promisify(execFile)(process.env.BINARY, args)
const button = (page, name) => page.getByRole('button', { name, exact: true })
const graph = '#/query?e0=orders&from=now-1h'

async function addCut(page) {
  const cut = { id: 'c0', cause: 'cut', state: 'away', min: Date.now() - 45 * 60e3, max: Date.now() - 30 * 60e3, text: 'region us does not respond' }
  const sentence = `samples may be missing: ${cut.text}`
  const amend = (path, change) => page.route(`**/api/v1/${path}`, async (route) => {
    const response = await route.fetch()
    const [json, headers] = [await response.json(), { 'x-varve-gaps': response.headers()['x-varve-gaps'] ?? '' }]
    change(json, headers)
    await route.fulfill({ json, headers })
  })
  await amend('query_range', (json, headers) => {
    json.warnings = [sentence]
    headers['x-varve-gaps'] += `, id=c0;cause=cut;state=away;min=${cut.min};max=${cut.max}`
  })
  await amend('gaps', (json) => json.data.gaps.push(cut))
  await page.route('**/admin/gaps/c0/accept', (route) => route.fulfill({ json: Object.assign(cut, { state: 'lost', accepted: true }) }))
}

const shown = (s) => eachLook(s, async (page, look) => {
  await addCut(page)
  await s.go(page, graph)
  await eventually(() => page.getByRole('list', { name: 'Gaps' }).innerText(), /Restore: lost.*Region link down: source unreachable\s+from/s, 'the key')
  const [area, band] = await Promise.all(['.u-over', '.shading .away'].map((selector) => page.locator(selector).boundingBox()))
  s.check([band.x - area.x, band.width].every((n) => Math.abs(n / area.width - 0.25) < 0.02), 'the band is not the second quarter of the graph')
  s.check(await page.getByText('samples may be missing').count() === 2, 'two gaps do not have two sentences')
  await look.check('gaps-graph')

  await press(page, page.getByRole('link', { name: 'Region link down: source unreachable' }))
  await press(page, button(page, 'Accept…'))
  await look.check('gaps-list')
  await press(page, button(page, 'Accept the gap'))
  await button(page, 'Reopen…').waitFor()

  await s.go(page, '#/alerts')
  await page.getByText('In a gap: samples may be missing').waitFor()
  s.check(await page.getByText('samples may be missing').count() === 1, 'an alert repeats the sentence of its rule')
  await page.locator('.shading .away').waitFor()
  await look.check('gaps-alert')
  await page.unrouteAll({ behavior: 'ignoreErrors' })
})

async function forgotten(s) {
  const page = await s.open()
  await s.go(page, '#/status')
  await press(page, button(page, 'Forget…'))
  await press(page, button(page, 'Forget the gap'))
  await page.getByText('No gaps were found').waitFor()
  await s.go(page, graph)
  await page.locator('.legend').waitFor()
  s.check(await page.locator('.shading').count() === 0, 'a forgotten gap is shaded')
}

export async function gaps(s) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-gaps-'))
  const [backups, restored] = [join(folder, 'backups'), `--storage.path=${join(folder, 'data')}`]
  async function restore(s) {
    const now = Math.floor(Date.now() / 1000)
    await importMetrics(s, Array.from({ length: 80 }, (_, i) => `orders ${50 + 9 * Math.sin(i / 5)} ${now + 60 * (i - 60)}`))
    await varve('backup', `--url=${s.base}`, `--to=${backups}`)
    await varve('restore', `--from=${backups}`, restored)
  }
  const files = {
    'varve.yml': 'global: {evaluation_interval: 1s}\nrule_files: [rules.yml]',
    'rules.yml': 'groups: [{name: shop, rules: [{alert: ManyOrders, expr: "last_over_time(orders[1h]) > 10"}]}]',
  }
  try {
    await withServer(s, { flags: () => ['--web.enable-admin-api'] }, [restore])
    await withServer(s, { flags: () => ['--web.enable-admin-api', '--config.file=varve.yml', restored], files }, [shown, forgotten])
  } finally {
    rmSync(folder, { recursive: true })
  }
}
