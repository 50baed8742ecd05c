// Silences: the embedded Alertmanager's API v2, and links to the pages of outside ones.

import { ApiError, get, type Labels, type Reply } from '../api'
import { labelName, quoted, seriesName } from '../format'

export interface SilenceMatcher { name: string; value: string; isRegex: boolean; isEqual?: boolean }
export interface Silence { id: string; matchers: SilenceMatcher[]; startsAt: string; endsAt: string; createdBy: string; comment: string; status: { state: string } }
interface Suppressed { labels: Labels; status: { silencedBy: string[]; inhibitedBy: string[] } }

// Alertmanagers says where alerts go. Only the embedded one reports what it suppresses.
export interface Alertmanagers { embedded: boolean; outside: string[]; silences: Silence[]; suppressed: Suppressed[] }

async function call(path: string, options: RequestInit): Promise<Response> {
  const response = await fetch('./alertmanager/api/v2/' + path, options)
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

export async function loadAlertmanagers(signal: AbortSignal): Promise<Reply<Alertmanagers>> {
  const { data } = await get<{ activeAlertmanagers: { url: string }[]; embedded?: boolean }>('alertmanagers', {}, signal)
  const list = async <T>(path: string): Promise<T[]> => (data.embedded ? (await call(path, { signal })).json() : [])
  const [silences, suppressed] = await Promise.all([list<Silence>('silences'), list<Suppressed>('alerts?active=false')])
  const outside = data.activeAlertmanagers.map((a) => a.url).filter((url) => /^https?:\/\//.test(url))
  return { data: { embedded: data.embedded ?? false, outside, suppressed, silences: silences.filter((s) => s.status.state !== 'expired') } }
}

// Alertmanager moves a start in the past to its own now. So a silence begins at once, even
// if the browser's clock is ahead.
const clockSkewMs = 3600e3

export async function createSilence(labels: Labels, ms: number, createdBy: string, comment: string) {
  const matchers = Object.entries(labels).map(([name, value]) => ({ name, value, isRegex: false, isEqual: true }))
  const body = JSON.stringify({ matchers, createdBy, comment, startsAt: new Date(Date.now() - clockSkewMs), endsAt: new Date(Date.now() + ms) })
  await call('silences', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body })
}

export const expireSilence = (id: string) => call('silence/' + encodeURIComponent(id), { method: 'DELETE' })

// silenceLink opens the form of an outside Alertmanager, given the address that takes its alerts.
export const silenceLink = (url: string, labels: Labels) => `${url.replace(/\/api\/v\d\/alerts$/, '')}/#/silences/new?filter=${encodeURIComponent(seriesName(labels))}`

export const matcherText = (m: SilenceMatcher) => labelName(m.name) + (m.isEqual === false ? (m.isRegex ? '!~' : '!=') : m.isRegex ? '=~' : '=') + quoted(m.value)

// suppression finds an alert among Alertmanager's, which have the external labels as well.
export function suppression(labels: Labels, managers?: Alertmanagers): 'silenced' | 'inhibited' | '' {
  const pairs = Object.entries(labels)
  const status = managers?.suppressed.find((a) => pairs.every(([k, v]) => a.labels[k] === v))?.status
  return status?.silencedBy.length ? 'silenced' : status?.inhibitedBy.length ? 'inhibited' : ''
}
