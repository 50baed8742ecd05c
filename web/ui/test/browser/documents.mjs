// The documents page shows what a client has stored and asked.
import { onScreen } from './incident.mjs'
import { withServer } from './ownserver.mjs'
import { inspect, views } from './pages.mjs'

export async function documents(s) {
  const none = await s.open()
  await s.go(none, '#/documents')
  await none.getByText('There is no collection yet').waitFor()
  await none.context().close()
  if (!process.env.BINARY) return
  await withServer('global: {}\n', ['--documents.slower-than=1ms'], async (at) => {
    const post = async (path, body) => {
      const response = await fetch(`${at}kv/docs/${path}`, { method: 'POST', body: typeof body === 'string' ? body : JSON.stringify(body) })
      const text = await response.text()
      if (!response.ok) throw new Error(`${path}: ${text}`)
    }
    await post('users/_indexes', { key: { city: 1, tags: 1 } })
    await post('users/_import', Array.from({ length: 30000 }, (_, i) => JSON.stringify({ name: `user ${i}`, city: i % 100 ? `town ${i % 100}` : 'New York', tags: ['a', i % 3 ? 'b' : 'premium'] })).join('\n'))
    await post('orders', { total: 12 })
    for (let i = 0; i < 7; i++) await post('users/_find', { filter: { city: 'New York', tags: 'premium' } })
    for (const name of ['nobody', 'user 29000', 'user 29001']) await post('users/_find', { filter: { name }, sort: '<b>age</b>', limit: 1 })
    await post('users/_find', { sort: 'name', limit: 1 })
    for (const [view, options] of Object.entries(views)) {
      const page = await s.open({ ...options, at, bypassCSP: true })
      await s.go(page, '#/documents', at)
      const collections = page.getByRole('table', { name: 'Collections' })
      await onScreen(s, collections.getByText('30,000'), `the number of documents (${view})`)
      const shape = page.getByRole('row').filter({ hasText: '{"name":?} sorted by {"<b>age</b>":1}' })
      for (const text of [/^3$/, 'An index on {"name":1,"<b>age</b>":1}']) await onScreen(s, shape.getByText(text), `${text} of the slow queries (${view})`)
      const returned = await page.getByRole('row').filter({ hasText: '{} sorted by {"name":1}' }).locator('[data-label=Returned]').textContent()
      s.check(returned === '1', `a find with limit 1 has returned ${returned}`)
      await inspect(s, page, 'documents', view)
      await collections.getByRole('link', { name: /users/ }).click()
      await onScreen(s, page.getByRole('row').filter({ hasText: 'on arrays' }).getByText(/^7$/), `the uses of the index (${view})`)
      await page.context().close()
    }
    const tenant = await s.open({ at, extraHTTPHeaders: { 'X-Scope-OrgID': 'blue' } })
    await s.go(tenant, '#/documents', at)
    await tenant.getByText('not shown to the tenant blue').waitFor()
    await tenant.context().close()
  })
}
