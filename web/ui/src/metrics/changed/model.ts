// The server's report on what changed, and its findings in words.

import type { Labels } from '../../shared/api'
import { about, count, counted, labelPair, percentage, type Unit } from '../../shared/format'

export interface Names { label?: string; count: number; first: string[] }
export interface Finding {
  metric?: string; form: string; kind: 'steady' | 'rose' | 'fell' | 'appeared' | 'vanished' | 'rollout'
  template: string; job?: string; within?: string; rollout?: { from: number; until: number; version?: string }
  labels: Labels; implied?: Labels; peers?: Names; alike?: Names; share?: number; daily?: boolean
  alternative?: 'wider' | 'narrower' | 'other' // of a lead that only fills the list
  query: string; before: number | null; during: number | null; points: (number | null)[]
}
// Report has times in seconds.
export interface Report {
  baselineStart: number; start: number; end: number; step: number; onset?: number
  expression: Finding | null; leads?: Finding[]; findings: Finding[]; rollouts: Finding[]; labels: Finding[]; metrics: Finding[]
  selector: string; followed?: string[]; otherJobs: number; searched: number; series: number; notes: string[]
  // Remarks are those notes that do not mean that the search was cut.
  remarks?: string[]; limited?: boolean
}

export const pairs = (labels: Labels) => Object.entries(labels).map(([name, value]) => labelPair(name, value)).join(', ')

function factor(before: number, during: number): string {
  const ratio = during / before
  if (!(ratio > 0 && Number.isFinite(ratio))) return ''
  if (ratio >= 1.95) return ` (${about(Number(ratio.toPrecision(2)), 'short')} times as much)`
  const change = Math.abs(ratio - 1)
  return change < 0.005 ? '' : ` (${ratio > 1 ? '+' : '−'}${percentage(change).replace(' ', '\u00a0')})`
}

// sentence puts figures with units, and the user's times, into the server's sentence.
export function sentence({ template, before, during, points, rollout }: Finding, unit: Unit, clock: (seconds: number) => string): string {
  const text = (v: number | null) => (v === null ? 'no value' : about(v, unit))
  if (rollout) return template.replace('{from}', clock(rollout.from)).replace('{until}', clock(rollout.until))
  const times = template.endsWith('to {during}.') ? factor(before!, during!) : ''
  return template.replace('{before}', text(before)).replace('{during}', text(during) + times).replace('{last}', text(points.at(-1) ?? null))
}

// series names the series of a finding. A metric's job is named too, as it may not be that of the expression.
export function series({ metric, job, labels, within }: Finding): string {
  return [pairs(metric && job ? { job, ...labels } : labels), within].filter(Boolean).join(', ') || 'all series'
}

const alternativeTitles = { wider: 'A wider set', narrower: 'A narrower set', other: 'Another set' }

// heading says what sort of thing a finding is.
export function heading({ metric, rollout, alternative }: Finding): string {
  if (alternative) return alternativeTitles[alternative]
  return metric ?? (rollout ? 'Rollout' : 'Where it changed')
}

// sections puts each finding into one part of the page.
export function sections({ leads = [], findings, rollouts, labels, metrics }: Pick<Report, 'leads' | 'findings' | 'rollouts' | 'labels' | 'metrics'>) {
  const without = (list: Finding[], shown: Finding[]) => list.filter((f) => !shown.some((c) => c.query === f.query))
  const causes = findings.slice(0, 3)
  const others = without([...rollouts, ...labels, ...metrics], [...causes, ...leads])
  return {
    causes, leads: without(leads, causes).filter((f) => !f.alternative), alternatives: leads.filter((f) => f.alternative),
    others: others.filter((f) => !f.daily), daily: others.filter((f) => f.daily),
  }
}

// measured is the query behind the figures of an expression, if that is not what the user wrote: the search drops
// comparisons and makes one series of several.
export function measured(expr: string, { query }: Finding): string | undefined {
  const bare = (text: string) => text.replace(/[\s()]/g, '')
  return bare(expr) === bare(query) ? undefined : query
}

// nowhere says why the leads are not called causes.
export function nowhere(expression: Finding | null): string {
  if (!expression) return 'There are no values to compare.'
  if (expression.daily) return 'This change happens every day, so these are leads and not causes.'
  return 'The expression does not stand out from its noise, so these are leads and not causes.'
}

const listed = (names: Names, most: number) => {
  const shown = names.first.slice(0, most)
  return shown.join(', ') + (names.count > shown.length ? ` and ${count(names.count - shown.length)} more` : '')
}

// details are the further sentences of a finding.
export function details({ share, peers, alike, implied }: Finding): string[] {
  return [
    peers && `The same happened in ${peers.label} ${listed(peers, 5)}.`,
    share && `${peers ? 'Together they explain' : 'This explains'} ${percentage(share)} of the change.`,
    alike && `${counted(alike.count, 'other metric')} did the same: ${listed(alike, 3)}.`,
    implied && `These series have ${pairs(implied)}.`,
  ].filter((text) => typeof text === 'string')
}
