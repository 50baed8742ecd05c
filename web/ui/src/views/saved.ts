// Views that are saved on the server: their API, and how they relate to the state of the Query page.

import { get, send, type Access } from '../api'
import { formatRoute, newPanel, type Drawing, type QueryState, type View } from '../route'

export interface SavedPanel {
  title?: string; queries: string[]; show?: View; drawing?: Drawing; unit?: string; exemplars?: boolean; week?: boolean
}
interface Content { from?: string; to?: string; step?: string; refresh?: string; panels: SavedPanel[] }
interface Stamp { name: string; version: number; changed?: string; author?: string }
export interface SavedView extends Content, Stamp {}
export interface Entry extends Stamp { panels: number; error?: string }

export const nameMax = 100 // characters, also of a title

const path = (name: string) => 'views/' + encodeURIComponent(name)
const ifMatch = (version?: number): Record<string, string> => (version ? { 'If-Match': `"${version}"` } : {})

export const listViews = (signal: AbortSignal) => get<{ views: Entry[] }>('views', {}, signal)
export const getView = (name: string, signal?: AbortSignal) => get<SavedView>(path(name), {}, signal)
export const deleteView = (view: Stamp) => send('DELETE', path(view.name), ifMatch(view.version))

// putView replaces one version of a view. Without a version it only creates.
export const putView = (name: string, content: Content & { name?: string }, version?: number) =>
  send<SavedView>('PUT', path(name), ifMatch(version), content)

export async function renameView(view: Stamp, name: string) {
  await putView(view.name, { ...(await getView(view.name)).data, name }, view.version)
}

// nameFault says why a path cannot carry a name; it is empty if one can.
export const nameFault = (name: string) => (/[/\\]|^\.\.?$/.test(name) ? 'A name may not be . or .., or have a / or \\.' : '')

// mayNotSave says why somebody may not change views; it is empty if they may.
export const mayNotSave = (a?: Access) =>
  (!a || a.scopes.includes('write') ? '' : `Changing views needs the scope write, which ${a.user} does not have.`)

export const viewLink = (name: string) => formatRoute('views', new URLSearchParams({ name }))
export const nodeViewLink = formatRoute('views', new URLSearchParams({ builtin: 'node' }))

// toContent leaves out the expressions and panels that are empty.
export function toContent({ from, to, step, refresh, panels }: QueryState): Content {
  const all = panels.map((p): SavedPanel => ({
    title: p.title?.trim(), queries: [p.expr, ...p.more].filter((e) => e.trim() !== ''),
    show: p.view, drawing: p.drawing, unit: p.unit, exemplars: p.exemplars, week: p.week,
  }))
  return { from, to, step, refresh, panels: all.filter((p) => p.queries.length > 0) }
}

export function toState(c: Content): QueryState {
  return {
    from: c.from || 'now-1h', to: c.to || 'now', step: c.step ?? '', refresh: c.refresh ?? '',
    panels: c.panels.map(({ title, queries: [expr, ...more], show = 'graph', drawing = 'lines', ...rest }) =>
      ({ ...newPanel(expr), ...rest, title, more, view: show, drawing })),
  }
}
