// Who asks, and what they may: pages ask only for what is answered, since each refusal is
// logged as somebody's attempt.

import { get, setTenant, type Access, type Reply } from './api'
import { visible } from './format'
import { useLookup } from './load'
import { current, save } from './store'

let asked: Promise<Reply<Access>> | undefined

// identify asks first without a tenant, since the one that the browser remembers may be another user's.
async function identify(): Promise<Reply<Access>> {
  const first = await get<Access>('status/access')
  const { tenant, tenants = [] } = first.data
  if (tenants.length < 2) return first
  const chosen = tenants.find((name) => name === current('tenant', '')) ?? tenant
  setTenant(chosen)
  return chosen === tenant ? first : get<Access>('status/access')
}

// chooseTenant reloads the page, so that nothing of the former tenant stays in it.
export function chooseTenant(name: string) {
  save('tenant', name)
  location.reload()
}

// knownAccess asks the server only until it has one answer.
export function knownAccess(): Promise<Reply<Access>> {
  asked ??= identify().catch((e) => {
    asked = undefined
    throw e
  })
  return asked
}

// useAccess asks once while the application is open, and again only after a failure.
export const useAccess = () => useLookup('access', knownAccess, 5000)

// useRestricted returns the access of a restricted caller, null for any other, and undefined until that is known.
// A failure counts as no restriction, since the server enforces it anyway.
export function useRestricted(): Access | null | undefined {
  const { data, loading } = useLookup('access', knownAccess)
  if (loading) return undefined
  return data?.restricted ? data : null
}

// isRestricted is for requests that a restricted caller leaves out.
export const isRestricted = () => knownAccess().then(({ data }) => !!data.restricted, () => false)

// scrapesOf says why a tenant sees nothing that the server scrapes; it is empty if it does.
export const scrapesOf = (a?: Access) =>
  !a || a.wholeNode ? '' : `What this server scrapes belongs to the tenant anonymous. The tenant ${a.tenant} has only what is sent to it.`

// forbids says why somebody may not do what needs a scope and is closed in protected mode. It is empty if they may, or if that is not known.
export function forbids(a: Access | undefined, scope: 'write' | 'keys' | 'admin', doing: string): string {
  if (a?.protected) return `${a.protected}.`
  return !a || a.scopes.includes(scope) ? '' : `${doing} needs the scope ${scope}, which ${visible(a.user)} does not have.`
}

// against says why somebody may not change or end anything; it is empty if they may.
export const against = (a: Access) =>
  forbids(a, 'admin', 'This') || (a.adminAPI ? '' : 'The server accepts such requests when it runs with --web.enable-admin-api.')

// ofNode says why something of the whole node is not shown; it is empty if it is.
export const ofNode = (a: Access, what: string) => (a.wholeNode ? '' : `${what} of the whole node, and not shown to the tenant ${a.tenant}.`)
