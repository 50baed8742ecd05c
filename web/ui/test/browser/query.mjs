// The query page: typing, drawing, looking closer, waiting and giving up.
import { slow } from './data.mjs'
import { e } from './session.mjs'
import { pages } from './pages.mjs'

// completion of names, labels, values and functions, with what they mean.
async function completion(s) {
  const page = await s.open()
  await s.go(page, '#/query?e0=&from=now-1m')
  const list = page.locator('.cm-tooltip-autocomplete')
  const offers = async (typed, wanted, what) => {
    await page.keyboard.type(typed, { delay: 30 })
    await list.getByText(wanted, { exact: true }).first().waitFor({ timeout: 10000 }).catch(() => s.problems.push(`completion does not offer ${what}`))
  }
  await page.locator('.cm-content').click()
  await offers('sum(shop_req', 'shop_requests_total', 'a metric')
  await page.locator('.cm-completionInfo').waitFor()
  const info = await page.locator('.cm-completionInfo').innerText()
  s.check(info.includes('Requests that were answered') || info.includes('Time from a request'), `completion says of a metric: ${info}`)
  await page.keyboard.press('Escape')
  await offers('uests_total{ser', 'service', 'a label')
  await page.keyboard.press('Escape')
  await offers('vice="ca', 'cart', 'a value of a label')
  await page.keyboard.press('Escape')
  await page.keyboard.press('Control+A')
  await offers('histogram_qua', 'histogram_quantile', 'a function')
  s.check(/quantile/.test(await list.innerText()), 'completion does not say what a function is')
  await page.context().close()
}

// An expression is typed and run by Enter; its address shows the same to somebody else.
async function asking(s) {
  const page = await s.open()
  await s.go(page, '#/query?e0=&from=now-1h')
  await page.locator('.cm-content').click()
  await page.keyboard.type('shop_queue_length', { delay: 10 })
  await page.keyboard.press('Escape')
  await page.keyboard.press('Enter')
  await page.locator('.u-over').waitFor()
  s.check((await page.locator('.legend b').count()) === 4, 'not every series is drawn')
  s.check(page.url().includes('shop_queue_length'), 'the expression is not in the address')
  const address = page.url()
  const other = await s.open({ scheme: 'dark' })
  await other.goto(address)
  await other.locator('.legend b').first().waitFor()
  s.check((await other.locator('.cm-content').innerText()).includes('shop_queue_length'), 'the address does not carry the expression')
  await other.context().close()

  // Dragging zooms, and the address says so; the wheel with Shift goes back in time.
  const box = await page.locator('.u-over').boundingBox()
  await page.mouse.move(box.x + box.width * 0.4, box.y + 60)
  await page.mouse.down()
  await page.mouse.move(box.x + box.width * 0.7, box.y + 60, { steps: 5 })
  await page.mouse.up()
  await page.waitForFunction((old) => location.href !== old, address)
  s.check(/from=20\d\d-\d\d-\d\d\+[\d:]+Z/.test(decodeURIComponent(page.url())), 'zooming does not change the range')
  const zoomed = page.url()
  await page.goBack()
  await page.waitForFunction(() => document.querySelector('[aria-label="Time range"] input').value === 'now-1h')
  await page.goForward()
  await page.waitForFunction(() => document.querySelector('[aria-label="Time range"] input').value.startsWith('20'))
  await page.waitForLoadState('networkidle')
  s.check(page.url() === zoomed, 'the way forward does not zoom again')
  await page.locator('.u-over').hover()
  await page.locator('.tip').waitFor()
  await page.keyboard.down('Shift')
  await page.mouse.wheel(0, -200)
  await page.keyboard.up('Shift')
  await page.waitForFunction((old) => location.href !== old, zoomed)

  // A click on the legend shows one series alone, with Ctrl one more.
  const entries = await page.locator('.legend .swatch').count()
  await page.locator('.legend .swatch').first().click()
  s.check((await page.locator('.legend .swatch.off').count()) === entries - 1, 'the legend does not hide the others')
  await page.locator('.legend .swatch').nth(1).click({ modifiers: ['Control'] })
  s.check((await page.locator('.legend .swatch.off').count()) === entries - 2, 'the legend does not add a series')

  // All values as a file.
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'CSV' }).click()])
  const lines = (await (await file.createReadStream()).toArray()).join('').split('\n')
  s.check(lines[0] === 'time,__name__,service,value' && lines.length > 50 && /shop_queue_length.*,\d+$/.test(lines[1]), `the file begins with ${lines.slice(0, 2).join(' / ')}`)
  await page.context().close()
}

