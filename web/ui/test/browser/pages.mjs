// Every page in both colours and at the width of a telephone: no serious fault of
// accessibility, nothing wider than the screen.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { troubled } from './cluster.mjs'
import { slow } from './data.mjs'
import { e } from './session.mjs'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

const query = (...panels) => '#/query?' + panels.map((p, i) => Object.entries({ e: p.expr, v: p.view, d: p.drawing, u: p.unit, x: p.exemplars }).filter(([, v]) => v !== undefined).map(([k, v]) => `${k}${i}=${e(v)}`).join('&')).join('&')

export const classic = query({ expr: 'sum by (le) (rate(shop_request_seconds_bucket[1m]))', drawing: 'heatmap', unit: 'seconds' }) + '&from=now-1h'
export const native = query({ expr: 'sum(rate(shop_rpc_duration_seconds[1m]))', drawing: 'heatmap', exemplars: '1' }) + '&from=now-1h'
const requests = { expr: 'sum by (service) (rate(shop_requests_total[5m]))' }

export const pages = {
  query: query(requests, { expr: 'histogram_quantile(0.99, sum by (le) (rate(shop_request_seconds_bucket[5m])))' }) + '&from=now-3h',
  stacked: query({ ...requests, drawing: 'stacked' }, { expr: 'shop_stock_bytes', drawing: 'stacked' }) + '&from=now-3h',
  heatmap: classic,
  native,
  exemplars: query({ expr: 'histogram_quantile(0.9, sum by (le) (rate(shop_request_seconds_bucket[5m])))', exemplars: '1' }) + '&from=now-30m',
  table: query({ expr: 'shop_requests_total', view: 'table' }),
  'long labels': query({ expr: 'demo_container_bytes' }, { expr: 'demo_container_bytes', view: 'table' }) + '&from=now-15m',
  plan: query({ ...requests, view: 'plan' }) + '&from=now-3h',
  json: query({ ...requests, view: 'json' }) + '&from=now-15m',
  mistake: query({ expr: 'sum by (service) (rate(shop_requests_total[5m])' }),
  empty: query({ expr: '' }),
  first: '',
  views: '#/views',
  changed: '#/changed',
  refused: '#/refused',
  keys: '#/keys',
  topics: '#/topics',
  explore: '#/explore?search=shop&metric=shop_request_seconds_bucket',
  cardinality: '#/cardinality',
  storage: '#/storage',
  queries: '#/queries',
  targets: '#/targets',
  alone: '#/cluster',
  cluster: '#/cluster',
  status: '#/status',
}

// prepare fills what is empty until somebody asks, and may return how to end it.
const prepare = {
  async storage(page) {
    await page.getByLabel('Other policies').fill('- {match: demo_old, keep: 1d}\n- {match: \'{__name__=~"shop_.*"}\', keep: 2d}')
    await page.getByRole('button', { name: 'Preview these policies' }).click()
    await page.getByRole('region', { name: 'Retention' }).locator('tbody tr').first().waitFor()
  },
  async queries(page, s) {
    const [now, end] = [Date.now() / 1000, new AbortController()]
    const asked = fetch(`${s.base}api/v1/query_range?${new URLSearchParams({ query: slow, start: now - 10800, end: now, step: 1 })}`, { signal: end.signal }).catch(() => undefined)
    await page.locator('.running progress').waitFor()
    return () => { end.abort(); return asked }
  },
  async empty(page) {
    await page.getByRole('button', { name: 'History', exact: true }).click()
    await page.locator('.pick').nth(3).waitFor()
  },
  async cluster(page) {
    const asked = '**/status/cluster'
    await page.route(asked, (route) => route.fulfill({ json: { status: 'success', data: troubled() } }))
    await page.getByText('c is down').waitFor()
    return () => page.unroute(asked)
  },
  async mistake(page) { await page.locator('.problem').first().waitFor() },
}

export const views = {
  light: { scheme: 'light' },
  dark: { scheme: 'dark' },
  phone: { scheme: 'light', size: { width: 390, height: 844 }, hasTouch: true },
  'phone-dark': { scheme: 'dark', size: { width: 390, height: 844 }, hasTouch: true },
}

// inspect takes a screenshot and checks width and accessibility. The page must bypass the CSP.
export async function inspect(s, page, name, view) {
  await page.evaluate(() => scrollTo(0, 0))
  await page.waitForTimeout(300)
  await s.shoot(page, `${name}-${view}`, { fullPage: true })
  const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
  s.check(wide <= 0, `${name} (${view}) is ${wide} pixels wider than the screen`)
  await page.evaluate(axe)
  const { violations } = await page.evaluate(() => globalThis.axe.run(document, { resultTypes: ['violations'] }))
  for (const v of violations) {
    if (v.impact === 'serious' || v.impact === 'critical') s.problems.push(`${name} (${view}): ${v.id}: ${v.nodes.slice(0, 3).map((n) => n.html.slice(0, 160)).join(' | ')}`)
  }
}

export async function allPages(s) {
  for (const [view, options] of Object.entries(views)) {
    const page = await s.open({ ...options, bypassCSP: true })
    for (const [name, hash] of Object.entries(pages)) {
      page.tolerant = name === 'mistake'
      await s.go(page, hash)
      const after = await prepare[name]?.(page, s)
      await inspect(s, page, name, view)
      await after?.()
    }
    await page.context().close()
  }
}
