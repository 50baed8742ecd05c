// Rewrites of an expression: split by a label, filter by a value, separate a threshold.

import type { Labels } from '../shared/api'
import { labelName, quoted } from '../shared/format'
import { children, choosers, comparisons, constant, parse, selectors, source, type Aggregation, type Expr, type Grouping, type Selector, type Span } from './syntax'

export interface Edit extends Span { text: string }

const insertion = (at: number, text: string): Edit => ({ from: at, to: at, text })

export const applyEdits = (text: string, edits: Edit[]) => edits.toSorted((a, b) => b.from - a.from).reduce((t, edit) => t.slice(0, edit.from) + edit.text + t.slice(edit.to), text)

// A comment in the last line would hide the closing parenthesis.
export const parenthesized = (text: string) => `(${text}${/#.*$/.test(text) ? '\n' : ''})`

export const keeps = (grouping: Grouping, label: string) => grouping.labels.includes(label) !== grouping.excludes
const merges = (e: Expr): e is Aggregation => e.kind === 'aggregation' && !choosers.includes(e.name)

// labelSources returns the operands whose labels reach the result or decide about it.
function labelSources(e: Expr): Expr[] {
  if (e.kind === 'call' && ['scalar', 'absent', 'absent_over_time'].includes(e.name)) return []
  return e.kind === 'call' && e.name === 'info' ? e.args.slice(0, 1) : children(e)
}

const labelledNodes = (e: Expr): Expr[] => [e, ...labelSources(e).flatMap(labelledNodes)]

// Splitting describes how an expression can be split. A label qualifies if the series of
// all selectors have it and it is not excluded.
export interface Splitting { aggregated: boolean; selectors: string[]; excluded: string[] }

export function splitting(text: string): Splitting {
  const tree = parse(text)
  const nodes = tree ? labelledNodes(tree) : []
  const selectors = nodes.filter((n) => n.kind === 'selector')
  // A label with one value splits nothing. One that tells a part from its whole, as in
  // a{code=~"5.."} / a, would divide each part by itself.
  const everywhere = (matcher: string) => selectors.every((s) => s.matchers.some((m) => source(m, text) === matcher))
  const pinned = selectors.flatMap((s) => s.matchers).filter((m) => m.op === '=' || !everywhere(source(m, text))).map((m) => m.label)
  const copied = nodes.flatMap((n) => (n.kind === 'binary' ? n.copied : []))
  return { aggregated: nodes.some(merges), selectors: [...new Set(selectors.map((s) => source(s, text)))], excluded: ['__name__', 'le', ...pinned, ...copied] }
}

// splitBy lets a label pass all aggregations and joins. An expression without an
// aggregation is summed by the label.
export function splitBy(text: string, label: string): string {
  const tree = parse(text)
  const nodes = tree ? labelledNodes(tree) : []
  if (!nodes.some(merges)) return `sum by (${labelName(label)}) ${parenthesized(text)}`
  const widen = (g: Grouping): Edit[] => {
    const labels = g.excludes ? g.labels.filter((l) => l !== label) : [...g.labels, label]
    return keeps(g, label) ? [] : [{ ...g, text: `(${labels.map(labelName).join(', ')})` }]
  }
  const hasLabels = (e: Expr) => labelledNodes(e).some((n) => n.kind === 'selector')
  return applyEdits(text, nodes.flatMap((n) => {
    if (merges(n)) return n.grouping ? widen(n.grouping) : [insertion(n.from + n.name.length, ` by (${labelName(label)}) `)]
    return n.kind === 'binary' && n.matching && hasLabels(n.left) && hasLabels(n.right) ? widen(n.matching) : []
  }))
}

// filterBy keeps the series that have a value. It puts a matcher into the selectors that the
// label comes from; where the expression computes the label, it filters the result.
export function filterBy(text: string, label: string, value: string): string {
  const tree = parse(text)
  const origins = tree ? labelOrigins(tree, label) : null
  if (!origins?.length) return `${parenthesized(text)} and on (${labelName(label)}) ${withLabel('vector(1)', label, value)}`
  const matcher = `${labelName(label)}=${quoted(value)}`
  return applyEdits(text, origins.flatMap((s) => {
    if (s.matchers.some((m) => m.label === label && m.op === '=' && m.value === value)) return []
    return addMatcher(s, matcher)
  }))
}

export const addMatcher = (s: Selector, matcher: string) =>
  s.braces ? insertion(s.braces.from + 1, s.braces.empty ? matcher : `${matcher}, `) : insertion(s.to, `{${matcher}}`)

