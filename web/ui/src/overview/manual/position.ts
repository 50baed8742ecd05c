// Where a page of the manual is scrolled to. Its text comes too late for the browser to return there after Back.

import { useEffect } from 'preact/hooks'

// usePosition returns to the position that the history has for this address. A new visit starts at the element with an id, or at the top.
export function usePosition(loaded: boolean, id = '') {
  useEffect(() => {
    if (!loaded) return
    const heading = document.getElementById(id)
    const top: number | undefined = history.state?.top
    if (top === undefined && heading) heading.scrollIntoView()
    else scrollTo(0, top ?? 0)
    heading?.focus({ preventScroll: true })
    const address = location.href
    const remember = () => location.href === address && history.replaceState({ top: scrollY }, '')
    const listening = new AbortController()
    for (const event of ['click', 'submit', 'scrollend']) addEventListener(event, remember, { capture: true, signal: listening.signal })
    return () => listening.abort()
  }, [loaded, id])
}
