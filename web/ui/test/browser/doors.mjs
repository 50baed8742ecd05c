// The application under a route prefix, behind a name and password, and behind a proxy
// that adds a token.
import { write } from './data.mjs'

const now = Math.floor(Date.now() / 1000)
const views = [
  '#/query?e0=shop_queue_length&from=now-1h', `#/changed?expr=shop_queue_length&start=${now - 600}&end=${now}`,
  ...['home', 'views', 'views?builtin=hosts', 'manual', 'explore', 'targets', 'refused', 'cardinality', 'alerts', 'rules'].map((name) => `#/${name}`),
  ...['keys', 'keyspaces', 'documents', 'topics', 'status', 'storage', 'queries', 'cluster', 'regions'].map((name) => `#/${name}`),
]

// look opens every page. None may ask what is refused, which the browser's console tells.
async function look(s, at, options, how) {
  const page = await s.open({ ...options, at })
  for (const hash of views) {
    await s.go(page, hash, at)
    await page.locator('main > *').nth(1).waitFor()
    s.check((await page.locator('.problem').count()) === 0, `${hash} ${how}: ${await page.locator('.problem').allInnerTexts()}`)
    await s.shoot(page, `${how.replaceAll(' ', '-')}-${hash.match(/\w+/)[0]}`, { fullPage: true })
  }
  return page
}

async function through(s, at, options, how) {
  const page = await look(s, at, options, how)
  await s.go(page, views[0], at)
  await page.locator('.legend b').first().waitFor()
  await page.locator('.cm-content').click()
  await page.keyboard.press('Control+A')
  await page.keyboard.type('shop_sto', { delay: 30 })
  await page.locator('.cm-tooltip-autocomplete').getByText('shop_stock_bytes').waitFor()
  await page.context().close()
}

// limited looks as somebody who may not do everything: the pages say what they leave out.
async function limited(s, at, token, how, said) {
  const page = await look(s, at, { extraHTTPHeaders: { Authorization: `Bearer ${token}` } }, how)
  for (const [hash, text] of Object.entries(said)) {
    await s.go(page, hash, at)
    await page.getByText(text).first().waitFor().catch(() => s.problems.push(`${hash} ${how} does not say “${text}”`))
  }
  await page.context().close()
}

// doors takes the address of a server that serves under a prefix, and of one that
// demands what is in secret: a user, a password and a token.
export async function doors(s, { prefixed, guarded, user, password, token, reader, team }) {
  await through(s, prefixed, {}, 'under a prefix')
  await write(guarded, { Authorization: `Bearer ${token}` })
  await through(s, guarded, { httpCredentials: { username: user, password } }, 'with a password')
  await through(s, guarded, { extraHTTPHeaders: { Authorization: `Bearer ${token}` } }, 'with a token')

  await limited(s, guarded, reader, 'as a reader', { '#/storage': 'the scope admin, which reader does not have' })
  const node = 'of the whole node, and not shown to the tenant blue'
  await limited(s, guarded, team, 'as a team', { '#/storage': node, '#/status': node, '#/cluster': node, '#/regions': node, '#/cardinality': node })

  const stranger = await fetch(guarded)
  s.check(stranger.status === 401 && /^Basic/.test(stranger.headers.get('www-authenticate')), `a stranger is answered ${stranger.status}`)
}
