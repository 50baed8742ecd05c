// The cardinality page: who reads what.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { eachLook, reach } from './looks.mjs'
import { eventually, importMetrics, withServer } from './server.mjs'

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

// The period is one second, since nothing moves the clock of the program. A test of the package server does that for a day and the grace.
async function download(s) {
  const now = Math.floor(Date.now() / 1000)
  const days = (series) => Array.from({ length: 73 }, (_, i) => `${series} ${i} ${now - 60 - (72 - i) * 3600}`)
  await importMetrics(s, [...days('debug_seconds{pod="a"}'), ...days('debug_seconds{pod="b"}'), ...days('orders{shop="a"}')])
  await fetch(`${s.base}api/v1/query?query=orders`)
  const advised = async () => (await (await fetch(`${s.base}api/v1/status/usage?since=1s`)).json()).data.policy?.match(/\|\w+/g)
  await eventually(advised, ['|debug_seconds'], 'the policy')

  // None of the page's links is a read.
  const page = await s.open()
  const card = (name) => page.locator('.card', { has: page.getByRole('heading', { name, exact: true }) })
  await s.go(page, '#/cardinality?unread=1s')
  for (const [link, shown] of [
    [card('Labels with the most values').getByRole('button', { name: 'pod' }), '.panel tbody tr'],
    [card('Label pairs with the most series').locator('button', { hasText: 'pod=a' }), '.panel tbody tr'],
    [card('Metrics with the most series').locator('button', { hasText: 'debug_seconds' }), '.breakdown .open'],
    ...['debug_seconds', 'pod', 'pod=a'].map((name) => [page.getByRole('link', { name: `Query ${name}`, exact: true }), '.panel tbody tr']),
  ]) {
    await link.click()
    await page.locator(shown).first().waitFor()
    await page.waitForLoadState('networkidle')
    await page.goBack()
    await eventually(advised, ['|debug_seconds'], `the policy after ${link}`, 1000)
  }
  await card('Metrics').locator('button', { hasText: 'debug_seconds' }).click()
  await card('How to make debug_seconds smaller').getByText('regex: "debug_seconds", action: drop').waitFor()
  s.check(await page.getByLabel('Unread for').inputValue() === '1s', 'the period is lost on the way')

  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download policy' }).click()])
  const saved = join(s.folder, 'unread.yml')
  await file.saveAs(saved)
  s.check(readFileSync(saved, 'utf8').includes('|debug_seconds'), 'the file lacks the unread metric')
  const preview = execFileSync(process.env.BINARY, ['retention', '--dry-run', `--url=${s.base}`, `--config.file=${saved}`], { encoding: 'utf8' })
  s.check(preview.includes('debug_seconds'), `the dry run of the file says: ${preview}`)
}

export const policy = (s) => withServer(s, { flags: () => ['--web.enable-admin-api', '--self-scrape.interval=0s'] }, [download])
