// Views that are saved on the server: their API, and how they relate to the state of the Query page.

import { forbids } from '../shared/access'
import { ApiError, get, send, type Access, type Labels } from '../shared/api'
import { beginning } from '../shared/format'
import { formatRoute, newPanel, type QueryState } from '../shared/route'
import { formatDuration } from '../shared/time'
import { applicationView, detailsOf, keepColumns, type Content, type SavedPanel } from '../shared/view'
import { checkLink, checkView } from './checklink'
import { withIDs } from './panelids'
import { keepPanels } from './sections'

interface Stamp { name: string; version: number; changed?: string; author?: string }
export interface SavedView extends Content, Stamp {}
export interface Entry extends Stamp { panels: number; uid?: string; error?: string }

export const nameMax = 100 // characters, also of a title

const path = (name: string) => 'views/' + encodeURIComponent(name)
const ifMatch = (version?: number): Record<string, string> => (version ? { 'If-Match': `"${version}"` } : {})

export const listViews = (signal?: AbortSignal) => get<{ views: Entry[] }>('views', {}, signal)
export const getView = async (name: string, signal?: AbortSignal) => ({ data: withIDs((await get<SavedView>(path(name), {}, signal)).data) })
export const deleteView = (view: Stamp) => send('DELETE', path(view.name), ifMatch(view.version))

// findView returns nothing if there is no such view.
export const findView = (name: string) => getView(name).then(({ data }) => data, (error) => {
  if (error instanceof ApiError && error.status === 404) return undefined
  throw error
})

// putView replaces one version of a view. Without a version it only creates.
export const putView = (name: string, content: Content & { name?: string }, version?: number) =>
  send<SavedView>('PUT', path(name), ifMatch(version), content).then(({ data }) => withIDs(data), (error: Error) => {
    if (/unknown field "id"/.test(error.message)) error.message = 'A node of an older release refuses the ids of panels. Save again when all nodes are upgraded.'
    throw error
  })

// panelName names a panel in messages: by its title, or else by the first 40 characters of its first query.
export const panelName = (panel: SavedPanel) => `“${panel.title || beginning(panel.queries[0], 40)}”`

// newRefresh is how often a new dashboard refreshes.
export const newRefresh = '1m'

// nameFault says why a path cannot carry a name; it is empty if one can.
export const nameFault = (name: string) => (/[/\\]|^\.\.?$/.test(name) ? 'A name may not be . or .., or have a / or \\.' : '')

// mayNotSave says why somebody may not change views; it is empty if they may.
export const mayNotSave = (a?: Access) => forbids(a, 'write', 'Changing dashboards')

export const viewLink = (name: string) => formatRoute('views', new URLSearchParams({ name }))
export const nodeViewLink = formatRoute('views', new URLSearchParams({ builtin: 'node' }))
export const hostsViewLink = formatRoute('views', new URLSearchParams({ builtin: 'hosts' }))
export const servicesViewLink = formatRoute('views', new URLSearchParams({ builtin: 'services' }))
export const kubernetesViewLink = formatRoute('views', new URLSearchParams({ builtin: 'kubernetes' }))
export const applicationsViewLink = formatRoute('views', new URLSearchParams({ builtin: 'applications' }))

// variableName is the usual name of a label's variable.
export const variableName = (label: string) => label.replace(/\W/g, '_').replace(/^[\d_]+/, '')
export const variableParameter = (name: string) => `var-${name}`

// rowLink opens a check, a host or a service. The labels of a row choose the values of the variables that have their names.
// The row of a past time opens the hour before that time. The row of a service counts a range, and opens the same range.
export function rowLink(view: string, labels: Labels, pastMs?: number, rangeMs = 3600e3): string {
  if (view === checkView) return checkLink(labels, pastMs)
  const p = new URLSearchParams({ builtin: view.slice(1) })
  const seconds = view === applicationView ? Math.round(rangeMs / 1000) : 3600
  for (const [name, value] of Object.entries(labels)) p.set(variableParameter(variableName(name)), value)
  if (pastMs !== undefined) {
    p.set('from', String(Math.floor(pastMs / 1000) - seconds))
    p.set('to', String(Math.floor(pastMs / 1000)))
  } else if (seconds !== 3600) {
    p.set('from', `now-${formatDuration(seconds * 1000)}`)
  }
  return formatRoute('views', p)
}

// toContent leaves out the expressions and panels that are empty. It also leaves out unused variables,
// layouts, styles, links and deployments, since an older leader refuses their fields.
export function toContent({ from, to, step, refresh, variables, deployments, panels }: QueryState): Content {
  const all = panels.map((p): SavedPanel => {
    const texts = [p.expr, ...p.more]
    const written = (_: unknown, i: number) => !!texts[i]?.trim()
    return {
      title: p.title?.trim(), queries: texts.filter(written),
      show: p.view, drawing: p.drawing, unit: p.unit, exemplars: p.exemplars, week: p.week,
      layout: p.layout, styles: p.styles?.filter(written), link: p.link || undefined, ...detailsOf(p),
      ...keepColumns(p.layout === 'columns' ? p : {}, texts.map(written)),
    }
  })
  // The server stores no empty list, so the choice of All has to replace "first" and "preferred".
  const defaults = variables?.map((v) => (v.values?.length === 0 ? { ...v, first: undefined, preferred: undefined } : v))
  return {
    from, to, step, refresh, variables: defaults?.length ? defaults : undefined, deployments: deployments?.trim() || undefined,
    panels: keepPanels(all, (p) => p.queries.length > 0),
  }
}

export function toState(c: Content): QueryState {
  return {
    from: c.from || 'now-1h', to: c.to || 'now', step: c.step ?? '', refresh: c.refresh ?? '', variables: c.variables, deployments: c.deployments,
    panels: c.panels.map(({ title, queries: [expr, ...more], show = 'graph', drawing = 'lines', ...rest }) =>
      ({ ...newPanel(expr), ...rest, title, more, view: show, drawing })),
  }
}
