import { afterEach, expect, test, vi } from 'vitest'
import { ask } from '../src/graph/answers'
import { change } from '../src/shared/api'

afterEach(() => {
  vi.unstubAllGlobals()
})

test.each([[200, /login/], [413, /client_max_body_size/]])("a proxy's page with the status %i fails a change", async (status, told) => {
  vi.stubGlobal('fetch', async () => new Response('<html></html>', { status, headers: { 'Content-Type': 'text/html' } }))
  await expect(change('admin/scrub', {})).rejects.toThrow(told)
})

test.each([undefined, 60000])('a query at %s names its dashboard and panel in UTF-8', async (at) => {
  let sent = new Headers()
  vi.stubGlobal('fetch', async (_: string, options: RequestInit) => {
    sent = new Headers(options.headers)
    return Response.json({ status: 'success', data: { resultType: 'vector', result: [] } })
  })
  await ask({ expr: 'up', index: 0, range: { from: 0, to: 60000, step: 15 }, at, hasUnit: true, asker: { dashboard: 'Läden 店', panel: 'a\nb' } })
  const text = (name: string) => new TextDecoder().decode(Uint8Array.from(sent.get(name)!, (c) => c.charCodeAt(0)))
  expect([text('X-Dashboard-Uid'), text('X-Panel-Id')]).toEqual(['Läden 店', 'a b'])
})
