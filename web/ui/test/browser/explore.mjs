// From the menu to a job's metric without knowing a name, and the Query page on a phone.
import { choose, eachLook, press, reach } from './looks.mjs'
import { pages } from './pages.mjs'
import { eventually, importMetrics } from './server.mjs'

async function fill(s) {
  const now = Math.floor(Date.now() / 1000)
  const ovens = ['left', 'right'].map((oven) => `oven_celsius{job="bakery",oven="${oven}"}`)
  const series = ['go_threads{job="bakery"}', 'flour_kilos{job="bakery"}', ...ovens]
  const lines = series.flatMap((name, k) => Array.from({ length: 60 }, (_, i) => `${name} ${180 + 20 * k + (i % 7)} ${now - 60 * (59 - i)}`))
  await importMetrics(s, [...lines, `rolls_sold{job="bakery"} 3 ${now - 3 * 3600}`])
}

export async function explore(s) {
  await fill(s)
  await eachLook(s, async (page, look) => {
    const names = () => page.locator('.found b').allInnerTexts()
    const pick = async (name, place) => {
      if (look.phone) return press(page, page.getByRole('button', { name }))
      await reach(page, page.locator('.found button').first())
      for (const key of [...Array(place).fill('ArrowDown'), 'Enter']) await page.keyboard.press(key)
    }
    await s.go(page, pages.query)
    await page.locator('.legend b').first().waitFor()
    if (look.phone) {
      const [plot, times] = [await page.locator('.plot').first().boundingBox(), await page.locator('.times').boundingBox()]
      s.check(plot.y + plot.height <= 844 && times.height < 40, `the graph begins at ${plot.y}, below controls of ${times.height} pixels`)
      await press(page, page.getByRole('button', { name: /^Menu/ }))
      await look.check('menu')
      await press(page, page.getByRole('button', { name: /^Menu/ }))
      await press(page, page.getByRole('button', { name: 'More', exact: true }))
      await page.getByLabel('From').waitFor()
    }
    await choose(page, 'Metrics', 'Explore')
    await page.getByRole('button', { name: /bakery/ }).waitFor()
    await look.check('explore-jobs')
    await press(page, page.getByRole('button', { name: /bakery/ }))
    // The server may list a name whose samples lie shortly before the range.
    await eventually(names, /^flour_kilos,oven_celsius,(rolls_sold,)?go_threads$/, 'the metrics of the job')
    await pick('oven_celsius', 1)
    await press(page, page.locator('.bars').getByRole('button', { name: 'right' }))
    await page.getByText('1 series in the last hour').waitFor()
    await page.locator('.legend b').first().waitFor()
    await look.check('explore-metric')
    const link = await page.getByRole('link', { name: 'Graph it' }).getAttribute('href')
    s.check(decodeURIComponent(link).includes('oven_celsius{job="bakery",+oven="right"}'), `Graph it leads to ${link}`)
    await page.goBack()
    await page.getByText('2 series in the last hour').waitFor()
    await page.goBack()
    await page.getByLabel('Range up to now').selectOption('6h')
    await eventually(names, ['flour_kilos', 'oven_celsius', 'rolls_sold', 'go_threads'], 'the metrics of six hours')
    await pick('rolls_sold', 2)
    await page.locator('.legend b').first().waitFor()
    await page.getByLabel('Range up to now').selectOption('1h')
    await page.getByText('It had no values in the last 1h.').waitFor()
  })
}
