import { afterEach, expect, test, vi } from 'vitest'
import { change } from '../src/shared/api'

afterEach(() => {
  vi.unstubAllGlobals()
})

test.each([[200, /login/], [413, /client_max_body_size/]])("a proxy's page with the status %i fails a change", async (status, told) => {
  vi.stubGlobal('fetch', async () => new Response('<html></html>', { status, headers: { 'Content-Type': 'text/html' } }))
  await expect(change('admin/scrub', {})).rejects.toThrow(told)
})
