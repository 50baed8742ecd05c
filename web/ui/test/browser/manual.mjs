// A shipped alert and a finding lead to their steps, and so does a search, under a route prefix and without another host.
import { readFileSync } from 'node:fs'
import { eachLook, press } from './looks.mjs'
import { eventually, withServer } from './server.mjs'

export async function manual(s) {
  const shipped = readFileSync(new URL('../../../../docs/alerts.yml', import.meta.url), 'utf8')
  const files = {
    'varve.yml': 'global: {evaluation_interval: 1s}\nrule_files: [alerts.yml]',
    'alerts.yml': shipped.replace(/(alert: VarveDiskFull\n +expr: ).*/, '$1vector(1)'),
  }
  const flags = () => ['--config.file=varve.yml', '--web.route-prefix=/under']
  await withServer(s, { files, flags }, [(s) => {
    const at = `${s.base}under/`
    return eachLook(s, async (page, look) => {
      const isAt = (title) => eventually(() => page.evaluate(() => document.activeElement.textContent), title, 'the section')
      await s.go(page, '#/alerts?search=VarveDiskFull', at)
      await page.locator('p code', { hasText: 'varve status' }).first().waitFor()
      await s.shoot(page, `manual-alert-${look.name}`)
      await press(page, page.getByRole('link', { name: '“The disk is full” in the manual' }))
      await isAt('The disk is full')
      await s.shoot(page, `manual-steps-${look.name}`)
      await press(page, page.getByRole('link', { name: 'reload', exact: true }).first())
      await isAt('Reload')
      await look.check('manual')
      await s.go(page, '#/home', at)
      await press(page, page.getByRole('link', { name: '“When an alert fires” in the manual' }))
      await isAt('When an alert fires')
      await s.shoot(page, `manual-table-${look.name}`)
      await s.go(page, '#/manual?page=nothing', at)
      await page.getByRole('heading', { name: 'No such page' }).waitFor()
      await press(page, page.getByRole('link', { name: 'All pages' }))
      await page.getByRole('link', { name: 'Tutorial' }).waitFor()
      await look.check('manual-contents')
      const search = async (words) => {
        await page.getByRole('searchbox', { name: 'Search the manual' }).fill(words)
        await press(page, page.getByRole('button', { name: 'Search', exact: true }))
        await isAt(`Search for “${words}”`)
      }
      await search('disk full')
      const hit = page.getByRole('link', { name: 'Troubleshooting › The disk is full' })
      await hit.waitFor()
      await look.check('manual-search')
      await press(page, hit)
      await isAt('The disk is full')
      await page.goBack()
      await hit.waitFor()
      await search('<b>xyzzy & (')
      await page.getByText('No section matches').waitFor()
    }, { at })
  }])
}
