// Where the cells of a table lead.

import type { Labels } from '../shared/api'
import { formatRoute } from '../shared/route'
import { formatDuration } from '../shared/time'
import { applicationView, legendName, nodeView, type Link, type Variable } from '../shared/view'
import { checkView } from './checklink'
import { rowLink, variableName, variableParameter } from './saved'
import { isAll, type Bindings } from './variables'

// Place is the range of a dashboard as its address has it, and its menus.
export interface Place { from: string; to: string; variables?: Variable[]; bindings?: Bindings }

// Origin is the time of a table's values. On the Query page, a table has no place.
export interface Origin { atMs: number; rangeMs?: number; place?: Place }

// recentMs is the age up to which a table counts as the present.
const recentMs = 600e3

// cellLink takes the link of a column, or the dashboard that a whole row opens. Such a row passes on all its labels.
export function cellLink(link: Link | string, labels: Labels, { atMs, rangeMs = 3600e3, place }: Origin): string {
  const pastMs = Date.now() - atMs > recentMs ? atMs : undefined
  if (link === checkView || link === nodeView || link === applicationView) return rowLink(link, labels, pastMs, rangeMs)
  const [from, to] = pastMs ? [pastMs - rangeMs, pastMs].map((ms) => String(Math.floor(ms / 1000))) : [`now-${formatDuration(Math.round(rangeMs / 1000) * 1000)}`, 'now']
  const ofLabels = Object.fromEntries(Object.keys(labels).map((name) => [variableName(name), `{{${name}}}`]))
  return dashboardLink(typeof link === 'string' ? { dashboard: link, variables: ofLabels } : link, labels, place ?? { from, to })
}

// dashboardLink passes on the range, and the choices in the visible menus. The link's own variables overrule these.
// A dashboard that begins with a slash is built in.
export function dashboardLink(link: Link, labels: Labels, { from, to, variables = [], bindings }: Place): string {
  const dashboard = legendName(link.dashboard ?? '', labels)
  const p = new URLSearchParams(link.uid ? { uid: link.uid } : dashboard.startsWith('/') ? { builtin: dashboard.slice(1) } : { name: dashboard })
  // An empty value stands for All.
  const chosen = (v: Variable) => (isAll(v, bindings?.get(v.name)) ? [''] : (bindings?.get(v.name) ?? []))
  const values = new Map(variables.filter((v) => !v.hidden).map((v) => [v.name, chosen(v)]))
  for (const [name, text] of Object.entries(link.variables ?? {})) {
    const menu = variables.find((v) => `$${v.name}` === text)
    const value = legendName(text, labels) // empty if the row lacks the label
    if (menu) values.set(name, chosen(menu))
    else if (value) values.set(name, [value === '$__all' ? '' : value])
  }
  for (const [name, all] of values) for (const value of all) p.append(variableParameter(name), value)
  p.set('from', from)
  p.set('to', to)
  return formatRoute('views', p)
}
