// Refused samples: who sent them, and why they were not stored.

import { useState } from 'preact/hooks'
import { counted, formatNumber, visible } from '../shared/format'
import { Listing, State } from '../shared/listing'
import { Card, Problem, Warnings } from '../shared/parts'
import { reasonText, useRefused, type Refusal } from '../shared/refusals'
import { replaceRoute, type Route } from '../shared/route'
import { useUTC } from '../shared/store'
import { toSecond } from '../shared/time'
import '../shared/operate.css'
import '../graph/why.css'

// amount says how much was refused. Of a request that was refused as a whole, the samples are not known.
export function amount(r: Pick<Refusal, 'reason' | 'samples' | 'exemplars' | 'requests' | 'job'>): string {
  const requests = counted(r.requests, r.job ? 'scrape' : 'request')
  const parts = [[r.samples, r.reason === 'unreadable_line' ? 'line' : 'sample'], [r.exemplars ?? 0, 'exemplar']] as const
  const lost = parts.filter(([n]) => n > 0).map(([n, noun]) => counted(n, noun)).join(' and ')
  return lost ? `${lost} in ${requests}` : requests
}

const quietMinMs = 120e3

// hasEnded reports a row that has been quiet for three of its usual pauses.
export function hasEnded({ first, last, requests }: Pick<Refusal, 'first' | 'last' | 'requests'>, now: number): boolean {
  const pauseMs = (Date.parse(last) - Date.parse(first)) / Math.max(1, requests - 1)
  return now - Date.parse(last) > Math.max(quietMinMs, 3 * pauseMs)
}

function Course({ r }: { r: Refusal }) {
  const ago = formatNumber(Math.round((Date.now() - Date.parse(r.last)) / 1000), 'seconds', 2)
  return hasEnded(r, Date.now()) ? <State text={`ended ${ago} ago`} tone="" /> : <State text="recent" tone="failed" />
}

function Sender({ r }: { r: Refusal }) {
  const [name, ...more] = (r.job ? [`job ${r.job}`, r.target] : [r.user, r.address, r.agent, r.path]).filter((text) => text)
  return <><b>{visible(name ?? '')}</b><div class="note">{visible(more.join(' · '))}</div></>
}

export function RefusedPage({ route }: { route: Route }) {
  const [utc] = useUTC()
  const [text, setText] = useState(route.parameters.get('search') ?? '')
  const { data, warnings, error } = useRefused(10000)
  const all = data?.senders ?? []
  const words = (r: Refusal) => [r.user, r.address, r.agent, r.path, r.job, r.target, r.reason, reasonText(r.reason), r.series, r.detail]
  const shown = all.filter((r) => words(r).join(' ').toLowerCase().includes(text.toLowerCase()))
  const search = (t: string) => {
    setText(t)
    replaceRoute('refused', new URLSearchParams(t ? { search: t } : {}))
  }
  const when = toSecond(utc)
  return (
    <>
      <Problem error={error} />
      <Warnings all={warnings} />
      <Card title="Refused samples" class="searched" aside={
        <input type="search" aria-label="Search refusals" placeholder="sender, reason, series" value={text} onInput={(e) => search(e.currentTarget.value)} />}>
        {!data && !error && <p class="empty">Loading…</p>}
        {data && shown.length === 0 && <p class="empty">{all.length === 0 ? 'No refusal is recorded.' : 'No refusal matches.'}</p>}
        {shown.length > 0 && <Listing label="Refusals" rows={shown} columns={[
          ['Sender', (r) => <Sender r={r} />, 'line'],
          ['Reason', (r) => reasonText(r.reason), 'lead'],
          ['State', (r) => <Course r={r} />, 'lead'],
          ['Refused', amount],
          ['First', (r) => when(r.first), 'when'],
          ['Last', (r) => when(r.last), 'when'],
          ['Last example', (r) => <>{r.series && <div><code>{visible(r.series)}</code></div>}{visible(r.detail)}</>, 'line'],
        ]} />}
        {data && data.forgotten > 0 && <p class="warning">{counted(data.forgotten, 'older row')} had to be dropped from this list.</p>}
        <p class="note">
          Each node keeps this list in memory, until a day after a sender's last refusal. Senders repeat a request that was throttled or
          met an overload or a full disk. Failed scrapes and dropped targets are under <a href="#/targets">Targets</a>.
        </p>
      </Card>
    </>
  )
}
