// The cardinality page: who reads what.
import { eachLook, reach } from './looks.mjs'

export async function unread(s) {
  await eachLook(s, async (page, look) => {
    const card = page.getByRole('region', { name: 'Who reads what' })
    const press = async (name) => {
      const button = card.getByRole('button', { name })
      if (look.phone) return button.tap()
      await reach(page, button)
      await page.keyboard.press('Enter')
    }
    await s.go(page, '#/cardinality')
    await card.getByText('recording began').waitFor()
    s.check(await card.getByRole('button', { name: 'Download policy' }).isDisabled(), 'a new server offers a policy')
    await card.getByText(/not read in the last \d+ (s|min)/).waitFor()
    await look.check('unread-young')

    const metrics = [{ name: 'apiserver_watch_events_total', series: 41200, bytes: 9e7, unread: true }, { name: 'http_requests_total', series: 88000, bytes: 2e8, lastRead: '2026-12-27', by: 'dashboard' }]
    await page.route(/status\/usage/, (route) => {
      const rest = route.request().url().includes('ignore=') ? { policy: 'retention: {}' } : { broad: [{ selector: '{job="node"}', metrics: 249 }] }
      return route.fulfill({ json: { status: 'success', data: { knownSeconds: 3e6, date: '2026-12-29', bytes: 29e7, unreadBytes: 9e7, metricCount: 2, metrics, ...rest } } })
    })
    await card.getByLabel('Unread for').selectOption('7d')
    await card.getByText('by dashboard').waitFor()
    await look.check('unread')
    await press('Ignore')
    await card.locator('button:enabled', { hasText: 'Download policy' }).waitFor()
    const [file] = await Promise.all([page.waitForEvent('download'), press('Download policy')])
    s.check(file.suggestedFilename() === 'unread.yml', 'the policy has another name')
  })
}
