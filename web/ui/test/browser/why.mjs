// Why is it not there? Dropped targets, empty results and refused samples.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { eachLook, press } from './looks.mjs'
import { freePort, withServer } from './ownserver.mjs'

const pod = (i) => `    - {targets: ['127.0.0.1:${10000 + i}'], labels: {__meta_kubernetes_namespace: shop, __meta_kubernetes_pod_name: cart-${i}, ` +
  `__meta_kubernetes_pod_label_env: ${i % 4 ? 'prod' : 'dev'}}}`

const site = `https://shop.example${'/a/long/path'.repeat(8)}`

// No rule keeps a pod, so nothing is sent to their addresses.
const configuration = (own, closed) => `scrape_configs:
- job_name: pods
  params: {token: [opensesame]}
  relabel_configs:
  - {action: labelmap, regex: __meta_kubernetes_pod_label_(.+)}
  - {action: drop, source_labels: [env], regex: dev}
  - {action: keep, source_labels: [env], regex: production}
  - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
  static_configs:
${Array.from({ length: 10000 }, (_, i) => pod(i)).join('\n')}
- job_name: mainframes
- job_name: broken
  scrape_interval: 1s
  params: {target: ['${site}']}
  static_configs: [{targets: ['${closed}'], labels: {site: '${site}'}}]
- job_name: exporter
  scrape_interval: 1s
  params: {token: [opensesame]}
  static_configs: [{targets: ['${own}']}]
  relabel_configs: [{target_label: team, replacement: core}]
`

async function fill(at) {
  const now = Date.now()
  const lines = Array.from({ length: 60 }, (_, i) => {
    const time = now - (60 - i) * 30000
    return `requests_total{job="shop",code="200"} ${i * 90} ${time}\nrequests_total{job="shop",code="500"} ${i * 3} ${time}\n` +
      `served_total{job="shop"} ${i * 93} ${time}\ntook_bucket{le="1.0"} ${i} ${time}\nbatch_rows ${i} ${time - 5 * 3600e3}\n`
  })
  const send = (body) => fetch(at + 'api/v1/import/prometheus', { method: 'POST', body, headers: { 'User-Agent': 'nightly-import/2.1' } })
  await send(lines.join(''))
  await send('orders_total{shop="north"} 1 1000\n<b>no line\n')
}

async function targets(s, at, page, look) {
  await s.go(page, '#/targets', at)
  await page.getByText('Relabeling leaves no target.').waitFor()
  await page.getByText('Discovery has found no valid target.').waitFor()
  const fits = await page.locator('table.targets').evaluate((table) => table.offsetWidth <= table.parentElement.clientWidth + 1)
  s.check(fits, 'a long address pushes the error beyond the edge')
  await press(page, page.getByRole('button', { name: /^Relabeling of http.*token/ }))
  await page.getByText('Sets team="core"').waitFor()
  s.check(!(await page.content()).includes('opensesame'), 'an active target shows a token')
  await look.check('why-jobs')
  await press(page, page.getByRole('link', { name: 'pods' }))
  await press(page, page.getByRole('button', { name: 'Rule 3 drops 7,500' }))
  await page.getByText('The first 50 of 7,500 targets.').waitFor()
  await page.getByLabel('Search dropped targets').fill('pod_name=cart-9998')
  await page.getByRole('button', { name: 'Rule 3 drops 1', exact: true }).waitFor()
  await page.reload()
  await press(page, page.getByRole('button', { name: 'Relabeling of 127.0.0.1:19998' }))
  await page.getByText('Drops the target: env is "prod", which does not match "production".').waitFor()
  s.check(!(await page.content()).includes('opensesame'), 'a dropped target shows a token')
  await look.check('why-dropped')
}

async function emptyResults(s, at, page, look) {
  const ask = (expr, more = '') => s.go(page, `#/query?e0=${encodeURIComponent(expr)}${more}`, at)
  const correct = async (name, result) => {
    await press(page, page.locator('.why').getByRole('button', { name }))
    await page.locator(result).waitFor()
  }
  await ask('rate(requests_total{job="shopp"}[5m])')
  await page.getByText('No series of requests_total has job="shopp". There is "shop".').waitFor()
  await look.check('why-value')
  await correct('Use job="shop"', '.legend')
  await ask('rate(requests_total[5m]) / rate(served_total[5m])', '&v0=table')
  await page.getByText('Only the left side has the label code.').waitFor()
  await look.check('why-join')
  await correct('Use ignoring (code) group_left', '.result.values')
  await ask('batch_rows', look.phone ? '&v0=table' : '')
  await correct('Go to that time', look.phone ? '.result.values' : '.legend')

  await ask('sum(rate(took_bucket{le="1"}[5m]))')
  await correct('Use le="1.0"', '.legend')
  for (const [expr, cause] of [
    ['served_total{job="broken"}', /of the job broken is down: .*refused/],
    ['up{job="mainframes"}', /no valid target for the job mainframes/],
    ['up{pod="cart-9998"}', /Rule 3 is keep "production", and the target has env="prod"/],
  ]) {
    await ask(expr)
    await page.getByText(cause).waitFor()
    s.check((await page.locator('.why button').count()) === 0, `${expr} has a correction`)
  }
  await look.check('why-target')
  await press(page, page.getByRole('link', { name: 'Show the job’s targets' }))
  await page.getByRole('button', { name: 'Rule 3 drops 7,500' }).waitFor()

  await ask('served_total', '&e0=orders_total')
  await page.getByText('Samples of orders_total were refused: too old.').waitFor()
  await look.check('why-refused-hint')
  await press(page, page.locator('.why').getByRole('link', { name: 'refused samples' }))
  await page.getByText('nightly-import/2.1').waitFor()
  await page.getByLabel('Search refusals').fill('')
  await page.getByText('unreadable line').waitFor()
  await page.getByText('job exporter').waitFor()
  await look.check('why-refused')
}

export async function why(s) {
  if (!process.env.BINARY) return
  const exporter = createServer((_, response) => response.setHeader('Content-Type', 'text/plain').end('twice 1\ntwice 2\n')).listen(0, '127.0.0.1')
  await once(exporter, 'listening')
  await withServer(configuration(`127.0.0.1:${exporter.address().port}`, `127.0.0.1:${await freePort()}`), [], async (at) => {
    await fill(at)
    await eachLook(s, async (page, look) => {
      await targets(s, at, page, look)
      await emptyResults(s, at, page, look)
    }, { at })
  }).finally(() => exporter.close())
}
