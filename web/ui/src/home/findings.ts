// What the front page says of each part of the server. A finding is good only if everything about it is known.

import { countAlerts } from '../alerting/load'
import { listAlerts, fails, type Group } from '../alerting/model'
import type { Target } from '../api'
import { backupRemark, type BackupStatus } from '../backup'
import { about, count, counted } from '../format'
import type { Destination } from '../forward'
import type { Verdict } from '../nodes'
import { formatRoute } from '../route'

export interface Line { text: string; link?: string }
export interface Finding {
  state: 'good' | 'warn' | 'bad' | 'unknown' | 'none' // none: the server has no such thing
  figure: string
  lines: Line[]
  more?: number // lines that are left out
}

export interface Overview {
  writes: { unknown?: string; samplesPerSecond: number; ownPerSecond: number; refusedSamples: number; failedRequests: number }
  disk: {
    node?: string; usedBytes: number; freeBytes: number; reserveBytes: number
    outlook: 'full' | 'fills' | 'lasts' | 'unknown'; days?: number; text: string
  }
}

const linesMax = 5
const [daysBad, daysWarn] = [3, 30]

// finding takes lines and texts, and passes over what is false or empty.
export function finding(state: Finding['state'], figure: string, ...all: (Line | string | false | undefined)[]): Finding {
  const lines = all.filter((l) => !!l).map((l) => (typeof l === 'string' ? { text: l } : (l as Line)))
  return { state, figure, lines: lines.slice(0, linesMax), more: Math.max(0, lines.length - linesMax) }
}

export const unknown = (why: string) => finding('unknown', 'Not known', why)

// doubted puts first what a response lacks. What seemed fine is then not known.
export function doubted(f: Finding, warnings: string[] = []): Finding {
  if (warnings.length === 0) return f
  const fine = f.state === 'good' || f.state === 'none'
  const lines = [...warnings.map((text) => ({ text })), ...(fine ? [] : f.lines)]
  return fine ? { state: 'unknown', figure: 'Not known', lines } : { ...f, lines }
}

// Alerts read what the recording rules write, so those count if they fail. tenant is empty for the node's own.
export function alertsFinding(groups: Group[], broken: number, recording: Group[], tenant = ''): Finding {
  const { firing, pending, silenced, inhibited } = countAlerts(groups)
  const rules = groups.flatMap((g) => g.rules)
  const failing = [...rules, ...recording.flatMap((g) => g.rules)].filter(fails).length
  const muted = silenced + inhibited
  const others = [pending > 0 && `${count(pending)} pending`, muted > 0 && `${count(muted)} of the firing ones silenced or inhibited`]
  const notes = [
    failing > 0 && { text: `${counted(failing, 'rule')} cannot be evaluated, and may hide alerts.`, link: '#/rules?state=failing' },
    broken > 0 && { text: `${counted(broken, 'rule file')} cannot be loaded.`, link: '#/rules' },
    others.filter(Boolean).join(', '),
  ]
  const lines = listAlerts(groups, 'firing', '').map(({ rule, alerts }) => ({
    text: [rule.name + (alerts.length > 1 ? ` (${count(alerts.length)})` : ''), alerts[0].annotations.summary].filter(Boolean).join(': '),
    link: formatRoute('alerts', new URLSearchParams({ search: rule.name })),
  }))
  if (firing > 0) return finding(firing > muted ? 'bad' : 'warn', `${count(firing)} firing`, ...notes, ...lines)
  if (failing + broken > 0) return finding('warn', 'None known', ...notes)
  if (rules.length === 0) return finding('none', 'No rules', `${tenant ? `The tenant ${tenant}` : 'This server'} has no alerting rules.`)
  const waiting = rules.filter((r) => r.health === 'unknown').length
  if (waiting > 0) return finding('unknown', 'None known', `${counted(waiting, 'rule')} not evaluated yet.`, ...notes)
  return finding('good', 'None firing', ...notes, `${counted(rules.length, 'rule')} evaluated.`)
}

