// The front page: what needs attention, a tile for each part of the server, and the views.

import { ofNode, useAccess } from '../access'
import { beginning, count, visible } from '../format'
import { useData } from '../parts'
import { useUTC } from '../store'
import { toSecond } from '../time'
import { listViews, nodeViewLink, viewLink } from '../views/saved'
import { checks, waitMs, type Check } from './checks'
import { unknown, type Finding } from './findings'
import { FirstSteps } from './steps'
import './home.css'

const refreshMs = 10000
const viewsMax = 12

// useFinding is undefined until there is an answer, and null where no tile is needed. A route that fails
// or hangs makes it unknown: its last answer may be stale.
function useFinding(check: Check, wanted: boolean): Finding | null | undefined {
  const [utc] = useUTC()
  const load = async (signal: AbortSignal) => ({ data: await check.load(AbortSignal.any([signal, AbortSignal.timeout(waitMs)]), toSecond(utc)) })
  const { data, error } = useData(wanted ? `${utc}` : undefined, load, refreshMs)
  if (!wanted) return null
  if (!error) return data
  return unknown(error.name === 'TimeoutError' || error instanceof TypeError ? 'The server does not respond.' : error.message)
}

const names = new Intl.ListFormat('en-GB')

// summary is fine only if every tile is.
export function summary(all: { title: string; found?: Finding }[]): { state: string; text: string } {
  const titles = (...states: string[]) => all.filter((t) => t.found && states.includes(t.found.state)).map((t) => t.title)
  const [wrong, open] = [[...titles('bad'), ...titles('warn')], titles('unknown')]
  const text = [wrong.length > 0 && `Needs attention: ${names.format(wrong)}.`, open.length > 0 && `Not known: ${names.format(open)}.`]
  const state = titles('bad').length > 0 ? 'bad' : wrong.length > 0 ? 'warn' : 'unknown'
  if (wrong.length + open.length > 0) return { state, text: text.filter(Boolean).join(' ') }
  return all.some((t) => !t.found) ? { state, text: 'Checking…' } : { state: 'good', text: 'Nothing needs attention.' }
}

export function HomePage() {
  const { data: access, error } = useAccess()
  // If the server does not say who asks, each tile finds out for itself.
  const whole = access ? access.wholeNode : !!error
  const tiles = checks.flatMap((check) => {
    const found = useFinding(check, whole || !check.wholeNode) // The list of checks is constant.
    const pending = !access && !error && check.wholeNode
    return found === null && !pending ? [] : [{ ...check, found: found ?? undefined }]
  })
  const { state, text } = summary(tiles)
  return (
    <div class="home">
      <p class={`overall ${state}`} role="status">{text}</p>
      <FirstSteps />
      <div class="tiles">
        {tiles.map((t) => (t.found || !t.optional) && <Tile key={t.title} {...t} />)}
        <Views />
      </div>
      {access && !access.wholeNode && <p class="note">{ofNode(access, 'Nodes, writes, disk, backups and damage are')}</p>}
    </div>
  )
}

const words = { good: 'ok', warn: 'warning', bad: 'problem', unknown: 'unknown', none: '' }

function Tile({ title, link, found }: Check & { found?: Finding }) {
  return (
    <section class={`card tile ${found?.state ?? 'none'}`} aria-label={title} aria-busy={!found}>
      <header><h2><a href={link}>{title}</a></h2>{found && words[found.state] && <em>{words[found.state]}</em>}</header>
      <p class="figure">{found?.figure ?? '…'}</p>
      <ul>
        {found?.lines.map((l, i) => {
          const text = beginning(visible(l.text), 240)
          return <li key={i}>{l.link ? <a href={l.link}>{text}</a> : text}</li>
        })}
        {!!found?.more && <li>and {count(found.more)} more</li>}
      </ul>
    </section>
  )
}

function Views() {
  const { data, error } = useData('views', listViews, 6 * refreshMs)
  const all = (data?.views ?? []).toSorted((a, b) => b.version - a.version)
  return (
    <section class="card tile none shelf" aria-label="Views">
      <header><h2><a href="#/views">Views</a></h2></header>
      <ul>
        <li><a href={nodeViewLink}>Node exporter</a></li>
        {all.slice(0, viewsMax).map((v) => <li key={v.name}><a href={viewLink(v.name)}>{visible(v.name)}</a></li>)}
        {all.length > viewsMax && <li>and {count(all.length - viewsMax)} more</li>}
      </ul>
      {error && <p class="note">The saved views are not known: {visible(error.message)}</p>}
      {data && all.length === 0 && <p class="note">Save graphs of the Query page to find them here.</p>}
    </section>
  )
}
