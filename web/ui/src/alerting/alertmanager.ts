// The embedded Alertmanager's API v2, and links to the pages of outside ones.

import { ApiError, get, request, type Labels } from '../shared/api'
import { Conflict, Mistake } from '../shared/form'
import { seriesName } from '../shared/format'
import type { Matcher } from '../shared/matchers'
import type { When } from '../shared/time'

export interface Silence { id: string; matchers: Matcher[]; startsAt: string; endsAt: string; createdBy: string; comment: string; status: { state: string } }
// Held is a firing alert in the embedded Alertmanager, from whomever.
export interface Held {
  labels: Labels; annotations: Labels; startsAt: string; generatorURL?: string; fingerprint?: string
  receivers: { name: string }[]; status: { silencedBy: string[]; inhibitedBy: string[] }
}

// Outcome is that of the attempts to reach an integration or an external Alertmanager.
export interface Outcome { lastDelivery?: string; error?: string; lastFailure?: string }
export interface Receiver { name: string; integrations: (Outcome & { name: string })[] }
export interface Deliveries {
  receivers: Receiver[]; alerts: { fingerprint: string; receivers: Receiver[]; own?: boolean }[]
  alertmanagers: (Outcome & { url: string; shard?: number })[]
}

// Alertmanagers says where alerts go. Only the embedded one reports what it holds.
export interface Alertmanagers { embedded: boolean; outside: string[]; silences: Silence[]; ended: Silence[]; held: Held[] }

async function call(path: string, options: RequestInit): Promise<Response> {
  const response = await request('./alertmanager/api/v2/' + path, options)
  if (response.ok) return response
  const text = await response.text()
  throw new ApiError(reason(text) || `the server returned ${response.status}`, response.status < 500 ? 'bad_data' : 'unavailable', response.status)
}

function reason(text: string): string {
  try {
    const body = JSON.parse(text)
    return typeof body === 'string' ? body : (body.message ?? body.error ?? text)
  } catch {
    return text.slice(0, 300)
  }
}

const hasEnded = (s: Silence) => s.status.state === 'expired'

export async function loadAlertmanagers(signal: AbortSignal): Promise<Alertmanagers> {
  const { data } = await get<{ activeAlertmanagers: { url: string }[]; embedded?: boolean }>('alertmanagers', {}, signal)
  const list = async <T>(path: string): Promise<T[]> => (data.embedded ? (await call(path, { signal })).json() : [])
  const [silences, held] = await Promise.all([list<Silence>('silences'), list<Held>('alerts')])
  const outside = data.activeAlertmanagers.map((a) => a.url).filter((url) => /^https?:\/\//.test(url))
  const ended = silences.filter(hasEnded).sort((a, b) => Date.parse(b.endsAt) - Date.parse(a.endsAt))
  return { embedded: data.embedded ?? false, outside, held, silences: silences.filter((s) => !hasEnded(s)), ended }
}

// Alertmanager moves a start in the past to its own now. So a silence begins at once, even
// if the browser's clock is ahead.
const clockSkewMs = 3600e3

const postSilence = (silence: object) =>
  call('silences', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(silence) })

// Attempt is a new silence as it was sent.
export type Attempt = Omit<Silence, 'id' | 'status'>

export const newSilence = (matchers: Matcher[], start: number, ms: number, by: Pick<Silence, 'createdBy' | 'comment'>): Attempt => ({
  ...by, matchers, startsAt: new Date(start > Date.now() ? start : start - clockSkewMs).toISOString(), endsAt: new Date(start + ms).toISOString(),
})

// createSilence replaces the silence of an earlier attempt, whose response may have been lost.
export async function createSilence(silence: Attempt, earlier: Attempt[]) {
  const stored: Silence[] = earlier.length > 0 ? await (await call('silences', {})).json() : []
  const isMine = (s: Silence) => earlier.some((a) => Date.parse(a.endsAt) === Date.parse(s.endsAt) && a.comment === s.comment && a.createdBy === s.createdBy)
  const mine = stored.find((s) => !hasEnded(s) && isMine(s))
  const running = mine?.status.state === 'active' && Date.parse(silence.startsAt) <= Date.now()
  return postSilence({ ...silence, id: mine?.id, ...(running && { startsAt: mine.startsAt }) })
}

// extendSilence reads the silence first, since Alertmanager takes no condition, and would bring an ended one back.
// If its end is no longer the one that was seen, it is only extended anyway. With its id, its matchers and its start, it stays the same one.
export async function extendSilence(seen: Silence, ms: number, when: When, attempt: 'first' | 'repeated' | 'anyway') {
  const now: Silence = await (await call('silence/' + encodeURIComponent(seen.id), {})).json()
  if (hasEnded(now)) throw new Mistake(`This silence has ended at ${when(now.endsAt)}. Create a new one.`)
  const added = Date.parse(now.endsAt) - Date.parse(seen.endsAt)
  if (added === Math.floor(ms) && attempt === 'repeated') return
  if (added !== 0 && attempt !== 'anyway') throw new Conflict(`The silence has changed meanwhile, and now ends at ${when(now.endsAt)}. You can add your time to that.`)
  await postSilence({ ...now, endsAt: new Date(Date.parse(now.endsAt) + ms) })
}

export const expireSilence = (id: string) => call('silence/' + encodeURIComponent(id), { method: 'DELETE' })

// silenceLink opens the form of an outside Alertmanager, given the address that takes its alerts.
export const silenceLink = (url: string, labels: Labels) => `${url.replace(/\/api\/v\d\/alerts$/, '')}/#/silences/new?filter=${encodeURIComponent(seriesName(labels))}`
