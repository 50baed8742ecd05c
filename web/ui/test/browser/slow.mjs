// The editor and long tables on a slow machine, which Chromium simulates.
import { eventually, importMetrics, inspect, withServer } from './server.mjs'
import { e } from './session.mjs'

const pods = 2000

async function fill(s) {
  const now = Math.floor(Date.now() / 1000)
  await importMetrics(s, ['# TYPE pod_threads gauge', ...Array.from({ length: pods }, (_, i) => [-240, 0, 240, 480].map((t) => `pod_threads{pod="pod-${i}",node="node-${i % 40}",namespace="team-${i % 7}"} ${i} ${now + t}`)).flat()])
}

async function throttled(s, rate) {
  const page = await s.open()
  page.setDefaultTimeout(120000)
  const cdp = await page.context().newCDPSession(page)
  await cdp.send('Emulation.setCPUThrottlingRate', { rate })
  await cdp.send('Performance.enable', { timeDomain: 'threadTicks' })
  return { page, busyMs: async () => 1000 * (await cdp.send('Performance.getMetrics')).metrics.find((m) => m.name === 'TaskDuration').value }
}

// The last expression is wrong: once it is marked, the linter has seen the others too.
async function underlines(s) {
  const { page } = await throttled(s, 10)
  page.tolerant = true
  await page.addInitScript(() => { window.requestIdleCallback = () => 0 }) // a busy machine is never idle
  const valid = 'histogram_quantile(0.99, sum by (le) (rate(request_seconds_bucket{job="api"}[5m])))'
  await page.goto(`${s.base}#/query?e0=${e(valid)}&e1=${e(Array(45).fill(valid).join(' + '))}&e2=${e('rate(pod_threads)')}`)
  const marks = (i) => page.locator('.editor').nth(i).locator('.cm-lintRange-error, .cm-lintPoint-error')
  await marks(2).first().waitFor({ state: 'attached' })
  await page.waitForTimeout(1500)
  for (const i of [0, 1]) s.check((await marks(i).count()) === 0, `the valid expression ${i + 1} is underlined`)
  await eventually(() => marks(2).allInnerTexts(), /threads/, 'the mark of the wrong argument')
}

// Times are printed, not judged: the number of rows in the document is what the page promises.
async function tableCost(s) {
  const { page, busyMs } = await throttled(s, 1)
  const painted = () => page.evaluate(() => new Promise((done) => requestAnimationFrame(() => setTimeout(done))))
  await s.go(page, '#/query?e0=&v0=table')
  await page.locator('.cm-content').fill('pod_threads ')
  const start = await busyMs()
  await page.getByRole('button', { name: 'Run', exact: true }).click()
  await page.waitForFunction(() => document.querySelector('.values td'))
  await painted()
  const drawing = (await busyMs()) - start
  await page.locator('.cm-content').click()
  const [before, text] = [await busyMs(), '# a comment, typed']
  for (const key of text) await page.keyboard.type(key).then(painted)
  console.log(`a table of ${pods} rows: ${drawing.toFixed(0)} ms of the processor to draw, ${(((await busyMs()) - before) / text.length).toFixed(0)} ms a key`)
  const drawn = await page.locator('.values tbody tr').count()
  s.check(drawn < 60, `${drawn} rows are in the document`)
}

async function scrolling(s) {
  const { page } = await throttled(s, 4)
  await s.go(page, '#/query?e0=pod_threads&v0=table&step=1m')
  const table = page.getByRole('region', { name: 'Result' })
  // seenAt returns the value in the row that a user sees at a height of the table.
  const seenAt = (y) => table.evaluate((t, y) => document.elementFromPoint(t.getBoundingClientRect().x + 9, t.getBoundingClientRect().y + y)?.closest('tr')?.lastChild.textContent, y)
  await page.getByRole('button', { name: 'value' }).click()
  await eventually(() => seenAt(45), '1,999', 'the first row')
  await table.evaluate((t) => { t.scrollTop = 1500 * t.querySelector('tbody tr').offsetHeight })
  await eventually(() => seenAt(45), '499', 'row 1,501')
  await eventually(() => seenAt(10), /^value/, 'the header')
  await table.evaluate((t) => { t.scrollTop = t.scrollHeight })
  await table.evaluate((t) => t.scrollIntoView({ block: 'center' })) // The table may end below the window.
  await eventually(() => seenAt(620), '0', 'the last row')
  await page.getByLabel('Find rows').fill('pod-1234')
  await eventually(() => table.locator('td.number').allInnerTexts(), ['1,234'], 'found rows')
  await page.getByRole('tab', { name: 'graph' }).click()
  await eventually(() => page.locator('.legend b').first().innerText(), '1.999 k', 'the largest series')
  s.check((await page.locator('.legend b').count()) < 60, 'the whole legend is in the document')
}

function luminance(colour) {
  const [r, g, b] = colour.match(/[\d.]+/g).map((c) => (c <= 10 ? c / 255 / 12.92 : ((c / 255 + 0.055) / 1.055) ** 2.4))
  return 0.2126 * r + 0.7152 * g + 0.0722 * b
}

// WCAG 2 asks for a contrast of 4.5 for text.
async function completionColours(s) {
  for (const scheme of ['light', 'dark']) {
    const page = await s.open({ scheme })
    await s.go(page, '#/query?e0=')
    await page.locator('.cm-content').pressSequentially('pod_thr')
    const colours = await page.locator('li[aria-selected] .cm-completionDetail').evaluate((x) => [getComputedStyle(x).color, getComputedStyle(x.closest('li')).backgroundColor])
    const [low, high] = colours.map((c) => luminance(c) + 0.05).sort((a, b) => a - b)
    s.check(high / low >= 4.5, `the type of the chosen completion has a contrast of ${(high / low).toFixed(1)} (${scheme})`)
  }
}

const looks = (s) => inspect(s, 'many', '#/query?e0=pod_threads&e1=pod_threads&v1=table&from=now-5m&step=1m', '.legend td.number, .values td.number')

export const slowMachine = (s) => withServer(s, {}, [fill, underlines, tableCost, scrolling, completionColours, looks])
