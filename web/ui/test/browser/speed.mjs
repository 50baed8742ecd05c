// The first visit: how long until somebody can type into a page that is drawn, and what
// that costs the browser's process of the page, which does not depend on what else the
// machine does. Each visit has a browser's cache of its own.
const visits = 5

async function visit(s, i) {
  const page = await s.open()
  await page.unroute('**') // it costs time of its own
  const cdp = await page.context().newCDPSession(page)
  await cdp.send('Performance.enable')
  const processor = async () => (await cdp.send('Performance.getMetrics')).metrics.find((m) => m.name === 'ProcessTime').value
  const before = await processor()
  await page.goto(s.base + '#/query?e0=', { waitUntil: 'commit' })
  await page.waitForFunction(() => {
    const field = document.querySelector('.editor textarea:not([hidden]), .cm-content')
    field?.focus()
    return field && document.activeElement === field
  })
  await page.keyboard.type('u')
  const typed = await page.evaluate(() => new Promise((done, failed) => {
    const look = () => requestAnimationFrame(() => {
      const [field, drawn] = [document.activeElement, performance.getEntriesByName('first-contentful-paint')[0]]
      if (drawn && (field.value ?? field.textContent) === 'u') done(Math.max(performance.now(), drawn.startTime))
      else if (performance.now() > 30000) failed(new Error(`after half a minute the page is ${drawn ? '' : 'not '}drawn, and ${field.outerHTML.slice(0, 300)} has the focus; ${document.querySelector('.editor')?.outerHTML.slice(0, 600)}`))
      else look()
    })
    look()
  }))
  await page.keyboard.type('p')
  await page.locator('.cm-content').waitFor()
  const whole = await page.evaluate(() => performance.now())
  await page.keyboard.type('{')
  const text = await page.locator('.cm-content').innerText()
  s.check(text === 'up{}', `visit ${i}: what was typed before the editor had come became ${text}`)
  const cost = (await processor()) - before
  const requests = await page.evaluate(() => performance.getEntriesByType('resource').filter((r) => /\/assets\//.test(r.name)).length)
  s.check(requests === 4, `the page and its editor took ${requests} files`)
  await page.goto('about:blank')
  await page.goto(s.base + '#/query?e0=')
  await page.locator('.cm-content').waitFor()
  const again = await page.evaluate(() => performance.getEntriesByType('resource').filter((r) => /\/assets\//.test(r.name) && r.transferSize > 0).map((r) => r.name))
  s.check(again.length === 0, `a second visit loads ${again.join(', ')}`)
  await page.context().close()
  return { typed, whole, cost }
}

// early types as soon as there is a field, before the page has been painted.
async function early(s) {
  const page = await s.open()
  await page.addInitScript(() => {
    const watch = new MutationObserver(() => {
      const field = document.querySelector('.editor textarea')
      if (!field) return
      watch.disconnect()
      field.value = 'up'
      field.dispatchEvent(new Event('input', { bubbles: true }))
    })
    watch.observe(document, { childList: true, subtree: true })
  })
  await s.go(page, '#/query?e0=')
  await page.locator('.cm-content').waitFor()
  const text = await page.locator('.cm-content').innerText()
  s.check(text === 'up', `what was typed before the first frame became ${JSON.stringify(text)}`)
  await page.context().close()
}

export async function speed(s) {
  await early(s)
  const all = []
  for (let i = 0; i < visits; i++) all.push(await visit(s, i))
  const best = (name) => Math.min(...all.map((v) => v[name]))
  console.log(`typed into after ${all.map((v) => Math.round(v.typed)).join(', ')} ms, whole editor after ${all.map((v) => Math.round(v.whole)).join(', ')} ms, ` +
    `${best('cost').toFixed(2)} s of the processor`)
  s.check(best('typed') < 1000, `the page is usable after ${Math.round(best('typed'))} ms at best`)
  s.check(best('cost') < 1, `a first visit takes ${best('cost').toFixed(2)} s of the processor`)
}
