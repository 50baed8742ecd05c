// Each button that destroys, for destroy.mjs. fill makes two things, doomed and spared, and left lists those that exist.
// opener finds the button for the doomed one. names is what its question must say, if that is not "doomed".
import { importMetrics } from './server.mjs'

const both = ['doomed', 'spared']
const button = (within, name) => within.getByRole('button', { name, exact: true })

export async function ask(s, method, path, body) {
  const headers = typeof body === 'object' ? { 'Content-Type': 'application/json' } : {}
  const response = await fetch(s.base + path, { method, headers, body: typeof body === 'object' ? JSON.stringify(body) : body })
  const text = await response.text()
  return !response.ok ? undefined : /^[[{]/.test(text) ? JSON.parse(text) : text
}

async function each(make) {
  for (const name of both) await make(name)
}

async function existing(has) {
  const found = await Promise.all(both.map(has))
  return both.filter((_, i) => found[i])
}

const found = (path) => (s) => existing(async (name) => await ask(s, 'GET', path(name)) !== undefined)
const mentioned = (path) => async (s) => {
  const text = JSON.stringify(await ask(s, 'GET', path))
  return both.filter((name) => text.includes(name))
}
const values = async (s, query) => (await ask(s, 'GET', `api/v1/query?query=${encodeURIComponent(query)}`)).data.result

// mocked stands in for a list whose real rows need minutes of work. The parts gaps and queryPage end real ones.
function mocked(list, removal, respond) {
  const left = new Set(both)
  return {
    async fill(_, page) {
      await page.route(list, (route) => route.fulfill({ json: { status: 'success', data: respond([...left]) } }))
      await page.route(removal, (route) => {
        left.delete(both.find((name) => route.request().url().includes(name)))
        return route.fulfill({ status: 204 })
      })
    },
    left: () => [...left],
  }
}

// deliver makes a topic whose two messages are pending in the group g, or else dead letters.
async function deliver(s, topic, dead) {
  await ask(s, 'PUT', `kv/topics/${topic}`, { ack_timeout: '1h', max_deliveries: 1 })
  await ask(s, 'PUT', `kv/topics/${topic}/groups/g`)
  const { ids } = await ask(s, 'POST', `kv/topics/${topic}/batch`, { messages: both.map((data) => ({ data })) })
  await ask(s, 'GET', `kv/topics/${topic}/groups/g/messages`)
  if (dead) await ask(s, 'POST', `kv/topics/${topic}/groups/g/nack`, { ids })
  return ids
}

function pending(topic, name) {
  let ids
  return {
    source: 'data/topics/groups.tsx', address: `#/topics?topic=${topic}&group=g`, names: '-0 ',
    async fill(s) { ids = await deliver(s, topic) },
    opener: (page) => button(page, name).first(),
    async left(s) {
      const { oldest_pending: all } = await ask(s, 'GET', `kv/topics/${topic}/groups/g`)
      return both.filter((_, i) => all.some((p) => p.id === ids[i]))
    },
  }
}

const deadLetter = (topic, name) => ({
  source: 'data/topics/messages.tsx', address: `#/topics?topic=${topic}&show=dead`, names: '-0 ',
  fill: (s) => deliver(s, topic, true),
  opener: (page) => button(page.locator('article', { hasText: 'doomed' }), name),
  left: mentioned(`kv/topics/${topic}.dead/messages`),
})

const dashboards = (prefix) => ({
  fill: (s) => each((name) => ask(s, 'PUT', `api/v1/views/${prefix}-${name}`, { panels: [{ title: 'old', queries: ['up'] }] })),
  left: (s) => existing(async (name) => JSON.stringify(await ask(s, 'GET', `api/v1/views/${prefix}-${name}`))?.includes('"old"')),
})

const alertNames = async (s) => (await ask(s, 'GET', 'api/v1/rules?type=alert')).data.groups.flatMap((g) => g.rules)
const builtIn = { doomed: 'HostMemoryLow', spared: 'HostCPUBusy' }
const adjust = (page) => page.getByRole('link', { name: 'Adjust' }).first().click()

export const places = {
  'a key': {
    source: 'data/browse/edits.tsx', address: '#/keys?space=config&key=doomed',
    fill: (s) => each((name) => ask(s, 'PUT', `kv/v1/config/${name}`, 'text')),
    opener: (page) => button(page, 'Delete'),
    left: found((name) => `kv/v1/config/${name}`),
  },
  'a field of a hash': {
    source: 'data/browse/edits.tsx', address: '#/keys?space=redis:0&key=cart',
    fill: (s) => each((name) => ask(s, 'POST', 'kv/browse/redis:0?key=cart', {
      op: name === 'doomed' ? 'create' : 'add_element', type: 'hash', name64: btoa(name), value64: btoa('1'),
    })),
    opener: (page) => button(page, 'Remove doomed'),
    left: async (s) => (await ask(s, 'GET', 'kv/browse/redis:0?key=cart')).elements.map((e) => atob(e.name64)),
  },
  'a document': {
    source: 'data/browse/document.tsx', address: `#/documents?collection=shop.users&id=${encodeURIComponent('"doomed"')}`,
    fill: (s) => each((name) => ask(s, 'POST', 'kv/docs/shop.users', { _id: name })),
    opener: (page) => button(page, 'Delete'),
    left: mentioned('kv/docs/shop.users'),
  },
  'a topic': {
    source: 'data/topics/topic.tsx', address: '#/topics?topic=doomed',
    fill: (s) => each((name) => ask(s, 'PUT', `kv/topics/${name}`)),
    opener: (page) => button(page, 'Delete topic'),
    left: found((name) => `kv/topics/${name}`),
  },
  'a group': {
    source: 'data/topics/groups.tsx', address: '#/topics?topic=grouped&group=doomed',
    fill: (s) => each((name) => ask(s, 'PUT', `kv/topics/grouped/groups/${name}`)),
    opener: (page) => button(page, 'Delete group'),
    left: mentioned('kv/topics/grouped'),
  },
  'an acknowledged message': pending('acked', 'Acknowledge'),
  'a returned message': pending('returned', 'Return'),
  'a removed dead letter': deadLetter('removed', 'Remove'),
  'a dead letter that is published again': deadLetter('revived', 'Publish again'),
  samples: {
    source: 'system/storage/deletions.tsx', address: '#/storage',
    fill: (s) => importMetrics(s, both.map((name) => `${name} 1 ${Math.floor(Date.now() / 1000) - 5}`)),
    async before(page) {
      await page.getByLabel('Series', { exact: true }).fill('doomed')
      await button(page, 'Preview deletion').click()
    },
    opener: (page) => page.getByRole('button', { name: /^Delete samples of/ }),
    left: (s) => existing(async (name) => (await values(s, name)).length > 0),
  },
  'a running query': {
    source: 'system/queries.tsx', address: '#/queries',
    ...mocked('**/status/active_queries', '**/status/active_queries?id=*', (left) => ({ queries: left.map((id) => ({ id, query: id, phase: 'running', ageSeconds: 9 })) })),
    opener: (page) => button(page.locator('.running'), 'Cancel').first(),
  },
  'a gap': {
    source: 'system/status/gaplist.tsx', address: '#/status',
    ...mocked('**/api/v1/gaps', '**/admin/gaps/*', (left) => ({ gaps: left.map((id) => ({ id, cause: 'restore', state: 'lost', min: 1e12, max: 2e12, text: 'a restore' })) })),
    opener: (page) => button(page, 'Forget…').first(),
  },
  'a silence': {
    source: 'alerting/silences.tsx', address: '#/alerts',
    fill: (s) => each((name) => ask(s, 'POST', 'alertmanager/api/v2/silences', {
      matchers: [{ name: 'job', value: name, isRegex: false }], createdBy: 'a', comment: 'a test',
      startsAt: new Date(), endsAt: new Date(Date.now() + (name === 'doomed' ? 1 : 2) * 3600e3),
    })),
    opener: (page) => button(page.locator('.alert', { hasText: 'doomed' }), 'Expire'),
    left: async (s) => (await ask(s, 'GET', 'alertmanager/api/v2/silences')).filter((one) => one.status.state === 'active').map((one) => one.matchers[0].value).sort(),
  },
  'a host': {
    source: 'alerting/retire.tsx', address: '#/alerts?search=HostDown',
    async fill(s) {
      const silentSince = Math.floor(Date.now() / 1000) - 600
      const record = (name) => both.map((instance) => ({ record: name, expr: `vector(${silentSince})`, labels: { instance } }))
      const alert = { alert: 'HostDown', expr: 'builtin:host_silent', labels: { builtin: 'true' } }
      await ask(s, 'POST', 'config/v1/rules/hosts', { name: 'hosts', rules: [...record('builtin:host_silent'), ...record('builtin:target_silent'), alert] })
    },
    opener: (page) => button(page.locator('.alert', { hasText: 'instance="doomed"' }), 'Retire host').first(),
    left: (s) => existing(async (name) => (await values(s, `last_over_time(builtin:target_removed{instance="${name}"}[1h])`)).length === 0),
  },
  'an alert': {
    source: 'alerting/saving.tsx', address: '#/rules?file=own&group=own&alert=doomed&nth=0',
    fill: (s) => ask(s, 'POST', 'config/v1/rules/own', { name: 'own', rules: both.map((alert) => ({ alert, expr: 'orders > 5' })) }),
    opener: (page) => button(page, 'Delete'),
    left: mentioned('config/v1/rules/own/own'),
  },
  'a built-in alert': {
    source: 'alerting/saving.tsx', address: `#/alerts?search=${builtIn.doomed}`, names: builtIn.doomed,
    fill() {},
    before: adjust,
    opener: (page) => button(page, 'Turn off'),
    left: (s) => existing(async (name) => (await alertNames(s)).some((rule) => rule.name === builtIn[name])),
  },
  'the changes of a built-in alert': {
    source: 'alerting/saving.tsx', address: '#/alerts?search=HostClockWrong', names: 'HostClockWrong',
    fill: (s) => each((name) => {
      const alert = name === 'doomed' ? 'HostClockWrong' : 'HostInodesLow'
      return ask(s, 'POST', 'config/v1/rules/changed', { name: `builtin:${alert}`, rules: [{ alert, expr: `${name} > 5` }] })
    }),
    before: adjust,
    opener: (page) => button(page, 'Restore'),
    left: mentioned('config/v1/rules/changed'),
  },
  'a dashboard in the list': {
    source: 'overview/views/list.tsx', address: '#/views', ...dashboards('listed'),
    opener: (page) => button(page, 'Delete listed-doomed'),
  },
  'a dashboard in its settings': {
    source: 'overview/views/edit/settings.tsx', address: '#/views?name=set-doomed&edit=settings', ...dashboards('set'), undoes: true,
    opener: (page) => button(page, 'Delete the dashboard'),
  },
  'a dashboard that an import overwrites': {
    source: 'overview/views/import.tsx', address: '#/views', ...dashboards('own'), undoes: true,
    async before(page) {
      await button(page, 'Import from Grafana…').click()
      await page.getByLabel('Or paste JSON').fill(JSON.stringify({ title: 'own-doomed', panels: [{ type: 'timeseries', targets: [{ expr: 'up' }] }] }))
      await button(page, 'Import the dashboard').click()
    },
    opener: (page) => button(page, 'Overwrite'),
  },
  'a panel': {
    source: 'overview/views/edit/menu.tsx', address: '#/views?name=panels', undoes: true,
    fill: (s) => ask(s, 'PUT', 'api/v1/views/panels', { panels: both.map((title) => ({ title, queries: ['up'] })) }),
    before: (page) => button(page, 'Menu of “doomed”').click(),
    opener: (page) => button(page, 'Remove'),
    left: mentioned('api/v1/views/panels'),
  },
}
