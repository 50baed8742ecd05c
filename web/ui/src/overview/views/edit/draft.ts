// A panel while it is edited: its kind, its unit, the menus that it names, and its saved form.

import { toContent, toState } from '../../../graph/saved'
import { withMetric } from '../../../graph/variables'
import { expressions } from '../../../metrics/query/questions'
import type { Panel } from '../../../shared/route'
import { keepColumns, type SavedPanel, type Variable } from '../../../shared/view'

export const kinds = ['Graph', 'Number', 'Table', 'Heatmap'] as const
type Kind = (typeof kinds)[number]

// kindOf is undefined for a plan or JSON, which only the Query page makes.
export function kindOf({ view, layout, drawing }: Panel): Kind | undefined {
  if (view === 'table') return layout === 'number' ? 'Number' : 'Table'
  if (view === 'graph') return drawing === 'heatmap' ? 'Heatmap' : 'Graph'
}

export function withKind(panel: Panel, kind: Kind): Panel {
  if (kind === 'Number' || kind === 'Table') return { ...panel, view: 'table', layout: kind === 'Number' ? 'number' : 'columns' }
  const lines = panel.drawing === 'stacked' ? 'stacked' : 'lines'
  return { ...panel, view: 'graph', layout: undefined, drawing: kind === 'Heatmap' ? 'heatmap' : lines }
}

// commonUnit is undefined if the expressions have different units.
export function commonUnit(panel: Panel): string | undefined {
  const [first, ...others] = expressions(panel).map((_, i) => panel.styles?.[i]?.unit || panel.unit)
  return others.every((unit) => unit === first) ? first : undefined
}

export const withUnit = (panel: Panel, unit: string): Panel => ({ ...panel, unit, styles: panel.styles?.map((style) => ({ ...style, unit: undefined })) })

// toSaved is undefined for a panel without an expression. It keeps the columns and the sort under every kind.
export function toSaved(panel: Panel): SavedPanel | undefined {
  const [saved] = toContent({ ...toState({ panels: [] }), panels: [panel] }).panels
  return saved && {
    ...saved, ...keepColumns(panel, expressions(panel).map((text) => text.trim() !== '')),
    show: saved.show === 'graph' ? undefined : saved.show, drawing: saved.drawing === 'lines' ? undefined : saved.drawing,
  }
}

const matcherWithVariable = /(\w+)\s*(=~?)\s*"\$\{?([a-zA-Z]\w*)\}?"/g

// namedVariables makes a menu for each matcher such as instance="$host". With =~, the menu takes several values.
export function namedVariables(texts: string[]): Variable[] {
  const all = texts.flatMap((text) => [...text.matchAll(matcherWithVariable)]).map(([, label, operator, name]) =>
    withMetric({ name, label, kind: 'label', match: '', multiple: operator === '=~' || undefined }, texts))
  return all.filter((v, i) => all.findIndex((other) => other.name === v.name) === i)
}
