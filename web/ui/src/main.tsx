// The application: the frame with its navigation, and the page of the address.

import { render } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import 'uplot/dist/uPlot.min.css'
import './frame/style.css'
import './frame/menu.css'
import { forbids, useAccess, useRestricted } from './shared/access'
import { get } from './shared/api'
import { Age } from './frame/age'
import { Caller, SignIn, useSignedOut } from './frame/caller'
import { DemoBanner } from './frame/demo'
import { linkTo, Menu } from './frame/menu'
import { front, openToRestricted, pages, useRoute, type PageView } from './frame/pages'
import { followPrometheusLink } from './frame/prometheus'
import { retryStyleSheets } from './frame/sheets'
import { guardUnload } from './shared/leaving'
import { useOld } from './shared/load'
import { Card } from './shared/parts'
import { Closed, SeesOnly } from './shared/restricted'
import type { Route } from './shared/route'
import { useTheme, useUTC, type Theme } from './shared/store'
import './shared/operate.css' // Most pages use it, and their own sheets have to come after it.

// Content draws the page of a route when its code has come, and when the caller is known to be allowed.
function Content({ route, allowed, signedOut }: { route: Route; allowed: boolean; signedOut: boolean }) {
  const loading = useMemo(() => pages[route.page].load(), [])
  const [{ View, failed }, setLoaded] = useState<{ View?: PageView; failed?: boolean }>(loading instanceof Promise ? {} : { View: loading })
  useEffect(() => {
    // A failed import has no status. A request tells whether the login is the reason.
    const fail = () => setLoaded({ failed: true })
    if (loading instanceof Promise) loading.then((View) => setLoaded({ View }), () => get('status/access').then(fail, fail))
  }, [])
  if (View && allowed) return <View route={route} />
  if (!failed) return <p class="empty">Loading…</p>
  if (signedOut) return null
  return (
    <div class="problem" role="alert">
      <b>This page did not load</b>
      <span>The server is unreachable, or was upgraded. <button type="button" onClick={() => location.reload()}>Reload</button></span>
    </div>
  )
}

function App() {
  const asked = useRoute()
  const restricted = useRestricted()
  // The front page is closed to a restricted caller, who begins at the query page.
  const diverted = !!restricted && asked.page === front
  const route = useMemo((): Route => (diverted ? { ...asked, page: 'query' } : asked), [asked, diverted])
  // No page begins before the caller is known, because each request names the tenant.
  const allowed = restricted === null || (!!restricted && openToRestricted.includes(route.page))
  const { title, group } = pages[route.page]
  const access = useAccess()
  const withoutKeys = group === 'Data' && forbids(access.data, 'keys', 'This page')
  const signedOut = useSignedOut()
  const old = useOld()
  const [theme, setTheme] = useTheme()
  const [utc, setUTC] = useUTC()
  const [open, setOpen] = useState(false) // the menu of a phone
  useEffect(() => {
    document.documentElement.dataset.theme = theme
  }, [theme])
  // This runs before the effects of the page, so that a dashboard can put its name there.
  useLayoutEffect(() => {
    document.title = `${title} · Varve`
    setOpen(false)
  }, [title])
  return (
    <>
      <a class="skip" href="#content" onClick={(e) => { e.preventDefault(); document.getElementById('content')?.focus() }}>Skip to content</a>
      <header class={open ? 'top open' : 'top'} onKeyDown={(e) => e.key === 'Escape' && setOpen(false)}>
        <a class="brand" href={linkTo(front)}>
          <svg viewBox="0 0 32 32" width="26" height="26" aria-hidden="true">
            <g fill="none" stroke-width="5" stroke-linecap="round">
              <path stroke="#0e7490" d="M3 8c7-5 9 3 15 1s7-4 11-2" />
              <path stroke="#06b6d4" d="M3 17c7-5 9 3 15 1s7-4 11-2" />
              <path stroke="#f59e0b" d="M3 26c7-5 9 3 15 1s7-4 11-2" />
            </g>
          </svg>
          Varve
        </a>
        <button type="button" class="opener" aria-label={`Menu, at ${title}`} aria-expanded={open} aria-controls="menu"
          onClick={() => setOpen(!open)}>{title}</button>
        <Menu current={route.page} onPick={() => setOpen(false)} />
        <Caller />
        <select aria-label="Time zone" value={utc ? 'utc' : 'local'} onChange={(e) => setUTC(e.currentTarget.value === 'utc')}>
          <option value="local">local time</option><option value="utc">UTC</option>
        </select>
        <select aria-label="Colours" value={theme} onChange={(e) => setTheme(e.currentTarget.value as Theme)}>
          <option value="system">auto theme</option><option value="light">light</option><option value="dark">dark</option>
        </select>
      </header>
      <main id="content" class={old ? 'old' : undefined} tabIndex={-1}>
        <h1 class="unseen">{title}</h1>
        {signedOut && <SignIn />}
        <DemoBanner />
        <SeesOnly />
        {restricted && !allowed ? <Closed title={title} access={restricted} />
          : withoutKeys ? <Card title={title}><p class="empty">{withoutKeys}</p></Card>
          : <Content key={route.page} route={route} allowed={allowed && !access.loading} signedOut={signedOut} />}
        <Age />
      </main>
    </>
  )
}

retryStyleSheets()
guardUnload()
followPrometheusLink()
render(<App />, document.getElementById('app')!)
