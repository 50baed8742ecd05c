// The Topics page: find the group that is behind, read without consuming, and change with a confirmation.
import { choose, eachLook, press } from './looks.mjs'
import { eventually, withServer } from './server.mjs'

const markup = '<img src=x onerror=alert(1)>'
const users = 'tokens:\n  - {name: operator, token_file: operator, scopes: [read, write, admin]}\n  - {name: viewer, token_file: viewer, scopes: [read, keys]}\n'
const as = (name) => ({ extraHTTPHeaders: { Authorization: `Bearer a-token-of-the-${name}` } })

async function ask(s, method, path, body) {
  const response = await fetch(s.base + path, { method, body: JSON.stringify(body), headers: as('operator').extraHTTPHeaders })
  return response.json().catch(() => null)
}
const kv = (s, method, path, body) => ask(s, method, `kv/topics/${path}`, body)

async function fill(s) {
  const orders = 'shop%2Forders'
  await kv(s, 'DELETE', orders)
  await kv(s, 'PUT', orders, { max_deliveries: 1, ack_timeout: '1h', max_age: '7d' })
  await kv(s, 'DELETE', `${orders}.dead`)
  await kv(s, 'PUT', `${orders}/groups/billing`)
  const numbered = Array.from({ length: 28 }, (_, i) => ({ data: `{"order":${i + 1}}`, fields: { trace: `a${i}` } }))
  await kv(s, 'POST', `${orders}/batch`, { messages: [...numbered, { data: markup }, { data64: btoa('\x00\xffPNG'.repeat(20)), fields64: [['/w==', 'AA==']] }] })
  await kv(s, 'PUT', `${orders}/groups/mail`, { after: 'end' })
  const { messages } = await kv(s, 'GET', `${orders}/groups/billing/messages?limit=4&consumer=worker-1`)
  await kv(s, 'POST', `${orders}/groups/billing/nack`, { ids: [messages[0].id] })
  return async () => (await kv(s, 'GET', orders)).groups?.map((g) => `${g.name} ${g.lag} ${g.pending}`)
}

async function unused(s) {
  const page = await s.open(as('operator'))
  await s.go(page, '#/topics')
  await page.getByText('Nobody has used topics').waitFor()
  s.check(!(await ask(s, 'GET', 'api/v1/status/keyspaces')).data.enabled, 'a look at the Topics page has started the keyspaces')
  await Promise.all(Array.from({ length: 55 }, (_, i) => kv(s, 'PUT', `user-${100 + i}`)))
}

const tasks = (s) => eachLook(s, async (page, look) => {
  const groups = await fill(s)
  const link = (name) => page.getByRole('link', { name, exact: true })
  const button = (name) => page.getByRole('button', { name, exact: true }).first()
  const bodies = () => page.locator('article > .long').allInnerTexts()
  await s.go(page, '#/status')
  await choose(page, 'Data', 'Topics')
  await eventually(() => page.locator('tbody tr').first().innerText(), /billing, mail.*30.*26.*3.*\ds.*1/s, 'the row of a topic')
  await press(page, link('Next page'))
  await link('user-154').waitFor()
  await page.getByLabel('Prefix').fill('shop')
  await press(page, button('Search'))
  await eventually(() => page.locator('tbody .lead').allInnerTexts(), ['shop/orders', 'shop/orders.dead'], 'a search')
  await look.check('topics')

  await press(page, link('billing'))
  await page.getByRole('region', { name: 'Consumers' }).getByText('worker-1').waitFor()
  await page.getByText(markup).waitFor()
  await page.getByText('00 ff 50 4e 47').waitFor()
  await look.check('topic')
  await press(page, link('Older'))
  await eventually(bodies, Array.from({ length: 10 }, (_, i) => `{"order":${10 - i}}`), 'older messages')
  await press(page, link('Follow'))
  await eventually(groups, ['billing 26 3', 'mail 0 0'], 'the groups after all that reading')

  await press(page, button('Publish'))
  await page.getByRole('textbox', { name: 'Message' }).fill('from the page')
  await press(page, button('Publish message'))
  await eventually(async () => (await bodies())[0], 'from the page', 'the tail')
  await press(page, button('Acknowledge'))
  await press(page, button('Acknowledge permanently'))
  await eventually(groups, ['billing 27 2', 'mail 1 0'], 'the groups after a publish and an ack')
  await press(page, link('Dead letters (1)'))
  await eventually(bodies, ['{"order":1}'], 'dead letters')
  await press(page, button('Publish again'))
  await press(page, button('Publish message'))
  await eventually(groups, ['billing 28 2', 'mail 2 0'], 'the groups after a dead letter was published again')
  await press(page, button('Settings'))
  await page.getByLabel('max_length').fill('500')
  await look.check('topic-settings')
  await press(page, button('Save settings'))
  await page.getByText('removed beyond 500, or after 1w').waitFor()

  await press(page, button('Delete topic'))
  await press(page, button('Cancel'))
  await press(page, button('Delete group'))
  await page.getByRole('dialog').waitFor()
  await eventually(groups, ['billing 28 2', 'mail 2 0'], 'the groups before any confirmation')
  page.tolerant = true // A refresh may meet what was just deleted.
  await press(page, button('Delete permanently'))
  await eventually(groups, ['mail 2 0'], 'the groups after one was deleted')
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await press(page, button('Delete topic'))
  await press(page, button('Delete permanently'))
  await link('user-100').waitFor()
  await eventually(groups, undefined, 'the deleted topic')
}, as('operator'))

async function viewer(s) {
  await fill(s)
  const page = await s.open(as('viewer'))
  await page.goto(`${s.base}#/topics?topic=shop%2Forders&group=billing`)
  await page.getByText(markup).waitFor()
  await page.getByText('Changes need the scope write').waitFor()
  s.check((await page.locator('[aria-haspopup=dialog]:enabled').count()) === 0, 'a viewer may open a change of a topic')
  const graph = new URLSearchParams((await page.getByRole('link', { name: 'Graph' }).getAttribute('href')).split('?')[1]).get('e0')
  await eventually(async () => (await ask(s, 'GET', `api/v1/query?query=${graph}`)).data.result[0]?.value[1], '26', 'the lag as a metric')
}

export const topics = (s) => withServer(s, {
  flags: () => ['--web.config.file=web.yml', '--self-scrape.interval=1s'],
  files: { 'web.yml': users, operator: 'a-token-of-the-operator', viewer: 'a-token-of-the-viewer' },
}, [unused, tasks, viewer])