// The history is listed, searched, asked again and forgotten; favourites outlast a reload.
async function past(s) {
  const page = await s.open()
  const field = page.locator('.cm-content')
  const list = page.getByRole('region', { name: 'History' })
  const listed = () => list.locator('.pick').allInnerTexts()
  const same = (found, wanted, what) => s.check(found.join() === wanted.join(), `${what}: ${found.join()}`)
  await s.go(page, '#/query?e0=')
  for (const expr of ['shop_stock_bytes', 'shop_queue_length', 'sum(up)']) {
    await field.click()
    await page.keyboard.press('Control+A')
    await page.keyboard.insertText(expr)
    await page.keyboard.press('Escape')
    await Promise.all([page.waitForResponse(/query_range/), page.keyboard.press('Enter')])
    await page.locator('.legend b').first().waitFor()
  }
  await page.getByRole('button', { name: 'History', exact: true }).click()
  same(await listed(), ['sum(up)', 'shop_queue_length', 'shop_stock_bytes'], 'the history is not what was asked, the newest first')
  await page.getByLabel('Search the history').fill('bytes shop')
  same(await listed(), ['shop_stock_bytes'], 'searching the history finds')
  await Promise.all([page.waitForResponse((r) => /query_range/.test(r.url()) && r.request().postData().includes('shop_stock_bytes')), list.locator('.pick').click()])
  await page.waitForFunction(() => document.querySelector('.cm-content').textContent === 'shop_stock_bytes' && location.href.includes('e0=shop_stock_bytes'))

  await page.getByLabel('Favourite', { exact: true }).click()
  await page.reload()
  await page.getByRole('button', { name: 'History', exact: true }).click()
  same(await listed(), ['shop_stock_bytes', 'sum(up)', 'shop_queue_length'], 'after a reload favourites and history are')
  s.check((await list.locator('h3').allInnerTexts()).join() === 'Favourites,Recent queries', 'favourites do not stand apart')
  await list.locator('li', { hasText: 'sum(up)' }).getByLabel('Remove from the history').click()
  same(await listed(), ['shop_stock_bytes', 'shop_queue_length'], 'what was removed leaves')
  await page.getByRole('button', { name: 'Clear history' }).click()
  same(await listed(), ['shop_stock_bytes'], 'a cleared history leaves')
  await list.getByLabel('Forget this favourite').click()
  await page.reload()
  await page.getByRole('button', { name: 'History', exact: true }).click()
  await list.locator('li').first().waitFor()
  same(await listed(), ['shop_stock_bytes'], 'a favourite that was forgotten is asked again by the reload, and so')
  await page.context().close()
}

// The time zone changes axes, cursors, tables and fields, not what is shown; a link shows
// the same moments to somebody elsewhere.
async function zones(s) {
  const page = await s.open({ timezoneId: 'Asia/Kolkata' }) // 5:30 ahead
  const day = new Date().toISOString().slice(0, 10)
  const before = new Date(Date.now() - 86400e3).toISOString().slice(0, 10)
  const range = `from=${e(`${before} 20:00:00Z`)}&to=${e(`${before} 22:00:00Z`)}`
  const read = async (at) => {
    await at.locator('.u-over').waitFor()
    await at.waitForLoadState('networkidle')
    // A change of the zone asks again, and the answer may replace the plot at any moment.
    const plot = await at.evaluate(() => document.querySelector('.u-over').getBoundingClientRect().toJSON())
    await at.mouse.move(0, 0)
    await at.mouse.move(plot.x + plot.width / 2, plot.y + 50)
    const cursor = await at.locator('.tip time').innerText()
    await at.mouse.move(0, 0)
    await at.locator('.tip').waitFor({ state: 'detached' })
    return { cursor, field: await at.getByLabel('From').inputValue(), legend: await at.locator('.legend').innerText(), picture: await at.locator('.plot canvas').evaluate((c) => c.toDataURL()) }
  }
  await s.go(page, `#/query?e0=shop_queue_length&${range}`)
  const local = await read(page)
  await page.getByLabel('Time zone').selectOption('utc')
  await page.waitForFunction((old) => document.querySelector('.plot canvas').toDataURL() !== old, local.picture)
  const utc = await read(page)
  s.check(local.field === `${day} 01:30:00` && utc.field === `${before} 20:00:00`, `the range begins at ${local.field}, in UTC at ${utc.field}`)
  s.check(utc.cursor === `${before} 21:00:00` && local.cursor === `${day} 02:30:00`, `the cursor is at ${local.cursor}, in UTC at ${utc.cursor}`)
  s.check(local.legend === utc.legend, 'the time zone changes values')

  await page.getByRole('tab', { name: 'table' }).click()
  await page.getByText(`${before} 22:00:00`, { exact: true }).waitFor()
  await page.getByLabel('Time zone').selectOption('local')
  await page.getByText(`${day} 03:30:00`, { exact: true }).waitFor()

  const elsewhere = await s.open({ timezoneId: 'America/New_York' })
  await s.go(elsewhere, `#/query?e0=shop_queue_length&${range}`)
  s.check((await read(elsewhere)).legend === local.legend, 'a link shows others another time')
  await elsewhere.context().close()

  await s.go(page, '#/storage')
  const first = page.getByRole('region', { name: 'Partitions' }).locator('tbody tr').last().locator('td').first()
  const [there, here] = [await first.innerText(), (await page.getByLabel('Time zone').selectOption('utc'), await first.innerText())]
  s.check(Date.parse(there + 'Z') - Date.parse(here + 'Z') === 5.5 * 3600e3, `a partition begins at ${there}, in UTC at ${here}`)
  await page.context().close()
}

