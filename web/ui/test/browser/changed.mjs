// "What changed?": from a graph and from an alert to the pod that is slow, and to its cause.
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { eachLook, press, reach } from './looks.mjs'
import { withServer } from './ownserver.mjs'
import { e } from './session.mjs'

const latency = 'sum(rate(till_request_seconds_sum[2m])) / sum(rate(till_request_seconds_count[2m]))'
const rules = `groups: [{name: till, interval: 1s, rules: [{alert: TillSlow, expr: '${latency} > 0.06'},
  {record: 'till:latency', expr: '${latency}'}, {record: 'till:broken', expr: 'up * on (job) up'}]}]`

// For the last ten minutes one pod of twenty is slow, and another is gone. Only the kubelet's job shows the throttling.
// A harmless rollout came before.
function samples(now) {
  let state = 1
  const noise = () => 0.9 + 0.2 * ((state = (state * 48271) % 2147483647) / 2147483647)
  const lines = []
  for (let pod = 0; pod < 20; pod++) {
    const total = { count: 0, sum: 0, throttled: 0 }
    for (let ago = 150; ago >= -4; ago--) {
      const [slow, gone] = [pod === 7 && ago < 20, pod === 12 && ago < 14]
      const put = (name, value, more = 'job="till"') => {
        lines.push(`${name}{${more},pod="till-5d9c7b6f4-${pod}",node="node-${pod >> 2}"} ${value} ${now - ago * 30e3}\n`)
      }
      put('up', gone ? 0 : 1)
      if (gone) continue
      const requests = Math.round(600 * noise())
      put('till_request_seconds_count', (total.count += requests))
      put('till_request_seconds_sum', (total.sum += requests * (slow ? 0.9 : 0.04) * noise()))
      put('container_cpu_cfs_throttled_seconds_total', (total.throttled += (slow ? 12 : 0.3) * noise()), 'job="kubelet"')
      put('till_build_info', 1, `job="till",version="${ago > 80 - (pod >> 2) ? '1.4' : '1.5'}"`)
      put('process_resident_memory_bytes', 4e8 * noise() * (slow ? 1 + (20 - ago) / 10 : 1))
      put('till_open_carts', Math.round(50 * noise()))
    }
  }
  return lines.join('')
}

async function mark(s, page, look) {
  await press(page, page.getByRole('button', { name: 'What changed?' }))
  const start = page.getByLabel('Start of the range')
  const proposed = await start.inputValue()
  const box = await page.locator('.marking').boundingBox()
  const at = (share) => ({ x: box.x + share * box.width, y: box.y + 40 })
  if (look.phone) {
    const finger = await page.context().newCDPSession(page)
    for (const [type, ...shares] of [['touchStart', 0.99], ['touchMove', 0.9], ['touchMove', 0.84], ['touchEnd']]) {
      await finger.send('Input.dispatchTouchEvent', { type, touchPoints: shares.map(at) })
    }
  } else {
    const address = page.url()
    await page.mouse.move(at(0.5).x, at(0.5).y)
    await page.mouse.down()
    await page.mouse.move(at(1).x + 20, at(1).y)
    await page.mouse.up()
    await page.getByRole('button', { name: /^Search these (29|30)m/ }).waitFor()
    s.check(page.url() === address, 'a drag that marks has zoomed')
    await reach(page, start)
    for (let i = 0; i < 3; i++) await page.keyboard.press('PageUp')
    for (let i = 0; i < 8; i++) await page.keyboard.press('ArrowRight')
  }
  s.check(Number(await start.inputValue()) > Number(proposed), 'the start of the range has not moved')
  await look.check('changed-marking')
  await press(page, page.getByRole('button', { name: /^Search these/ }))
}

const findings = (page, title) => page.getByRole('region', { name: title, exact: true }).getByRole('listitem')

async function task(s, base, page, look) {
  await s.go(page, `#/query?e0=${e(latency)}`, base)
  await mark(s, page, look)
  await findings(page, 'Likely causes').first().filter({ hasText: 'pod="till-5d9c7b6f4-7"' }).filter({ hasText: /rose from .* ms to .* ms/ }).waitFor()
  const cause = findings(page, 'Likely causes').filter({ hasText: /^container_cpu_cfs_throttled_seconds_total job="kubelet"/ })
  await findings(page, 'What else changed').filter({ hasText: 'These series stopped' }).filter({ hasText: 'did the same' }).waitFor()
  await page.getByText(/^A rollout started 20 pods with version 1.5 between/).waitFor()
  await look.check('changed')
  await press(page, cause.getByRole('link'))
  await page.locator('.cm-content', { hasText: 'pod="till-5d9c7b6f4-7"' }).waitFor()
  await page.locator('.plot canvas').waitFor()
  await page.goBack()
  await cause.waitFor()

  // The alert began just now, long after the fault.
  await s.go(page, '#/alerts', base)
  await press(page, page.locator('.alert').getByRole('link', { name: 'What changed?' }))
  await page.getByText(/^The change began at/).waitFor()
  await cause.waitFor()
  await press(page, page.getByRole('link', { name: 'Keep the range as marked' }))
  await page.getByText(/^Searched \d+ metrics/).waitFor()

  const now = Math.floor(Date.now() / 1000)
  await s.go(page, `#/changed?expr=${e(latency)}&start=${now - 1800}&end=${now - 1200}`, base)
  await page.getByText(/leads and not causes/).waitFor()
  await findings(page, 'Best leads').nth(2).waitFor()
  await press(page, page.getByRole('link', { name: 'Search all jobs' }))
  await page.getByText(/and \d+ other jobs?\.$/).waitFor()
  await look.check('changed-nothing')
  await s.go(page, `#/changed?expr=till:latency&start=${now - 600}&end=${now}`, base)
  await press(page, page.getByRole('button', { name: 'Replace by its expression' }))
  await findings(page, 'Likely causes').first().filter({ hasText: 'pod="till-5d9c7b6f4-7"' }).waitFor()
  await s.go(page, '#/query?e0=till:broken', base)
  await page.getByText('The rule fails: found duplicate series').waitFor()
  page.tolerant = true
  await s.go(page, '#/changed?expr=up', base)
  await page.locator('.problem', { hasText: 'start' }).waitFor()
}

export async function changed(s) {
  if (!process.env.BINARY) return
  await withServer('rule_files: ["*.rules"]\n', ['--web.enable-lifecycle'], async (base, file) => {
    const stored = await fetch(base + 'api/v1/import/prometheus', { method: 'POST', body: samples(Date.now()) })
    s.check(stored.ok, `import: ${await stored.text()}`)
    writeFileSync(join(dirname(file), 'till.rules'), rules)
    s.check((await fetch(base + '-/reload', { method: 'POST' })).ok, 'the rules were not loaded')
    await eachLook(s, (page, look) => task(s, base, page, look), { at: base })
  })
}
