// Helpers for the panel editor (editor.tsx). They read and change the panel that is being edited, and never modify their arguments.
//
// A Panel is the form in which the UI holds a panel, and a SavedPanel is the form that the server stores. The editor offers one
// choice, the kind. A Panel spreads it over three fields: view (graph or table), layout (of a table) and drawing (of a graph).

import { toContent, toState } from '../../../graph/saved'
import { withMetric } from '../../../graph/variables'
import { expressions } from '../../../metrics/query/questions'
import type { Panel } from '../../../shared/route'
import { canonical, same } from '../../../shared/same'
import { keepColumns, type SavedPanel, type Variable } from '../../../shared/view'

export const kinds = ['Graph', 'Number', 'Table', 'Heatmap'] as const
type Kind = (typeof kinds)[number]

// kindOf returns the kind of a panel. It is undefined for a panel that shows a query plan or raw JSON, which only the Query page
// creates.
export function kindOf({ view, layout, drawing }: Panel): Kind | undefined {
  if (view === 'table') return layout === 'number' ? 'Number' : 'Table'
  if (view === 'graph') return drawing === 'heatmap' ? 'Heatmap' : 'Graph'
}

// withKind changes the kind of a panel. A stacked graph stays stacked.
export function withKind(panel: Panel, kind: Kind): Panel {
  if (kind === 'Number' || kind === 'Table') return { ...panel, view: 'table', layout: kind === 'Number' ? 'number' : 'columns' }
  const lines = panel.drawing === 'stacked' ? 'stacked' : 'lines'
  return { ...panel, view: 'graph', layout: undefined, drawing: kind === 'Heatmap' ? 'heatmap' : lines }
}

// commonUnit returns the unit that all expressions of the panel share, or undefined if their units differ.
export function commonUnit(panel: Panel): string | undefined {
  const [first, ...others] = expressions(panel).map((_, i) => panel.styles?.[i]?.unit || panel.unit)
  return others.every((unit) => unit === first) ? first : undefined
}

// withUnit sets one unit for the whole panel, and clears the units of the single expressions.
export const withUnit = (panel: Panel, unit: string): Panel => ({ ...panel, unit, styles: panel.styles?.map((style) => ({ ...style, unit: undefined })) })

// toSaved converts a panel to its stored form, without empty expressions and default values. It returns undefined if no expression is
// left. It keeps the table's columns and sort even for a graph, so that the user can switch back without losing them.
export function toSaved(panel: Panel): SavedPanel | undefined {
  const [saved] = toContent({ ...toState({ panels: [] }), panels: [panel] }).panels
  return saved && {
    ...saved, ...keepColumns(panel, expressions(panel).map((text) => text.trim() !== '')),
    show: saved.show === 'graph' ? undefined : saved.show, drawing: saved.drawing === 'lines' ? undefined : saved.drawing,
  }
}

// typedOf is equal for two panels that would be stored alike. A style whose fields were emptied again counts as none.
export function typedOf(panel: Panel): string {
  const { styles = [], ...rest } = toSaved(panel) ?? panel
  return canonical([rest, styles.some((style) => !same(style, {})) ? styles : []])
}

// Matches label="$name" and label=~"${name}". The groups are the label, the operator and the variable's name.
const matcherWithVariable = /(\w+)\s*(=~?)\s*"\$\{?([a-zA-Z]\w*)\}?"/g

// namedVariables returns a dashboard variable for each name that the expressions use in a matcher such as instance="$host". The
// variable's drop-down offers the values of that label. With =~, the user may choose several values.
export function namedVariables(texts: string[]): Variable[] {
  const all = texts.flatMap((text) => [...text.matchAll(matcherWithVariable)]).map(([, label, operator, name]) =>
    withMetric({ name, label, kind: 'label', match: '', multiple: operator === '=~' || undefined }, texts))
  return all.filter((v, i) => all.findIndex((other) => other.name === v.name) === i)
}