// Series are stacked on each other, and written in each unit.
async function amounts(s) {
  const page = await s.open({ deviceScaleFactor: 3 }) // lines are some pixels wide
  const constant = (n) => `label_replace(vector(${n}), "n", "${n}", "", "")`
  await s.go(page, `#/query?e0=${e([100, 200, 300].map(constant).join(' or '))}`)
  await page.locator('.plot canvas').waitFor()
  // heights are where lines of the legend's colours stand in the middle, as shares of the plot.
  const heights = () => page.evaluate(() => {
    const [canvas, over] = [document.querySelector('.plot canvas'), document.querySelector('.u-over').getBoundingClientRect()]
    const at = canvas.getBoundingClientRect()
    const [x, y, height] = [over.x - at.x + over.width / 2, over.y - at.y, over.height].map((v) => Math.round(v * devicePixelRatio))
    const colours = [...document.querySelectorAll('.legend i')].map((i) => getComputedStyle(i).backgroundColor.match(/\d+/g).join())
    const d = canvas.getContext('2d').getImageData(x, y, 1, height).data
    const found = []
    for (let i = 0; i < height; i++) {
      const share = 1 - i / height
      if (colours.includes(d.slice(4 * i, 4 * i + 3).join()) && d[4 * i + 3] === 255 && !(found.at(-1) - share < 0.03)) found.push(share)
    }
    return found
  })
  const stand = async (wanted, what) => {
    let found = []
    for (let i = 0; i < 50 && (found.length !== wanted.length || found.some((h, k) => Math.abs(h - wanted[k] / wanted[0] / 1.08) > 0.02)); i++) {
      await page.waitForTimeout(100)
      found = await heights()
    }
    s.check(found.length === wanted.length && found.every((h, k) => Math.abs(h - wanted[k] / wanted[0] / 1.08) <= 0.02), `${what} stand at ${found}`)
  }
  await page.getByLabel('Drawing').selectOption('stacked')
  await page.waitForFunction(() => location.href.includes('d0=stacked'))
  await stand([600, 300, 100], '300 on 200 on 100')
  await page.locator('.legend .swatch').first().click()
  await page.locator('.legend .swatch').nth(2).click({ modifiers: ['Control'] })
  await stand([400, 100], '300 on 100, without what was between,')
  await page.locator('.legend .swatch').first().click()
  await page.locator('.legend .swatch').first().click()

  const units = { short: '200', none: '200', bytes: '200 B', seconds: '3.333 min', percent: '200 %', ratio: '20000 %', persecond: '200/s' }
  for (const [unit, text] of Object.entries(units)) {
    await page.getByLabel('Unit').selectOption(unit)
    await page.waitForFunction(([u, t]) => location.href.includes(`u0=${u}`) && document.querySelectorAll('.legend b')[1].textContent === t, [unit, text])
      .catch(async () => s.problems.push(`in ${unit} 200 are ${await page.locator('.legend b').nth(1).innerText()}`))
  }
  await page.context().close()
}

// Several expressions share a cursor, and one more asks by itself at every refresh.
async function together(s) {
  const page = await s.open()
  await s.go(page, pages.query)
  await page.locator('.u-over').nth(1).waitFor()
  await page.locator('.u-over').first().hover()
  await page.locator('.tip').first().waitFor()
  const lines = await page.locator('.u-cursor-x').evaluateAll((all) => all.map((x) => x.style.transform))
  s.check(lines.length === 2 && lines[0] === lines[1] && lines[0] !== '', `the cursors are at ${lines.join(' and ')}`)
  await page.getByLabel('Refresh').selectOption('5s')
  await page.waitForRequest(/query_range/, { timeout: 15000 })
  s.check(page.url().includes('refresh=5s'), 'the refresh is not in the address')
  await page.getByRole('button', { name: 'Add an expression' }).click()
  s.check((await page.locator('.panel').count()) === 3, 'no expression is added')
  await page.getByLabel('Refresh').selectOption('')
  await page.getByLabel('Expression 3', { exact: true }).locator('.cm-content').click()
  await page.keyboard.insertText('shop_stock_bytes')
  await page.keyboard.press('Escape')
  await page.keyboard.press('Enter')
  await page.locator('.u-over').nth(2).waitFor()
  await page.reload()
  await page.locator('.u-over').nth(2).waitFor()
  await page.getByRole('button', { name: 'Remove this expression' }).last().click()
  s.check((await page.locator('.panel').count()) === 2, 'no expression is removed')
  await page.context().close()
}

