// The embedded Alertmanager's API v2, and links to the pages of outside ones.

import { ApiError, get, request, type Labels } from '../shared/api'
import { seriesName } from '../shared/format'
import type { Matcher } from '../shared/matchers'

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
  receivers: Receiver[]; alerts: { fingerprint: string; receivers: Receiver[] }[]; alertmanagers: (Outcome & { url: string; shard?: number })[]
}

// Alertmanagers says where alerts go. Only the embedded one reports what it holds.
export interface Alertmanagers { embedded: boolean; outside: string[]; silences: Silence[]; held: Held[] }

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

export async function loadAlertmanagers(signal: AbortSignal): Promise<Alertmanagers> {
  const { data } = await get<{ activeAlertmanagers: { url: string }[]; embedded?: boolean }>('alertmanagers', {}, signal)
  const list = async <T>(path: string): Promise<T[]> => (data.embedded ? (await call(path, { signal })).json() : [])
  const [silences, held] = await Promise.all([list<Silence>('silences'), list<Held>('alerts')])
  const outside = data.activeAlertmanagers.map((a) => a.url).filter((url) => /^https?:\/\//.test(url))
  return { embedded: data.embedded ?? false, outside, held, silences: silences.filter((s) => s.status.state !== 'expired') }
}

// Alertmanager moves a start in the past to its own now. So a silence begins at once, even
// if the browser's clock is ahead.
const clockSkewMs = 3600e3

const postSilence = (silence: object) =>
  call('silences', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(silence) })

export const createSilence = async (matchers: Matcher[], start: number, ms: number, by: Pick<Silence, 'createdBy' | 'comment'>) =>
  postSilence({ ...by, matchers, startsAt: new Date(start > Date.now() ? start : start - clockSkewMs), endsAt: new Date(start + ms) })

// With its id, its matchers and its start, a silence stays the same one.
export const extendSilence = async (s: Silence, ms: number) => postSilence({ ...s, endsAt: new Date(Date.parse(s.endsAt) + ms) })

export const expireSilence = (id: string) => call('silence/' + encodeURIComponent(id), { method: 'DELETE' })

// silenceLink opens the form of an outside Alertmanager, given the address that takes its alerts.
export const silenceLink = (url: string, labels: Labels) => `${url.replace(/\/api\/v\d\/alerts$/, '')}/#/silences/new?filter=${encodeURIComponent(seriesName(labels))}`
