// Everything that matters is reached and done by the keyboard alone, and one sees where
// one is.
const focused = (page) => page.evaluate(() => {
  const a = document.activeElement
  const style = getComputedStyle(a.closest('.editor') ?? a)
  return {
    name: a.getAttribute('aria-label') ?? (a.labels?.[0]?.innerText || a.innerText || a.tagName).trim().split('\n')[0],
    seen: style.outlineStyle !== 'none' && parseFloat(style.outlineWidth) > 0 || style.boxShadow !== 'none',
    placed: a.getBoundingClientRect().width > 0,
  }
})

// walk presses Tab until it stands on the wanted, and tells the way.
async function walk(s, page, wanted, most = 60) {
  const way = []
  for (let i = 0; i < most; i++) {
    await page.keyboard.press('Tab')
    const at = await focused(page)
    way.push(at.name)
    s.check(at.seen && at.placed, `the focus on ${at.name} is not seen`)
    if (wanted.test(at.name)) return way
  }
  s.problems.push(`Tab does not come to ${wanted}: ${way.join(', ')}`)
  return way
}

async function queries(s) {
  const page = await s.open()
  await s.go(page, '#/query?e0=&from=now-1h')
  await page.locator('.cm-content').waitFor()
  const way = await walk(s, page, /^Expression 1$/)
  s.check(way[0].startsWith('Skip to content'), `the first stop is ${way[0]}`)
  for (const stop of ['Query', 'System', 'Time zone', 'Colours', 'Earlier', 'Range up to now', 'Zoom out', 'Run all']) s.check(way.includes(stop), `Tab passes ${stop} by: ${way.join(', ')}`)
  s.check(/^From/.test(way.find((n) => n.startsWith('From')) ?? ''), 'Tab passes From by')

  // The list of completion is closed by Escape and taken from by arrows and Enter.
  await page.keyboard.type('shop_que', { delay: 30 })
  const list = page.locator('.cm-tooltip-autocomplete')
  await list.waitFor()
  await page.keyboard.press('Escape')
  await list.waitFor({ state: 'detached' })
  await page.keyboard.press('Control+Space')
  await list.locator('[aria-selected]').waitFor()
  await page.waitForTimeout(200) // it takes nothing in its first moment
  await page.keyboard.press('Enter')
  await list.waitFor({ state: 'detached' })
  s.check((await page.locator('.cm-content').innerText()) === 'shop_queue_length', 'Enter does not take what completion offers')
  await page.keyboard.press('Enter')
  await page.locator('.legend b').first().waitFor()

  // After a closing bracket the list offers operators, and Enter runs the query all the same.
  const complete = 'sum(rate(shop_queue_length[5m]))'
  await page.keyboard.press('Control+A')
  await page.keyboard.type(complete, { delay: 30 })
  await list.waitFor()
  await page.waitForTimeout(600)
  await page.keyboard.press('Enter')
  await list.waitFor({ state: 'detached' })
  s.check((await page.locator('.cm-content').innerText()) === complete, 'Enter after a bracket adds an operator')
  await page.keyboard.press('Control+A')
  await page.keyboard.insertText('shop_queue_length')
  await page.keyboard.press('Control+Enter')
  await page.keyboard.press('Escape')

  // The history is searched and walked through by arrows, and left by Escape.
  await walk(s, page, /^History$/)
  await page.keyboard.press('Enter')
  await page.getByRole('region', { name: 'History' }).waitFor()
  s.check((await focused(page)).name === 'Search the history', 'one cannot search the history at once')
  await page.keyboard.press('ArrowDown')
  s.check((await focused(page)).name === 'shop_queue_length', 'the arrow does not go into the history')
  await page.keyboard.press('Escape')
  await page.getByRole('region', { name: 'History' }).waitFor({ state: 'detached' })
  s.check((await focused(page)).name === 'History', 'Escape does not lead back')

  // Onwards: the favourite, views, drawing and the series.
  s.check((await walk(s, page, /^Run$/)).includes('Favourite'), 'Tab passes the favourite by')
  await walk(s, page, /^table$/)
  await page.keyboard.press('Enter')
  await page.locator('.panel tbody tr').first().waitFor()
  await page.keyboard.press('Shift+Tab')
  s.check((await focused(page)).name === 'graph', 'Shift and Tab do not go back')
  await page.keyboard.press('Enter')
  await page.locator('.legend b').first().waitFor()
  await walk(s, page, /^Drawing$/)
  await page.keyboard.press('ArrowDown')
  await page.waitForFunction(() => location.href.includes('d0=stacked'))
  await walk(s, page, /^exemplars$/)
  await page.keyboard.press('Space')
  await page.waitForFunction(() => location.href.includes('x0=1'))
  await walk(s, page, /^service="api"/)
  await page.keyboard.press('Enter')
  await page.locator('.legend .swatch.off').first().waitFor()
  await walk(s, page, /^Add an expression$/)
  await page.keyboard.press('Enter')
  s.check((await page.locator('.panel').count()) === 2, 'Enter adds no expression')
  await page.context().close()
}

async function others(s) {
  const page = await s.open()
  await s.go(page, '#/explore')
  s.check((await focused(page)).name === 'Find a metric', 'one cannot search at once')
  await page.keyboard.type('shop')
  await page.locator('.thumb', { hasText: 'shop_queue_length' }).waitFor()
  await page.keyboard.press('ArrowDown')
  for (let i = 0; i < 20 && (await focused(page)).name !== 'shop_queue_length'; i++) await page.keyboard.press('ArrowRight')
  await page.keyboard.press('Enter')
  await page.locator('.breakdown .open').first().waitFor()
  await walk(s, page, /^Graph it$/)
  await page.keyboard.press('Enter')
  await page.locator('.panel .legend b').first().waitFor()

  await s.go(page, '#/storage')
  await page.getByRole('region', { name: 'Partitions' }).waitFor()
  await walk(s, page, /^Preview retention$/)
  await page.keyboard.press('Enter')
  await page.getByRole('region', { name: 'Retention' }).locator('tbody tr').first().waitFor()
  await walk(s, page, /^Series/)
  await page.keyboard.type('shop_queue_length')
  await walk(s, page, /^Preview deletion$/)
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: /Delete samples of 4 series/ }).waitFor()

  // The first link goes past the navigation.
  await s.go(page, '#/status')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  s.check((await page.evaluate(() => document.activeElement.id)) === 'content', 'the first link does not lead to the content')
  await page.context().close()
}

export async function keyboard(s) {
  await queries(s)
  await others(s)
}
