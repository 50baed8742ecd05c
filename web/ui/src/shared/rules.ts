// Rules and alerts as /api/v1/rules gives them, and the order in which the pages list them.

import type { Dialect, Labels } from './api'
import { hasWords } from './data'
import { formatDuration } from './time'

export interface Alert {
  labels: Labels; annotations: Labels; state: string; activeAt: string; keepFiringSince?: string; value: string
  sentLabels?: Labels // with external labels and relabelled; empty if that drops the alert
  muted?: 'silenced' | 'inhibited'; receivers?: string[]; fingerprint?: string // in the embedded Alertmanager
  source?: string // the link that the sender of a received alert gave
}

// sentLabels are those that silences see.
export const sentLabels = (alert: Alert) => alert.sentLabels ?? alert.labels

// Durations of rules and groups are in seconds.
export interface Rule {
  type: 'alerting' | 'recording'; name: string; query: string; labels?: Labels
  dialect?: Dialect // of query, if the server reads MetricsQL at all
  health: string; lastError?: string; evaluationTime: number; lastEvaluation: string
  samplesRead?: number; series?: number; failedInputs?: string[]; warnings?: string[]
  state?: string; duration?: number; keepFiringFor?: number; annotations?: Labels; alerts?: Alert[]
  received?: boolean // no rule here: it stands for the alerts of a name that others sent
}
export interface Group {
  name: string; file: string; rules: Rule[]; interval: number; evaluationTime: number; lastEvaluation: string
  late?: boolean; missedEvaluations?: number; slowestRule?: string; lastError?: string; source?: string
  queryOffset?: number; limit?: number
}
export interface SourceError { file: string; error: string; lastGoodInUse: boolean; partial?: boolean }
export interface RuleList { groups: Group[]; sourceErrors?: SourceError[]; defaults?: { dialect?: Dialect } }

// Listed is an alerting rule with those of its alerts that match a search.
export interface Listed { key: string; group: Group; rule: Rule; alerts: Alert[] }

export const fails = (rule: Rule) => rule.health === 'err'

// builtInPrefix begins the file of a built-in group, and the name of a group that replaces one of its alerts.
export const builtInPrefix = 'builtin:'
export const isBuiltIn = (g: Group) => g.source !== 'api' && g.file.startsWith(builtInPrefix)
export const replacesBuiltIn = (g: { name: string }) => g.name.startsWith(builtInPrefix)

export const labelText = (labels: Labels = {}) => Object.entries(labels).map(([k, v]) => `${k}=${v} ${k}="${v}"`).join(' ')
const ruleText = (g: Group, r: Rule) => `${g.name} ${g.file} ${r.name} ${r.query} ${labelText(r.labels)} ${r.lastError ?? ''}`

// A failing rule may hide an alert, so it comes right after those that fire.
const urgency = (r: Rule) => (r.state === 'firing' ? 0 : fails(r) ? 1 : r.state === 'pending' ? 2 : 3)
const rank = (labels: Labels = {}) => ['warning', 'error', 'page', 'critical'].indexOf(labels.severity)
const severity = ({ rule, alerts }: Listed) => alerts.reduce((most, a) => Math.max(most, rank(a.labels)), rank(rule.labels))
const alertText = (a: Alert) => `${labelText(a.labels)} ${labelText(a.annotations)} ${a.receivers?.map((r) => `receiver=${r}`).join(' ') ?? ''}`

// listAlerts puts firing rules first, the most severe on top; within a rule, the newest alert.
export function listAlerts(groups: Group[], state: string, search: string): Listed[] {
  return groups.flatMap((group) => group.rules.flatMap((rule, i) => {
    const text = ruleText(group, rule)
    const all = rule.alerts ?? []
    const alerts = all.filter((a) => (state === '' || a.state === state || a.muted === state) && (search === '' || hasWords(`${text} ${alertText(a)}`, search)))
      .sort((a, b) => Number(b.state === 'firing') - Number(a.state === 'firing') || Date.parse(b.activeAt) - Date.parse(a.activeAt) || (JSON.stringify(a.labels) < JSON.stringify(b.labels) ? -1 : 1))
    const idle = all.length === 0 && (state === '' || state === 'inactive') && hasWords(text, search)
    return alerts.length > 0 || idle ? [{ key: JSON.stringify([group.file, group.name, rule.name, i]), group, rule, alerts }] : []
  })).sort((a, b) => urgency(a.rule) - urgency(b.rule) || severity(b) - severity(a))
}

// listGroups puts failing groups first, then late ones. Among equals, the user's groups come before the built-in ones.
export function listGroups(groups: Group[], state: string, search: string): Group[] {
  const wanted = (g: Group, r: Rule) => state === '' || r.type === state || (state === 'failing' && fails(r)) || (state === 'late' && g.late)
  const trouble = (g: Group) => (g.lastError || g.rules.some(fails) ? 2 : Number(g.late ?? false))
  return groups.map((g) => ({ ...g, rules: g.rules.filter((r) => wanted(g, r) && (search === '' || hasWords(ruleText(g, r), search))) }))
    .filter((g) => g.rules.length > 0).sort((a, b) => trouble(b) - trouble(a) || Number(isBuiltIn(a)) - Number(isBuiltIn(b)))
}

// seriesLabels leaves out the labels that a rule drops or sets. The rest is the same for an
// alert and for the series that caused it.
export const seriesLabels = (labels: Labels, rule: Pick<Rule, 'labels'>): Labels =>
  Object.fromEntries(Object.entries(labels).filter(([k]) => k !== '__name__' && k !== 'alertname' && !Object.hasOwn(rule.labels ?? {}, k)).sort())

// roughly writes a duration in its two largest units.
export const roughly = (ms: number) => formatDuration(Math.max(0, Math.round(ms / 1000)) * 1000).match(/\d+\D+/g)!.slice(0, 2).join(' ')
