// The state of a page is in the address, so that a link shows the same again.

import type { Dialect } from './api'
import { detailsOf, parseDetails, parseStyles, parseVariables, type Drawing, type Look, type Variable, type View } from './view'

// Page is a page's name in the address. frame/pages.ts has an entry for each.
export type Page =
  | 'home' | 'views' | 'manual'
  | 'query' | 'changed' | 'explore' | 'targets' | 'refused' | 'cardinality'
  | 'alerts' | 'rules'
  | 'keys' | 'keyspaces' | 'documents' | 'topics'
  | 'status' | 'storage' | 'queries' | 'cluster' | 'regions'

export interface Route { page: Page; parameters: URLSearchParams }

export function formatRoute(page: Page, parameters: URLSearchParams): string {
  const query = parameters.toString()
  return `#/${page}${query ? '?' + query : ''}`
}

// replaceRoute changes the address without a new entry in the history.
export function replaceRoute(page: Page, parameters: URLSearchParams) {
  history.replaceState(null, '', formatRoute(page, parameters))
}

// pushRoute makes a new entry, so that the browser's way back undoes the step.
export function pushRoute(page: Page, parameters: URLSearchParams) {
  history.pushState(null, '', formatRoute(page, parameters))
}

export type { Drawing, View }
export interface Panel extends Look {
  title?: string
  expr: string
  more: string[] // further expressions in the same graph
  view: View; drawing: Drawing; unit: string; exemplars: boolean
  week: boolean // also draws the week before
  dialect?: Dialect // of a rule or a built-in page; a dashboard does not store it
}
export interface QueryState {
  panels: Panel[]; from: string; to: string; step: string; refresh: string
  variables?: Variable[]
  deployments?: string
  saved?: string // the name of a saved dashboard; the address of the Query page never has it
}

export const panelsMax = 300
export const expressionsMax = 40 // in one graph

export const newPanel = (expr = ''): Panel => ({ expr, more: [], view: 'graph', drawing: 'lines', unit: '', exemplars: false, week: false })

const views: View[] = ['graph', 'table', 'plan', 'json']
const layouts: Look['layout'][] = ['number', 'columns']
const drawings: Drawing[] = ['lines', 'stacked', 'heatmap']

export const asDialect = (text: string | null): Dialect | undefined => (text === 'promql' || text === 'metricsql' ? text : undefined)

// inDialect gives all panels one language, or that of the server.
export const inDialect = (s: QueryState, dialect?: Dialect): QueryState => ({ ...s, panels: s.panels.map((p) => ({ ...p, dialect })) })

// decodeQuery reads the query page's state.
export function decodeQuery(p: URLSearchParams): QueryState {
  const panels: Panel[] = []
  for (let i = 0; p.has(`e${i}`) && i < panelsMax; i++) {
    panels.push({
      title: p.get(`t${i}`) ?? undefined,
      expr: p.get(`e${i}`) ?? '',
      more: p.getAll(`e${i}`).slice(1, expressionsMax),
      view: views.find((v) => v === p.get(`v${i}`)) ?? 'graph',
      drawing: drawings.find((d) => d === p.get(`d${i}`)) ?? 'lines',
      unit: p.get(`u${i}`) ?? '',
      exemplars: p.get(`x${i}`) === '1',
      week: p.get(`w${i}`) === '1',
      layout: p.get(`v${i}`) === 'table' ? layouts.find((l) => l === p.get(`l${i}`)) : undefined,
      styles: parseStyles(p.get(`s${i}`)),
      link: p.get(`k${i}`) ?? undefined,
      dialect: asDialect(p.get(`dialect${i}`)),
      ...parseDetails(p.get(`o${i}`)),
    })
  }
  return {
    panels: panels.length > 0 ? panels : [newPanel()],
    from: p.get('from') ?? 'now-1h', to: p.get('to') ?? 'now', step: p.get('step') ?? '', refresh: p.get('refresh') ?? '',
    variables: parseVariables(p.get('variables')),
    deployments: p.get('deployments') ?? undefined,
  }
}

// encodeQuery is the inverse of decodeQuery. What is at its default is left out.
export function encodeQuery(s: QueryState): URLSearchParams {
  const p = new URLSearchParams()
  s.panels.forEach((panel, i) => {
    for (const expr of [panel.expr, ...panel.more]) p.append(`e${i}`, expr)
    if (panel.title) p.set(`t${i}`, panel.title)
    if (panel.view !== 'graph') p.set(`v${i}`, panel.view)
    if (panel.drawing !== 'lines') p.set(`d${i}`, panel.drawing)
    if (panel.unit !== '') p.set(`u${i}`, panel.unit)
    if (panel.exemplars) p.set(`x${i}`, '1')
    if (panel.week) p.set(`w${i}`, '1')
    if (panel.layout) p.set(`l${i}`, panel.layout)
    if (panel.styles) p.set(`s${i}`, JSON.stringify(panel.styles))
    if (panel.link) p.set(`k${i}`, panel.link)
    if (panel.dialect) p.set(`dialect${i}`, panel.dialect)
    const details = JSON.stringify(detailsOf(panel))
    if (details !== '{}') p.set(`o${i}`, details)
  })
  if (s.from !== 'now-1h') p.set('from', s.from)
  if (s.to !== 'now') p.set('to', s.to)
  if (s.step !== '') p.set('step', s.step)
  if (s.refresh !== '') p.set('refresh', s.refresh)
  if (s.variables?.length) p.set('variables', JSON.stringify(s.variables))
  if (s.deployments) p.set('deployments', s.deployments)
  return p
}
