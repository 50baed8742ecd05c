import { afterEach, expect, test, vi } from 'vitest'
import { against, forbids } from '../src/shared/access'
import { get, setTenant, watchLogin, type Access } from '../src/shared/api'
import { shellWord } from '../src/shared/shell'

afterEach(() => {
  vi.unstubAllGlobals()
})

test('protected mode forbids what the scope write would allow', () => {
  const ann: Access = { user: 'ann', tenant: 'anonymous', scopes: ['read', 'write'], wholeNode: true, adminAPI: true }
  expect([forbids(ann, 'write', 'Saving'), forbids(ann, 'keys', 'This page')]).toEqual(['', 'This page needs the scope keys, which ann does not have.'])
  const stranger = { ...ann, user: '', protected: 'Add users' }
  expect([forbids(stranger, 'write', 'Saving'), against(stranger)]).toEqual(['Add users.', 'Add users.'])
})

test('a request names the tenant, and tells of a refused login', async () => {
  const [statuses, tenants, refused] = [[401, 503, 200], [] as (string | null)[], [] as boolean[]]
  vi.stubGlobal('fetch', async (_: string, options: RequestInit) => {
    tenants.push(new Headers(options.headers).get('X-Scope-OrgID'))
    return Response.json({}, { status: statuses.shift() })
  })
  watchLogin((is) => refused.push(is))
  await get('labels').catch(() => undefined)
  setTenant('team-b')
  await get('labels').catch(() => undefined)
  await get('labels').catch(() => undefined)
  expect([tenants, refused]).toEqual([[null, 'team-b', 'team-b'], [true, false]])
})

test.each([['n-1.eu', 'n-1.eu'], ['', "''"], ["a $(b)'", "'a $(b)'\\'''"], ['a\n\x1b', "$'a\\012\\033'"]])('%j is one word for a shell', (text, want) => {
  expect(shellWord(text)).toBe(want)
})
