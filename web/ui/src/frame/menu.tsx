// The menu. A desk shows the groups, and below them the pages of the current one. A phone
// shows all pages behind one button.

import { useAccess, useRestricted } from '../shared/access'
import { get } from '../shared/api'
import { groups, openToRestricted, pages } from './pages'
import { useLookup } from '../shared/load'
import { formatRoute, type Page } from '../shared/route'

export const linkTo = (page: Page) => formatRoute(page, new URLSearchParams())

// useRegionsUsed asks only for somebody who sees the whole node.
function useRegionsUsed(): boolean {
  const whole = useAccess().data?.wholeNode
  const ask = (signal: AbortSignal) => get<{ name: string; keyspaces: unknown[] }>('status/regions', {}, signal)
  const { data } = useLookup(whole ? 'regions' : undefined, ask)
  return !!data && (data.name !== '' || data.keyspaces.length > 0)
}

export function Menu({ current, onPick }: { current: Page; onPick(): void }) {
  const regions = useRegionsUsed()
  const offered = useRestricted() ? openToRestricted : (Object.keys(pages) as Page[])
  const listed = offered.filter((p) => p !== 'regions' || regions || p === current)
  return (
    <nav id="menu" aria-label="Pages" onClick={(e) => e.target instanceof HTMLAnchorElement && onPick()}>
      {groups.map((group) => {
        const members = listed.filter((p) => pages[p].group === group)
        if (members.length === 0) return null
        const here = members.includes(current)
        return (
          <div key={group} class={here ? 'group here' : 'group'}>
            <a href={linkTo(members[0])} aria-current={here ? 'true' : undefined}>{members.length > 1 ? group : pages[members[0]].title}</a>
            {members.length > 1 && (
              <div class="members">
                {members.map((p) => <a key={p} href={linkTo(p)} aria-current={p === current ? 'page' : undefined}>{pages[p].title}</a>)}
              </div>
            )}
          </div>
        )
      })}
    </nav>
  )
}