// withLabel gives all series of an expression a label.
export const withLabel = (text: string, label: string, value: string) =>
  `label_replace(${text}, ${quoted(label)}, ${quoted(value.split('$').join('$$'))}, "", "")`

// labelOrigins returns the selectors that a label of the result comes from, or null if the
// label is computed or dropped on the way.
export function labelOrigins(e: Expr, label: string): Selector[] | null {
  if (e.kind === 'selector') return [e]
  if (merges(e) && !(e.grouping && keeps(e.grouping, label))) return null
  if ('args' in e) {
    const written = e.args.find((a) => a.kind === 'string')
    if (written?.value === label || e.name === 'info') return null
  }
  let operands = labelSources(e)
  if (e.kind === 'binary' && e.matching && !keeps(e.matching, label)) {
    if (e.op === 'or') return null
    operands = [e.groupRight !== e.copied.includes(label) ? e.right : e.left]
  }
  const found = operands.map((operand) => labelOrigins(operand, label))
  return found.includes(null) ? null : (found as Selector[][]).flat()
}

// Condition is an alert's expression without its comparison, which would hide all values on
// the good side. The limit is a number or another expression.
export interface Condition { measured: string; threshold?: { op: string; value: number }; limit?: string }

// The built-in alerts add the checks that flap to those that fail. Both have the same series.
const addsFlapping = (e: Expr) => selectors(e).some((s) => s.metric === 'builtin:check_flapping')

// leadingPart finds what gives an alert its value: "a > 1" in "a > 1 and b" and in "(a > 1) * b_info".
export function leadingPart(e: Expr | null): Expr | null {
  if (e?.kind === 'wrapper' && e.by === 'parentheses') return leadingPart(e.inner)
  if (e?.kind !== 'binary') return e
  const joinsInfo = e.op === '*' && e.right.kind === 'selector' && e.right.metric.endsWith('_info')
  const filters = e.op === 'and' || e.op === 'unless'
  return filters || joinsInfo || (e.op === 'or' && addsFlapping(e.right)) ? leadingPart(e.left) : e
}

// asComparison returns e if it is a comparison that filters.
export const asComparison = (e: Expr | null) => (e?.kind === 'binary' && comparisons.includes(e.op) && !e.bool ? e : null)

// compared returns a and b of "a > 1 or b > 2".
function compared(whole: Expr | null): Expr[] {
  const e = leadingPart(whole)
  if (e?.kind === 'binary' && e.op === 'or') return [...compared(e.left), ...compared(e.right)]
  const comparison = asComparison(e)
  return comparison && Number.isFinite(constant(comparison.right)) ? [comparison.left] : []
}

export function condition(text: string): Condition {
  const tree = parse(text)
  const e = asComparison(leadingPart(tree))
  if (!e) {
    // Several conditions have no one threshold. Their values fill the times without an alert, so that a recovery shows.
    const healthy = compared(tree).map((part) => source(part, text))
    return { measured: healthy.length > 0 ? [parenthesized(text), ...healthy].join(' or ') : text }
  }
  const [left, right] = [constant(e.left), constant(e.right)]
  // In "a > b > 1", the first comparison would hide the good values of a too.
  const inner = asComparison(e.left)
  const value = inner && selectors(inner.left).length > 0 ? inner.left : e.left
  if (Number.isFinite(right)) return { measured: source(value, text), threshold: { op: e.op, value: right! } }
  if (Number.isFinite(left)) return { measured: source(e.right, text), threshold: { op: e.op.replace(/[<>]/, (c) => (c === '<' ? '>' : '<')), value: left! } }
  return { measured: source(e.left, text), limit: source(e.right, text) }
}

// alertQuery returns what an alerting rule measures for the series with some labels, and then its
// threshold. It filters the whole rule first, since a label may come from either side.
export function alertQuery(text: string, labels: Labels): string[] {
  const tree = parse(text)
  const selected = ([label]: [string, string]) => Boolean(tree && labelOrigins(tree, label)?.length)
  const filter = (expr: string, pairs: [string, string][]) => pairs.reduceRight((e, [label, value]) => filterBy(e, label, value), expr)
  const pairs = Object.entries(labels)
  const { measured, threshold, limit } = condition(filter(text, pairs.filter(selected)))
  // A join may copy a computed label from a part that is not measured.
  const copied = (tree ? labelledNodes(tree) : []).flatMap((n) => (n.kind === 'binary' ? n.copied : []))
  const value = filter(measured, pairs.filter((pair) => !selected(pair) && !copied.includes(pair[0])))
  return threshold ? [value, String(threshold.value)] : limit ? [value, limit] : [value]
}
