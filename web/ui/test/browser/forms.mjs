// What the tests of editing share: stored things to edit, and the list of all forms that store something.
import { ok } from 'node:assert/strict'
import { send } from './keyspaces.mjs'
import { freePort, importMetrics, withServer } from './server.mjs'

export const button = (page, name) => page.getByRole('button', { name, exact: true }).last()
export const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })
export const field = (page, name) => page.getByLabel(name, { exact: true }).last()
export const sees = (page, text) => page.getByText(text).first().waitFor()

export async function call(s, method, path, body, headers) {
  const response = await fetch(s.base + path, { method, body: typeof body === 'object' ? JSON.stringify(body) : body, headers })
  const text = await response.text()
  ok(response.ok, `${method} ${path}: ${text}`)
  return /^[[{]/.test(text) ? JSON.parse(text) : text
}

export const viewPath = (name) => `api/v1/views/${encodeURIComponent(name)}`
export const storeView = (s, name, content) => call(s, 'PUT', viewPath(name), content, { 'If-Match': '*' }).catch(() => call(s, 'PUT', viewPath(name), content))
export const board = (...titles) => ({ panels: titles.map((title) => ({ title, queries: [`queue{of!="${title}"}`] })) })
export const grafanaFile = (title, more) => JSON.stringify({ title, uid: title, panels: [{ type: 'timeseries', title: 'Theirs', targets: [{ expr: 'queue' }] }], ...more })

async function fill(s, redisPort) {
  const now = Math.floor(Date.now() / 1000)
  await importMetrics(s, ['a', 'b', 'c'].flatMap((host, i) => Array.from({ length: 90 }, (_, m) => `queue{host="${host}"} ${i + 1} ${now + 60 * (m - 40)}`)))
  await storeView(s, 'Shop', board('One', 'Two'))
  await call(s, 'POST', 'config/v1/rules/shop', { name: 'shop', rules: [{ alert: 'Long', expr: 'queue > 50' }] })
  await call(s, 'PUT', 'kv/v1/config/colour', 'red')
  await call(s, 'POST', 'kv/docs/orders', { _id: 'first' })
  await call(s, 'PUT', 'kv/topics/jobs', {})
  await call(s, 'POST', 'alertmanager/api/v2/silences', {
    matchers: [{ name: 'alertname', value: 'Long', isRegex: false }], startsAt: new Date(), endsAt: new Date(Date.now() + 7200e3), createdBy: 'ann', comment: 'work',
  }, { 'Content-Type': 'application/json' })
  await send(redisPort, [['HSET', 'cart', 'item', '1']])
}

// withThings runs steps against a server that has one of each thing.
export async function withThings(s, steps) {
  const redisPort = await freePort()
  const files = { 'manager.yml': 'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n' }
  const flags = () => ['--alertmanager.config.file=manager.yml', '--rules.host-alerts', `--redis.listen=127.0.0.1:${redisPort}`]
  const things = (own) => fill(own, redisPort)
  await withServer(s, { files, flags }, [things, ...steps])
}

const shop = '#/views?name=Shop'
const key = '#/keys?space=config&key=colour'
const hash = '#/keys?space=redis:0&key=cart'
const topic = '#/topics?topic=jobs'

// A form is at an address, behind the button opener if it has one. label names a field, and text is typed into it. cancel is the kind
// of its control Cancel, if that is no button. Escape closes a form that has an opener. file is the source that calls useForm.
export const forms = [
  { name: 'a new dashboard', file: 'overview/views/edit/editor.tsx', at: '#/views?edit=new', label: 'Dashboard name', cancel: 'link' },
  { name: 'a new panel', at: `${shop}&edit=new`, label: 'Title', cancel: 'link' },
  { name: 'a panel', at: `${shop}&edit=0`, label: 'Title', cancel: 'link' },
  { name: 'a panel’s legend', at: `${shop}&edit=0`, label: 'Legend of A', cancel: 'link' },
  { name: 'a panel’s bound', at: `${shop}&edit=0`, label: 'Bad above', text: '7', cancel: 'link' },
  { name: 'the settings', file: 'overview/views/edit/settings.tsx', at: `${shop}&edit=settings`, label: 'Refresh every', text: '5m', cancel: 'link' },
  { name: 'the order', file: 'overview/views/order.tsx', at: shop, opener: 'Reorder', move: ['Move One down', 'Move One up'], escape: false },
  { name: 'a dashboard’s name', file: 'overview/views/rename.tsx', at: '#/views', opener: 'Rename Shop', label: 'New name' },
  { name: 'the import', file: 'overview/views/import.tsx', at: '#/views', opener: 'Import from Grafana…', label: 'Or paste JSON' },
  { name: 'a copy', file: 'graph/naming.tsx', at: '#/views?builtin=services', opener: 'Edit a copy', label: 'Dashboard name' },
  { name: 'a query’s dashboard', file: 'metrics/query/save.tsx', at: '#/query?e0=queue', opener: 'Add to dashboard…', label: 'Dashboard name' },
  { name: 'a new alert', file: 'alerting/form.tsx', at: '#/rules?expr=queue', label: 'Threshold', text: '9', cancel: 'none' },
  { name: 'an alert', at: '#/rules?file=shop&group=shop&alert=Long', label: 'Summary', cancel: 'none' },
  { name: 'a new silence', file: 'alerting/silences.tsx', at: '#/alerts', opener: 'New silence', label: 'Reason' },
  { name: 'a longer silence', file: 'shared/action.tsx', at: '#/alerts', opener: 'Extend', label: 'Longer by', text: '8h' },
  { name: 'a new key', at: '#/keys?space=config', opener: 'New key', label: 'Value' },
  { name: 'a value', at: key, opener: 'Edit', label: 'Value' },
  { name: 'an expiry', at: key, opener: 'Set expiry', label: 'Expires in', text: '1h' },
  { name: 'a new field', at: hash, opener: 'Add field', label: 'Value' },
  { name: 'a field', at: hash, opener: 'Edit item', label: 'Value' },
  { name: 'a new document', at: '#/documents?collection=orders', opener: 'New document', label: 'Document' },
  { name: 'a document', at: '#/documents?collection=orders&id="first"', opener: 'Edit', label: 'Document' },
  { name: 'a new topic', at: '#/topics', opener: 'New topic', label: 'Name' },
  { name: 'a message', at: topic, opener: 'Publish', label: 'Message' },
  { name: 'a topic’s settings', at: topic, opener: 'Settings', label: 'max_length', text: '5' },
  { name: 'a new group', at: topic, opener: 'New group', label: 'Name' },
]
