// The content of a view, as web/views stores it.

import { decimalsMax, visible } from './format'

export type View = 'graph' | 'table' | 'plan' | 'json'
export type Drawing = 'lines' | 'stacked' | 'heatmap'

// Variable is a menu of values. Without chosen values it has all of them if multiple, and else the first.
export interface Variable {
  name: string; label: string; match?: string; multiple?: boolean; values?: string[]
  kind?: 'label' | 'query' | 'list' | 'text' // with a kind, a variable follows Grafana's rules
  title?: string; hidden?: boolean; options?: string[]; regex?: string; descending?: boolean
  first?: boolean // begins with its first value although it is multiple
  all?: string // the pattern that stands for all values
  preferred?: string[] // chosen at first, as far as the menu offers them
  names?: Record<string, string> // what the menu calls its values
}

export const levels = ['normal', 'warning', 'bad'] as const
export type Level = (typeof levels)[number]

// Step is a threshold. Its level holds from its bound, inclusive, up to the next step.
export interface Step { from?: number; level: Level }

// Mapping is a word or a level for the numbers between two inclusive bounds, for a missing number, or for the value of a label.
export interface Mapping { from?: number; to?: number; missing?: boolean; value?: string; text: string; level?: Level }

// Link names a dashboard, or the uid that it had in Grafana. The value of a variable is a $menu, or a text with the row's {{labels}}.
export interface Link { dashboard?: string; uid?: string; variables?: Record<string, string> }

// TableSort orders rows by a label, or by an expression's place.
export interface TableSort { label?: string; query?: number; descending?: boolean }

// TableColumn shows a label, an expression by its place, or the rest: all labels that no other column names.
// With both label and rest, it gives a heading and mappings to a label that stays among the rest.
export interface TableColumn { label?: string; query?: number; rest?: boolean; hidden?: boolean; name?: string; mappings?: Mapping[]; link?: Link }

// SeriesRule applies to the lines whose name in the legend matches one of its globs.
export interface SeriesRule { names: string[]; colour?: string; mirror?: boolean; hidden?: boolean }

// Style belongs to one expression of a panel. A value above or below its limits is bad.
export interface Style {
  name?: string; unit?: string; above?: number; below?: number; mappings?: Mapping[]
  reduce?: string // makes one number of the points of the range
  text?: string // labels in the place of the value, as in "{{version}}"
  join?: string // of a table's first expression: the label that joins rows, or * for the labels that all rows have
  decimals?: number
  steps?: Step[] // ascending
  bar?: boolean; min?: number; max?: number // a bar and its ends
  colour?: string
  mirror?: boolean // drawn below the axis
  min_step?: string // in the place of the panel's
}

export interface Details {
  section?: string // the title of the section that begins with this panel
  collapsed?: boolean
  description?: string
  note?: string // how an imported panel differs from its original
  min_step?: string // also counts as the scrape interval
  min_interval?: string // bounds only the step
  interval_factor?: number
  width?: number // in 24ths of a line
  legend?: string[] // the reducers that are its columns
  min?: number; max?: number // the ends of the axis
  soft_min?: number; soft_max?: number // the axis covers at least these
  series?: SeriesRule[]
  columns?: TableColumn[]
  sort?: TableSort
  no_data?: string // what a graph or a table says if it has no series
}

export interface Look extends Details {
  layout?: 'number' | 'columns' // of a table
  styles?: Style[] // by the place of the expression
  link?: string // the view that a row opens
}

export interface SavedPanel extends Look {
  id?: string // see graph/panelids.ts
  title?: string; queries: string[]; show?: View; drawing?: Drawing; unit?: string; exemplars?: boolean; week?: boolean
}
export interface Content {
  from?: string; to?: string; step?: string; refresh?: string; variables?: Variable[]; panels: SavedPanel[]
  deployments?: string // an expression whose changes the graphs mark
}

// styled makes the queries and styles of a panel from pairs of both.
export const styled = (all: [Style, string][]) => ({ styles: all.map(([style]) => style), queries: all.map(([, query]) => query) })

export const variablesMax = 40
export const fullWidth = 24

// nodeView names the built-in view of a host in a link. No saved view has a slash in its name.
export const nodeView = '/node'
export const applicationView = '/application' // that of a service

// fromAddress reads JSON that anybody may have cut or edited.
function fromAddress(json: string | null): unknown {
  try {
    return JSON.parse(json ?? '')
  } catch {
    return undefined
  }
}

