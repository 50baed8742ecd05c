// Builds the URL that opens when the user clicks a cell of a table panel (figures.tsx). The URL leads to another dashboard. It carries
// the time range along, and sets that dashboard's variables from the labels of the clicked row.
//
// A menu is the drop-down of a dashboard variable, as in Grafana. Bindings are the current values of the variables, by name.

import type { Labels } from '../shared/api'
import { formatRoute } from '../shared/route'
import { formatDuration } from '../shared/time'
import { applicationView, legendName, nodeView, type Link, type Variable } from '../shared/view'
import { checkView } from './checklink'
import { rowLink, variableName, variableParameter } from './saved'
import { isAll, type Bindings } from './variables'

// Place is what the user currently sees on a dashboard: the time range as the URL has it (such as now-1h), and the variables.
export interface Place { from: string; to: string; variables?: Variable[]; bindings?: Bindings }

// Origin says where a table's values come from: the time of its query, the length of the range, and the dashboard. A table on the
// Query page belongs to no dashboard, and so has no place.
export interface Origin { atMs: number; rangeMs?: number; place?: Place }

// A table up to ten minutes old counts as the present. Its links open a range that ends now, and not at a fixed time.
const recentMs = 600e3

// cellLink returns the URL for a row with these labels. link is either the Link of a column, or the name of the dashboard that the
// whole row opens. In the second case, each label of the row sets the variable of the same name.
export function cellLink(link: Link | string, labels: Labels, { atMs, rangeMs = 3600e3, place }: Origin): string {
  const pastMs = Date.now() - atMs > recentMs ? atMs : undefined
  // The built-in pages for a check, a host and a service have URLs of their own.
  if (link === checkView || link === nodeView || link === applicationView) return rowLink(link, labels, pastMs, rangeMs)
  const [from, to] = pastMs ? [pastMs - rangeMs, pastMs].map((ms) => String(Math.floor(ms / 1000))) : [`now-${formatDuration(Math.round(rangeMs / 1000) * 1000)}`, 'now']
  const ofLabels = Object.fromEntries(Object.keys(labels).map((name) => [variableName(name), `{{${name}}}`]))
  return dashboardLink(typeof link === 'string' ? { dashboard: link, variables: ofLabels } : link, labels, place ?? { from, to })
}

// dashboardLink returns the URL of a link's dashboard. It passes on the range and the values of the visible variables. The link's own
// variables overrule these. A name that begins with a slash is that of a built-in dashboard. legendName replaces each {{label}} in a
// text with the row's value.
export function dashboardLink(link: Link, labels: Labels, { from, to, variables = [], bindings }: Place): string {
  const dashboard = legendName(link.dashboard ?? '', labels)
  const p = new URLSearchParams(link.uid ? { uid: link.uid } : dashboard.startsWith('/') ? { builtin: dashboard.slice(1) } : { name: dashboard })
  // An empty value stands for All.
  const chosen = (v: Variable) => (isAll(v, bindings?.get(v.name)) ? [''] : (bindings?.get(v.name) ?? []))
  const values = new Map(variables.filter((v) => !v.hidden).map((v) => [v.name, chosen(v)]))
  // Each text is either $name, which passes on a variable of the current dashboard, or a template such as {{pod}}.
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
