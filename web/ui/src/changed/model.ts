// The server's report on what changed, and its findings in words.

import type { Labels } from '../api'
import { about, count, counted, labelPair, type Unit } from '../format'

export interface Names { label?: string; count: number; first: string[] }
export interface Finding {
  metric?: string; form: string; kind: 'steady' | 'rose' | 'fell' | 'appeared' | 'vanished'
  labels: Labels; implied?: Labels; peers?: Names; alike?: Names; share?: number; daily?: boolean
  query: string; before: number | null; during: number | null; points: (number | null)[]
}
// Report has times in seconds.
export interface Report {
  baselineStart: number; start: number; end: number; step: number
  expression: Finding | null; labels: Finding[]; metrics: Finding[]
  selector: string; searched: number; series: number; notes: string[]
}

const subjects: Record<string, string> = {
  expression: 'The expression', numerator: 'The numerator', denominator: 'The denominator', count: 'The rate of observations',
  rate: 'The rate', mean: 'The mean', p90: 'The 90th percentile', value: 'The average value', restarts: 'Restarts', age: 'The age',
}

export const pairs = (labels: Labels) => Object.entries(labels).map(([name, value]) => labelPair(name, value)).join(', ')

function factor(before: number, during: number): string {
  const ratio = during / before
  if (!(ratio > 0 && Number.isFinite(ratio))) return ''
  if (ratio >= 1.95) return ` (${about(Number(ratio.toPrecision(2)), 'short')} times as much)`
  const percent = Math.round(100 * (ratio - 1))
  return percent === 0 ? '' : ` (${percent > 0 ? '+' : '−'}${Math.abs(percent)}\u00a0%)`
}

// sentence says what happened. The figures are means, and a trend can hide a change in them.
export function sentence({ form, kind, before, during }: Finding, unit: Unit): string {
  const subject = subjects[form] ?? 'The value'
  const text = (v: number | null) => (v === null ? 'no value' : about(v, unit))
  if (kind === 'appeared') return `These series are new. ${subject} is ${text(during)}.`
  if (kind === 'vanished') return `These series stopped. ${subject} was ${text(before)}.`
  const both = `${text(before)} before, and ${text(during)} in the range`
  if (kind === 'steady') return `${subject} as a whole kept to its noise and trend: ${both}.`
  if (form === 'restarts') return kind === 'rose' ? 'Processes restarted more often than before.' : 'Processes restarted less often than before.'
  if (before === null || during === null || during > before !== (kind === 'rose')) return `${subject} ${kind} against its trend: ${both}.`
  return `${subject} ${kind} from ${text(before)} to ${text(during)}${factor(before, during)}.`
}

// measured is the query behind the figures of an expression, if that is not what the user wrote: the search drops
// comparisons and makes one series of several.
export function measured(expr: string, { query }: Finding): string | undefined {
  const bare = (text: string) => text.replace(/[\s()]/g, '')
  return bare(expr) === bare(query) ? undefined : query
}

// nowhere says why no label value is listed.
export function nowhere(expression: Finding | null): string {
  if (!expression) return 'There are no values to compare.'
  return expression.kind === 'steady' ? 'No label value changed.' : 'No label value stands out from the others.'
}

const listed = (names: Names, most: number) => {
  const shown = names.first.slice(0, most)
  return shown.join(', ') + (names.count > shown.length ? ` and ${count(names.count - shown.length)} more` : '')
}

// details are the further sentences of a finding.
export function details({ share, peers, alike, implied }: Finding): string[] {
  return [
    peers && `The same happened in ${peers.label} ${listed(peers, 5)}.`,
    share && `${peers ? 'Together they explain' : 'This explains'} ${Math.round(100 * share)} % of the change.`,
    alike && `${counted(alike.count, 'other metric')} did the same: ${listed(alike, 3)}.`,
    implied && `These series have ${pairs(implied)}.`,
  ].filter((text) => typeof text === 'string')
}