export function targetsFinding(all: Target[], omittedJobs: number, jobs: string[] = [], tenant = ''): Finding {
  const down = all.filter((t) => t.health === 'down')
  const waiting = all.filter((t) => t.health === 'unknown').length
  const omitted = omittedJobs > 0 && `Targets are missing from ${counted(omittedJobs, 'job')}.`
  // Such a job has no series up, so no alert tells of it.
  const scraped = new Set(all.map((t) => t.scrapePool))
  const idle = jobs.filter((job) => !scraped.has(job))
  const empty = idle.length > 0 && { text: `${counted(idle.length, 'job')} without targets: ${idle.join(', ')}`, link: '#/targets' }
  const lines = down.map((t) => ({
    text: `${t.scrapePool}: ${t.labels.instance ?? t.scrapeUrl}`,
    link: formatRoute('targets', new URLSearchParams({ health: 'down', search: t.labels.instance ?? '' })),
  }))
  if (down.length > 0) return finding('bad', `${count(down.length)} of ${count(all.length)} down`, omitted, empty, ...lines)
  if (all.length === 0 && (omitted || empty)) return finding('warn', 'No targets', omitted, empty)
  if (all.length === 0) return finding('none', 'No targets', `This server scrapes nothing${tenant && ` for the tenant ${tenant}`}.`)
  const state = omitted ? 'warn' : waiting > 0 ? 'unknown' : 'good'
  const rest = waiting > 0 ? `${count(waiting)} not scraped yet.` : 'None is down.'
  return finding(state, `${count(all.length - waiting)} up`, omitted, empty, rest)
}

// refusedFinding is null if nothing was refused in the last five minutes.
export function refusedFinding(senders: { reason: string; last: string }[], now: number): Finding | null {
  const reasons = new Set(senders.filter((s) => now - Date.parse(s.last) < 300e3).map((s) => s.reason.replaceAll('_', ' ')))
  return reasons.size === 0 ? null : finding('warn', 'In the last 5 minutes', ...[...reasons].map((text) => ({ text, link: '#/refused' })))
}

export const verdictFinding = (v: Verdict, figure: string) => finding(v.state, figure, v.text, ...v.reasons)

export function forwardFinding(all: Destination[]): Finding | null {
  const active = all.filter((d) => d.state !== 'removed')
  const troubled = active.filter((d) => d.state === 'failing' || d.problems.length > 0)
  const failing = troubled.filter((d) => d.state === 'failing').length
  if (active.length === 0) return null
  const delay = `The longest delay is ${about(Math.max(...active.map((d) => d.delaySeconds)), 'seconds')}.`
  if (troubled.length === 0) return finding('good', counted(active.length, 'destination'), delay)
  const figure = failing > 0 ? `${count(failing)} of ${count(active.length)} failing` : `${count(troubled.length)} with problems`
  return finding(failing > 0 ? 'bad' : 'warn', figure, ...troubled.map((d) => `${d.name}: ${d.problems[0] ?? d.lastError?.text ?? 'failing'}`))
}

export function writesFinding({ writes: w }: Overview): Finding {
  if (w.unknown) return unknown(w.unknown)
  const rate = (n: number) => (n < 1e4 ? count(Math.round(n)) : about(n, 'short'))
  const refused = w.refusedSamples > 0 && { text: `${counted(w.refusedSamples, 'sample')} refused in the last 5 minutes.`, link: '#/refused' }
  const failed = w.failedRequests > 0 && `${counted(w.failedRequests, 'write request')} got an error in the last 5 minutes.`
  return finding(refused || failed ? 'warn' : 'good', `${rate(w.samplesPerSecond)} samples/s`,
    `About ${rate(w.ownPerSecond)} of them are Varve’s own metrics.`, refused, failed, !refused && !failed && 'None refused in the last 5 minutes.')
}

export function diskFinding({ disk: d }: Overview): Finding {
  const days = d.outlook === 'full' ? 0 : d.outlook === 'fills' ? (d.days ?? 0) : Infinity
  const low = d.freeBytes >= 0 && d.freeBytes < 2 * d.reserveBytes
  const state = days < daysBad ? 'bad' : days < daysWarn || low ? 'warn' : d.outlook === 'unknown' ? 'unknown' : 'good'
  const used = `The data folder${d.node ? ` of ${d.node}` : ''} takes ${about(d.usedBytes, 'bytes')}.`
  return finding(state, d.freeBytes < 0 ? 'Not known' : `${about(d.freeBytes, 'bytes')} free`, d.text,
    `${used} Writes stop below ${about(d.reserveBytes, 'bytes')} free.`)
}

export function backupFinding(s: BackupStatus): Finding {
  const { state, text } = backupRemark(s)
  return finding(state, s.last ? `${about(s.ageSeconds ?? 0, 'seconds')} ago` : s.to === '' ? 'Not set up' : 'None yet', text)
}