// Table, plan and JSON of an answer.
async function views(s) {
  const page = await s.open()
  await s.go(page, pages.table)
  const rows = page.locator('.panel tbody tr')
  await rows.first().waitFor()
  s.check((await rows.count()) === 12, 'the table has not every series')
  await page.getByRole('button', { name: 'value' }).click()
  await page.getByRole('button', { name: 'value' }).click()
  const exact = await page.locator('.panel td.number').evaluateAll((all) => all.map((x) => Number(x.title)))
  s.check(exact.every((v, i) => i === 0 || v >= exact[i - 1]), 'the table is not sorted by value')
  await s.go(page, pages.plan)
  await page.locator('.operator', { hasText: 'busy' }).first().waitFor() // The plan may come before the result.
  const plan = await page.locator('.plan').innerText()
  s.check(/busy/.test(plan) && /samples/.test(plan) && /12 series/.test(plan), `the plan says ${plan}`)
  await s.go(page, pages.json)
  const answer = JSON.parse(await page.locator('pre.json').innerText())
  s.check(answer.resultType === 'matrix' && answer.result.length === 4 && answer.stats, 'the JSON is not the answer')
  await page.context().close()
}

// Mistakes are shown in the server's words, where they are.
async function mistakes(s) {
  const page = await s.open()
  page.tolerant = true
  await s.go(page, '#/query?e0=' + e('rate(a['))
  await page.locator('.problem').first().waitFor()
  let said = ''
  for (let i = 0; i < 10 && !said; i++) { // A run of the linter closes the tooltip.
    await page.mouse.move(0, 0)
    await page.locator('.cm-lintRange-error, .cm-lintPoint-error').first().hover()
    said = await page.locator('.cm-diagnostic').first().innerText({ timeout: 3000 }).catch(() => '')
  }
  s.check(said.length > 5, 'the mark says nothing')
  await page.context().close()
}

// A long query tells how far it is, and ends when nobody waits for it any more or
// somebody ends it.
async function waiting(s) {
  const page = await s.open()
  page.tolerant = true
  const running = async () => (await (await fetch(s.base + 'api/v1/status/active_queries')).json()).data.queries.filter((q) => q.query === slow).length
  const gone = async () => { for (let i = 0; i < 100 && (await running()) > 0; i++) await new Promise((r) => setTimeout(r, 100)); return (await running()) === 0 }
  const long = `#/query?e0=${e(slow)}&from=now-3h&step=1s`
  await page.goto(s.base + long)
  await page.getByText(/samples, \d+ % of 12 series/).waitFor()
  s.check((await running()) === 1, 'the long query does not run')
  await page.getByRole('button', { name: 'Cancel', exact: true }).click()
  await page.getByRole('button', { name: 'Run', exact: true }).waitFor()
  s.check(await gone(), 'a cancelled query goes on')

  await page.getByRole('button', { name: 'Run', exact: true }).click()
  await page.getByRole('button', { name: 'cancel it on the server' }).click()
  await page.locator('.problem').waitFor()
  s.check(await gone(), 'a query that was ended goes on')

  await page.getByRole('button', { name: 'Run', exact: true }).click()
  await page.getByText(/samples, \d+ % of 12 series/).waitFor()
  const operator = await s.open()
  await s.go(operator, '#/queries')
  await operator.locator('.running progress').waitFor()
  await s.shoot(operator, 'queries-running', { fullPage: true })
  await operator.getByRole('button', { name: 'Cancel', exact: true }).click()
  await operator.getByRole('button', { name: 'End the query' }).click()
  await page.locator('.problem').waitFor()
  s.check(await gone(), 'a query that the operator ended goes on')
  await operator.getByText('None of these queries runs').waitFor()
  s.check((await operator.getByRole('region', { name: 'Ledger' }).locator('tbody tr').count()) > 3, 'the ledger is empty')
  await operator.context().close()
  await page.context().close()
}

export async function queryPage(s) {
  for (const part of [completion, asking, past, zones, amounts, together, views, mistakes, waiting]) await part(s)
}
