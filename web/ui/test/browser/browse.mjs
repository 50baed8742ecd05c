// People look for keys and documents, and change them. What is stored tries to be markup.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { send } from './keyspaces.mjs'
import { eachLook, press, reach } from './looks.mjs'
import { freePort, withServer } from './ownserver.mjs'

const markup = '<img src=x onerror=alert(1)><b>bold</b>'
const times = (n, make) => Array.from({ length: n }, (_, i) => make(i))

// hands has the steps of a person on a page.
function hands(s, page) {
  const button = (name) => page.getByRole('button', { name, exact: true }).last()
  const click = (name) => press(page, button(name))
  return {
    button, click,
    follow: (name) => press(page, page.getByRole('link', { name, exact: true })),
    sees: (words) => page.getByText(words).first().waitFor(),
    async type(label, words) {
      const field = page.getByRole('textbox', { name: label, exact: true }).last()
      if (!page.byTouch) await reach(page, field)
      await field.fill(words)
    },
    async confirm(verb) {
      await click('Continue')
      await click(verb)
    },
    async closed() {
      await page.getByRole('dialog').waitFor({ state: 'detached' })
      s.check((await page.locator('main img, main b:text-is("bold")').count()) === 0, 'stored text has become markup')
    },
  }
}

async function ask(at, method, path, body, headers) {
  const response = await fetch(`${at}kv/${path}`, { method, body, headers })
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
  return response
}

async function onDisk(s, page, look, at) {
  const { button, click, follow, sees, type, confirm, closed } = hands(s, page)
  await ask(at, 'PUT', 'v1/config/app%2F..%2F100%25%FF?ttl=2h', `{"id":9007199254740993,"note":"${markup}"}`, { 'Content-Type': 'application/json' })
  const stored = () => ask(at, 'GET', 'v1/config/app%2F..%2F100%25%FF')
  await s.go(page, '#/keys?space=config', at)
  await click('user:')
  await click('Show more')
  await sees('user:99')
  await type('Prefix', 'app/')
  await click('Search')
  await follow('app/../100%\\xff')
  await sees('"id": 9007199254740993')
  await look.check('key')
  await click('Edit')
  await type('Value', 'mine')
  await ask(at, 'PUT', 'v1/config/app%2F..%2F100%25%FF?ttl=2h', 'theirs', { 'Content-Type': 'text/csv' })
  page.tolerant = true
  await confirm('Replace')
  await sees('Somebody has changed the key')
  await look.check('key-conflict')
  await click('Cancel')
  await sees('theirs')
  await click('Edit')
  await type('Value', markup)
  await confirm('Replace')
  await sees(markup)
  await closed()
  const changed = await stored()
  s.check(await changed.text() === markup && changed.headers.get('Content-Type') === 'text/csv' && changed.headers.has('Varve-Expires'),
    'an edit has lost the value, its type or its expiry')
  await click('Delete')
  await click('Delete permanently')
  await sees('No key has this prefix')

  await s.go(page, '#/keys?space=config&key=film&prefix=f', at)
  await sees('This is the first 16 KiB of 2 MiB')
  s.check(await button('Edit').isDisabled(), 'a cut value can be edited')
  const [download] = await Promise.all([page.waitForEvent('download'), follow('Download')])
  s.check((await text(await download.createReadStream())).length === 2 << 20, 'the download is not the whole value')
  await look.check('key-binary')
}

async function inRedis(s, page, look, at) {
  const { click, follow, sees, type, confirm, closed } = hands(s, page)
  await s.go(page, '#/keys?space=redis:0&prefix=cart', at)
  await follow('cart:7')
  await click(`Edit ${markup}`)
  await type('Value', `by the ${look.name}`)
  await confirm('Replace')
  await closed()
  await sees(`by the ${look.name}`)
  await look.check('key-hash')
  await s.go(page, '#/keys?space=redis:0&key=queue&from=100', at)
  await sees('letter 199')
  await s.go(page, '#/keys?space=redis:0&key=events', at)
  await sees('kind: login, user: ada')
}