const objects = (v: unknown): Record<string, unknown>[] | undefined => (Array.isArray(v) ? v.map(Object) : undefined)
const asText = (v: unknown) => (typeof v === 'string' ? v : undefined)
const asTexts = (v: unknown) => (Array.isArray(v) ? v.filter((value) => typeof value === 'string') : undefined)
const asNumber = (v: unknown) => (typeof v === 'number' ? v : undefined)
const asFlag = (v: unknown) => v === true || undefined
const asLevel = (v: unknown) => levels.find((level) => level === v)
const asColour = (v: unknown) => asText(v)?.match(/^#[\da-f]{6}$/i)?.[0]
const asNames = (v: unknown) => (v ? Object.fromEntries(Object.entries(v).filter(([, name]) => asText(name))) : undefined)
export const asWhole = (v: unknown, min: number, max: number) => (typeof v === 'number' ? Math.min(max, Math.max(min, Math.round(v))) : undefined)

const asMappings = (v: unknown) => objects(v)?.map((m): Mapping => ({
  from: asNumber(m.from), to: asNumber(m.to), missing: asFlag(m.missing), value: asText(m.value), text: asText(m.text) ?? '', level: asLevel(m.level),
}))

const asLink = (l?: Record<string, unknown>) => l && { dashboard: asText(l.dashboard), uid: asText(l.uid), variables: asNames(l.variables) }
const asSort = (s?: TableSort) => (s ? { label: asText(s.label), query: asNumber(s.query), descending: asFlag(s.descending) } : undefined)

export const parseStyles = (json: string | null) => objects(fromAddress(json))?.map((s): Style => ({
  name: asText(s.name), unit: asText(s.unit), above: asNumber(s.above), below: asNumber(s.below), reduce: asText(s.reduce), text: asText(s.text),
  join: asText(s.join), mappings: asMappings(s.mappings), decimals: asWhole(s.decimals, 0, decimalsMax),
  steps: objects(s.steps)?.map((step) => ({ from: asNumber(step.from), level: asLevel(step.level) ?? 'normal' })),
  bar: asFlag(s.bar), min: asNumber(s.min), max: asNumber(s.max), colour: asColour(s.colour), mirror: asFlag(s.mirror), min_step: asText(s.min_step),
}))

const kinds = ['label', 'query', 'list', 'text'] as const

export const parseVariables = (json: string | null) => objects(fromAddress(json))?.slice(0, variablesMax).map((v): Variable => ({
  name: asText(v.name) ?? '', label: asText(v.label) ?? '', match: asText(v.match), multiple: asFlag(v.multiple), values: asTexts(v.values),
  kind: kinds.find((kind) => kind === v.kind), title: asText(v.title), hidden: asFlag(v.hidden), options: asTexts(v.options),
  regex: asText(v.regex), descending: asFlag(v.descending), first: asFlag(v.first), all: asText(v.all),
  preferred: asTexts(v.preferred), names: asNames(v.names),
}))

export const detailsOf = (p: Details): Details => ({
  section: asText(p.section), collapsed: asFlag(p.collapsed), description: asText(p.description), note: asText(p.note), min_step: asText(p.min_step),
  min_interval: asText(p.min_interval), interval_factor: asWhole(p.interval_factor, 1, 10), width: asWhole(p.width, 1, fullWidth),
  legend: asTexts(p.legend), min: asNumber(p.min), max: asNumber(p.max), soft_min: asNumber(p.soft_min), soft_max: asNumber(p.soft_max),
  series: objects(p.series)?.map((s) => ({ names: asTexts(s.names) ?? [], colour: asColour(s.colour), mirror: asFlag(s.mirror), hidden: asFlag(s.hidden) })),
  columns: objects(p.columns)?.map((c) => ({
    label: asText(c.label), query: asNumber(c.query), rest: asFlag(c.rest), hidden: asFlag(c.hidden), name: asText(c.name), mappings: asMappings(c.mappings),
    link: asLink(c.link ? Object(c.link) : undefined),
  })),
  sort: asSort(p.sort), no_data: asText(p.no_data),
})

export const parseDetails = (json: string | null) => detailsOf(Object(fromAddress(json)))

// keepColumns renumbers the columns and the sort of a table that keeps only some of its expressions.
export function keepColumns({ columns, sort }: Details, kept: boolean[]): Details {
  const renumbered = <T extends { query?: number }>(c: T): T[] => {
    if (c.query === undefined) return [c]
    return kept[c.query] ? [{ ...c, query: kept.slice(0, c.query).filter(Boolean).length }] : []
  }
  return { columns: columns?.flatMap(renumbered), sort: sort && renumbered(sort)[0] }
}

// mappingFor returns the first mapping that fits a number, or the value of a label.
export function mappingFor(mappings: Mapping[] | undefined, value?: number | string | null): Mapping | undefined {
  const v = value ?? NaN
  return mappings?.find((m) => {
    if (typeof v === 'string' || m.value !== undefined) return m.value === v
    return m.missing ? Number.isNaN(v) : v >= (m.from ?? -Infinity) && v <= (m.to ?? Infinity)
  })
}

export const wordFor = (mappings: Mapping[] | undefined, value?: number | string | null) => visible(mappingFor(mappings, value)?.text ?? '') || undefined

// legendName puts a series' labels into a name such as "{{device}} read".
export const legendName = (name: string, labels: Record<string, string>) =>
  name.replace(/\{\{([^{}]*)\}\}/g, (_, label: string) => asText(labels[label.trim()]) ?? '').trim()
