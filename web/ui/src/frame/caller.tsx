// Who is signed in, the menu of their tenants, and what to do when the server refuses their login.

import { useEffect, useState } from 'preact/hooks'
import { chooseTenant, useAccess } from '../shared/access'
import { watchLogin } from '../shared/api'
import { visible } from '../shared/format'

export function Caller() {
  const { user, tenant, tenants = [] } = useAccess().data ?? {}
  // The user may call the reload off to keep a form. Then the page stays with its tenant, and the menu has to say so.
  const choose = (menu: HTMLSelectElement) => {
    chooseTenant(menu.value)
    menu.value = tenant!
  }
  return (
    <>
      {tenants.length > 1 && (
        <select aria-label="Tenant" value={tenant} onChange={(e) => choose(e.currentTarget)}>
          {tenants.map((name) => <option key={name} value={name}>{name}</option>)}
        </select>
      )}
      {user && <span class="caller note" title={`Signed in as ${visible(user)}`}>{visible(user)}</span>}
    </>
  )
}

// useSignedOut reports whether the server has refused the login of the last request. Only the frame may call it.
export function useSignedOut(): boolean {
  const [refused, setRefused] = useState(false)
  useEffect(() => watchLogin(setRefused), [])
  return refused
}

// SignIn reloads the page, since that makes the browser ask for a name and password.
export const SignIn = () => (
  <div class="problem" role="alert">
    <b>You are signed out</b>
    <span>The password or token has changed, or has expired. <button type="button" onClick={() => location.reload()}>Sign in again</button></span>
  </div>
)
