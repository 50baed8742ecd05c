// The page Query load names the dashboard and the panel of a query, keeps its order, and says what it leaves out.
import { eventually, importMetrics, withServer } from './server.mjs'

async function named(s) {
  const now = Math.floor(Date.now() / 1000)
  await importMetrics(s, ['+Inf', '0.005', '0.1', '10', '2.5'].map((le) => `wait_bucket{le="${le}"} 1 ${now - 10}`))
  const panels = [{ type: 'bargauge', title: 'Wartezeit ⏱', targets: [{ expr: 'wait_bucket', legendFormat: '{{le}}', instant: true }] }]
  await fetch(`${s.base}api/v1/import/grafana`, { method: 'POST', body: JSON.stringify({ title: 'Läden', panels }), headers: { 'Content-Type': 'application/json' } })
  const page = await s.open()
  await s.go(page, `#/views?${new URLSearchParams({ name: 'Läden' })}`)
  const captions = () => page.locator('.large-numbers p').evaluateAll((all) => all.map((p) => p.lastChild.textContent))
  await eventually(captions, ['0.005', '0.1', '2.5', '10', '+Inf'], 'the buckets')
  await s.go(page, '#/queries')
  await page.getByText('dashboard Läden, panel Wartezeit ⏱').waitFor()
}

async function many(s) {
  for (let i = 0; i < 210; i++) await fetch(`${s.base}api/v1/query?query=metric_${i}`)
  const page = await s.open()
  await s.go(page, '#/queries')
  await page.getByText(/the first 200 of 2\d\d rows/).waitFor()
  const order = page.getByRole('combobox', { name: 'By' })
  await order.selectOption('count')
  await page.reload()
  s.check(await order.inputValue() === 'count', 'a reload loses the order')
}

export const queryLoad = (s) => withServer(s, {}, [named, many])
