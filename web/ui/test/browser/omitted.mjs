// A file of Prometheus with parts that the server leaves out: the pages name each of them.
import { writeFileSync } from 'node:fs'
import { withServer } from './ownserver.mjs'
import { inspect, views } from './pages.mjs'

const configuration = `scrape_configs:
  - job_name: mainframes
    punchcard_sd_configs: [{}]
runtime: {gogc: 50}
storage: {tsdb: {out_of_order_time_window: 1h}}
`

export async function omitted(s) {
  if (!process.env.BINARY) return
  await withServer(configuration, ['--web.enable-lifecycle'], async (at, file) => {
    for (const [view, options] of Object.entries(views)) {
      const page = await s.open({ ...options, at, bypassCSP: true })
      for (const [name, wanted] of [['targets', /mainframes .*prometheus\.yml:3\s.*punchcard_sd_configs/], ['status', /(?=.*runtime)(?=.*storage\.tsdb).*job mainframes/s]]) {
        await s.go(page, `#/${name}`, at)
        const text = await page.locator('.omitted').innerText()
        s.check(wanted.test(text), `the ${name} page says: ${text}`)
        await inspect(s, page, `omitted-${name}`, view)
      }
      await page.context().close()
    }
    const page = await s.open({ at })
    await s.go(page, '#/targets', at)
    await page.locator('.omitted').waitFor()
    writeFileSync(file, 'global: {scrape_interval: 1m}\n')
    s.check((await fetch(at + '-/reload', { method: 'POST' })).ok, 'the reload failed')
    await page.locator('.omitted').waitFor({ state: 'detached' })
    await page.context().close()
  })
}