async function inTree(s, page, look, at) {
  const { click, follow, sees, type } = hands(s, page)
  const names = () => page.getByRole('table', { name: 'Keys' }).locator('code').allTextContents()
  await s.go(page, '#/keyspaces', at)
  await sees(/^40,000 keys · /)
  await look.check('prefixes')
  await follow('Browse its keys')
  await sees(/^40,009 keys, .* of memory/)
  await click('user:')
  await click('user:1:')
  await sees('user:1:visits')
  const tree = (await names()).join(' ')
  s.check(tree === 'cart:7 session: user: user:0: user:1: user:1:profile user:1:visits user:2: events queue', `the tree is ${tree}`)
  await look.check('key-tree')
  await page.getByLabel('Of type').selectOption('hash')
  await sees(/^4 keys, /)
  await type('Pattern', 'user:*:profile')
  await click('Search')
  await sees(/^3 keys, /)
  await sees('user:2:profile')

  // A count that breaks off says that it is partial, and goes on from there.
  page.tolerant = true
  const failure = { status: 500, json: { status: 'error', errorType: 'internal', error: 'a test' } } // After an outage it would ask again by itself.
  await page.route(/browse.*after=\w/, (route) => route.fulfill(failure), { times: 1 })
  await s.go(page, '#/keys?space=redis:0', at)
  await sees('The counts are partial')
  await sees(/^at least [\d,]+ keys$/)
  await look.check('key-partial')
  await click('Count further')
  await sees(/^40,009 keys, /)
  page.tolerant = false

  await page.route('**/status/keyspaces', () => {})
  for (const [hash, name] of [['#/keyspaces', 'Keyspaces in memory'], ['#/keys', 'Keys']]) {
    await page.goto(at + hash)
    await page.locator('.card', { has: page.getByRole('heading', { name, exact: true }) }).getByText('Loading…').waitFor()
  }
  await page.unroute('**/status/keyspaces')
}

async function inEtcd(s, page, look, at) {
  const { click, sees, type, confirm, closed } = hands(s, page)
  await s.go(page, '#/keys?space=etcd:keys', at)
  await click('New key')
  await type('Key', `/registry/${look.name}`)
  await type('Value', 'up')
  await confirm('Create')
  await closed()
  await click('Set expiry')
  await type('Expires in', '10m')
  await confirm('Set expiry')
  await sees('granted for 10 min')
  await look.check('key-etcd')
}

export async function browseKeys(s) {
  if (!process.env.BINARY) return
  const port = await freePort()
  await withServer('global: {}\n', [`--redis.listen=127.0.0.1:${port}`, `--etcd.listen=127.0.0.1:${await freePort()}`], async (at) => {
    await ask(at, 'PUT', 'spaces/config', '{}')
    await ask(at, 'POST', 'v1/config', JSON.stringify({ operations: times(70, (i) => ({ op: 'put', key: `user:${i + 30}`, value: 'x' })) }))
    await ask(at, 'PUT', 'v1/config/film', Uint8Array.from({ length: 2 << 20 }, (_, i) => i % 128))
    await send(port, [
      ['HSET', 'cart:7', markup, '1', 'coupon', 'WINTER'], ['RPUSH', 'queue', ...times(5000, (i) => `letter ${i}`)],
      ['XADD', 'events', '*', 'kind', 'login', 'user', 'ada'], ['MSET', ...times(80000, (i) => `session:${i}`)],
      ...times(3, (i) => ['HSET', `user:${i}:profile`, 'name', 'Ada']), ...times(3, (i) => ['INCR', `user:${i}:visits`]),
    ])
    await eachLook(s, async (page, look) => {
      for (const task of [inTree, inRedis, inEtcd, onDisk]) await task(s, page, look, at)
    }, { at })
  })
}

