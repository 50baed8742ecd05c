// When a rule would have fired.

import { ApiError, post, type Dialect, type Labels, type Reply } from '../shared/api'
import { counted, type Unit } from '../shared/format'
import { flowYAML, type WrittenGroup, type WrittenRule } from './ruler'

// Period is in milliseconds.
export interface Period { from: number; to: number }
export interface Firing extends Period { labels: Labels; ongoing?: boolean }

// Trial is what the graph of a replay draws.
export interface Trial { measured: string; limit?: string; threshold?: { op: string; value: number }; period: Period; firings: Firing[]; unit: Unit; dialect: Dialect }

interface Replayed {
  alerts: { labels: Labels; firing?: { start: string; end: string; ongoing?: boolean }[] }[] | null
  failedRounds?: number; firstFailure?: string; error?: string; warnings?: string[]
}

// replay returns the newest firing first. It leaves the group's recordings out, since their stored results are faster.
export async function replay(within: WrittenGroup, rule: WrittenRule, period: Period, signal: AbortSignal): Promise<Reply<Firing[]>> {
  const { name, interval, query_offset, limit, labels } = within
  const group = flowYAML({ name: name || 'new', interval, query_offset, limit, labels, rules: [{ ...rule, alert: rule.alert || 'New' }] })
  const reply = await post<{ rules: Replayed[] }>('rules/replay', { group, start: period.from / 1000, end: period.to / 1000 }, signal)
  const { alerts, error, failedRounds, firstFailure, warnings = [] } = reply.data.rules[0]
  if (error) throw new ApiError(error, 'execution', 422)
  if (failedRounds) warnings.push(`The rule would have failed in ${counted(failedRounds, 'evaluation')}. The first: ${firstFailure}`)
  const firings = (alerts ?? []).flatMap((a) =>
    (a.firing ?? []).map((s) => ({ labels: a.labels, from: Date.parse(s.start), to: Date.parse(s.end), ongoing: s.ongoing })))
  return { data: firings.sort((a, b) => b.from - a.from), warnings: [...new Set([...warnings, ...(reply.warnings ?? [])])] }
}

const bandsMax = 1000

// bands places periods on an axis, in percent. It joins those that overlap or are too close to tell apart.
export function bands(periods: Period[], axis: Period): { left: number; right: number }[] {
  const place = (ms: number) => Math.min(100, Math.max(0, (100 * (ms - axis.from)) / (axis.to - axis.from)))
  const joined: { left: number; right: number }[] = []
  for (const p of periods.filter((p) => p.to > axis.from && p.from <= axis.to).sort((a, b) => a.from - b.from)) {
    const last = joined.at(-1)
    if (last && place(p.from) - last.right < 100 / bandsMax) last.right = Math.max(last.right, place(p.to))
    else joined.push({ left: place(p.from), right: place(p.to) })
  }
  return joined
}
