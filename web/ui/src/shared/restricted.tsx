// What the pages tell somebody whose credentials hold them to some series.

import { useRestricted } from './access'
import type { Access } from './api'
import { visible } from './format'
import { Manual } from './manuallinks'

// SeesOnly names the selectors. It draws nothing for somebody who sees all series.
export function SeesOnly() {
  const match = useRestricted()?.match
  if (!match) return null
  return <p class="sees-only">You see only {match.map((selector, i) => <>{i > 0 && ' or '}<code>{visible(selector)}</code></>)}</p>
}

export function Closed({ title, access }: { title: string; access: Access }) {
  return (
    <section class="card">
      <h2>The page {title} is closed to you</h2>
      <p>The credentials of {visible(access.user)} are restricted by label, and this page cannot be narrowed to a part of the series.</p>
      <p>Use <a href="#/query">Query</a> or <a href="#/explore">Explore</a>, or see <Manual to="operating/TEAMS#what-a-restricted-caller-may-use" />.</p>
    </section>
  )
}