async function inTable(s, page, look, at) {
  const { click, sees, type } = hands(s, page)
  const exported = async (format) => {
    const [download] = await Promise.all([page.waitForEvent('download'), click(`Export ${format}`)])
    return text(await download.createReadStream())
  }
  await s.go(page, '#/documents?collection=shop.payments', at)
  for (const cell of [/^[\da-f]{24}$/, /^2026-01-1\d \d\d:\d\d:00$/, /^19\.90$/, /^9007199254740993$/]) await sees(cell)
  const all = JSON.parse(await exported('JSON'))
  s.check(all.length === 150 && all[149].account.$numberLong === '9007199254740993', 'the export has lost documents or digits')
  await look.check('document-table')
  await click('Pipeline')
  await sees('These are the first 100 results')
  await type('Stages', '[{$group: {_id: "$account", sum: {$sum: "$amount"}}}]')
  await click('Explain')
  await sees('The result has 1 document')
  await sees(/^2985\.00$/)
  const table = await exported('CSV')
  s.check(table === '_id,sum\n9007199254740993,2985.00\n', `the export of a pipeline is ${table}`)
  await look.check('pipeline')
  page.tolerant = true
  await type('Stages', '[{$out: "orders"}]')
  await click('Run')
  await sees('it needs the MongoDB protocol and the scope write')
}

export async function browseDocuments(s) {
  if (!process.env.BINARY) return
  await withServer('global: {}\n', [], async (at) => {
    await ask(at, 'POST', 'docs/shop.orders', JSON.stringify(times(300, (i) => ({ total: i, city: `town ${i % 100}`, note: markup }))))
    await ask(at, 'POST', 'docs/shop.payments', JSON.stringify(times(150, (i) => ({
      at: { $date: '2026-01-15T12:00:00Z' }, amount: { $numberDecimal: '19.90' }, account: { $numberLong: '9007199254740993' },
      payer: { name: `customer ${i}`, tags: ['new'] },
    }))))
    await eachLook(s, async (page, look) => {
      const { click, follow, sees, type, confirm, closed } = hands(s, page)
      await s.go(page, '#/documents', at)
      await follow('shop.orders')
      await type('Filter', '{city: "town 7"}')
      await type('Sort', '-total')
      await click('Explain')
      await sees('An index on {"city":1,"total":-1} would help')
      await look.check('find')
      await type('Filter', '')
      await type('Projection', 'total')
      await click('Find')
      await follow('Next page')
      await sees(/^279$/)

      const typed = '"_id":"../a%","n":{"$numberLong":"5"},"x":1.0,"at":{"$date":"2026-01-31T19:40:00Z"},"by":{"$oid":"0123456789abcdef01234567"}'
      await click('New document')
      await type('Document', `{${typed},"note":"old"}`)
      await confirm('Insert')
      await closed()
      await click('Edit')
      await type('Document', (await page.getByRole('textbox', { name: 'Document' }).inputValue()).replace('old', markup))
      await confirm('Replace')
      await closed()
      const stored = await (await ask(at, 'GET', 'docs/shop.orders/..%2Fa%25?exact=true')).text()
      s.check(stored.trim() === `{${typed},"note":"${markup}"}`, `an edit has changed types: ${stored}`)
      await click('Delete')
      await look.check('document')
      await click('Delete permanently')
      await sees('20 of 300')
      await inTable(s, page, look, at)
    }, { at })
  })
}

// browseAsReader finds every change disabled, and refused.
export async function browseAsReader(s) {
  if (!process.env.BINARY) return
  const file = `${mkdtempSync(join(tmpdir(), 'varve-'))}/web.yml`
  writeFileSync(`${file}.token`, 'a-reader-token-of-the-test')
  writeFileSync(file, 'tokens: [{name: reader, token_file: web.yml.token, scopes: [read, keys]}]\n')
  const headers = { Authorization: 'Bearer a-reader-token-of-the-test' }
  await withServer('global: {}\n', [`--web.config.file=${file}`], async (at) => {
    const page = await s.open({ at, extraHTTPHeaders: headers })
    for (const [hash, name] of [['#/keys', 'New key'], ['#/documents', 'New document']]) {
      await s.go(page, hash, at)
      await page.getByText('the scope write, which reader does not have').waitFor()
      s.check(await page.getByRole('button', { name }).isDisabled(), `a reader has ${name}`)
    }
    const { status } = await fetch(`${at}kv/browse/s?key=k`, { method: 'POST', body: '{"op":"create"}', headers })
    s.check(status === 403, `a reader's edit is answered ${status}`)
  }).finally(() => rmSync(dirname(file), { recursive: true }))
}
