// The syntax tree of an expression, reduced to what units and rewrites need. Nodes keep
// their place in the text, so a rewrite preserves the author's layout and comments.

import type { SyntaxNode } from '@lezer/common'
import { parser } from '@prometheus-io/lezer-promql'

export interface Span { from: number; to: number }

// Grouping is the list after by or on; after without or ignoring it excludes its labels.
export interface Grouping extends Span { labels: string[]; excludes: boolean }
export interface Matcher extends Span { label: string; op: string; value: string }
export interface Selector extends Span { kind: 'selector'; metric: string; matchers: Matcher[]; braces?: Span & { empty: boolean } }
export interface Call extends Span { kind: 'call'; name: string; args: Expr[] }
export interface Aggregation extends Span { kind: 'aggregation'; name: string; args: Expr[]; grouping?: Grouping }
export interface Binary extends Span {
  kind: 'binary'; op: string; left: Expr; right: Expr; bool: boolean
  matching?: Grouping
  many: boolean // with group_left or group_right
  groupRight: boolean
  copied: string[] // the labels of group_left or group_right
}
export type Expr = Selector | Call | Aggregation | Binary
  | (Span & { kind: 'number'; value: number })
  | (Span & { kind: 'string'; value: string })
  // Parentheses, a sign, or a modifier of time: a range, a subquery, offset, @.
  | (Span & { kind: 'wrapper'; by: 'parentheses' | 'minus' | 'modifier'; inner: Expr })

export const comparisons = ['==', '!=', '>', '>=', '<', '<=']

// choosers are the aggregations that return some of their input series unchanged.
export const choosers = ['topk', 'bottomk', 'limitk', 'limit_ratio']

const strictParser = parser.configure({ strict: true })

// parse returns null for a text that is not an expression.
export function parse(text: string): Expr | null {
  try {
    return convert(strictParser.parse(text).topNode.getChild('Expr')!, text)
  } catch {
    return null
  }
}

export const source = (span: Span, text: string) => text.slice(span.from, span.to)

function convert(node: SyntaxNode, text: string): Expr {
  const span = { from: node.from, to: node.to }
  const operands = (node.getChild('FunctionCallBody') ?? node).getChildren('Expr').map((child) => convert(child, text))
  switch (node.name) {
    case 'NumberDurationLiteral':
      return { ...span, kind: 'number', value: Number(source(node, text).replace(/[\s_]/g, '')) }
    case 'StringLiteral':
      return { ...span, kind: 'string', value: unquote(source(node, text)) }
    case 'VectorSelector':
      return convertSelector(node, text)
    case 'FunctionCall':
      return { ...span, kind: 'call', name: source(node.firstChild!, text), args: operands }
    case 'AggregateExpr':
      return { ...span, kind: 'aggregation', name: source(node.firstChild!, text).toLowerCase(), args: operands, grouping: convertGrouping(node.getChild('AggregateModifier'), text) }
    case 'BinaryExpr': {
      let op = node.firstChild!.nextSibling!
      while (op.name === 'LineComment') op = op.nextSibling!
      const clause = node.getChild('MatchingModifierClause')
      return {
        ...span, kind: 'binary', op: source(op, text).toLowerCase(), left: operands[0], right: operands[1], bool: node.getChild('BoolModifier') !== null,
        many: named(clause, 'GroupLeft', 'GroupRight').length > 0,
        matching: convertGrouping(clause, text), groupRight: Boolean(clause?.getChild('GroupRight')), copied: listedLabels(clause?.getChildren('GroupingLabels')[1], text),
      }
    }
    default:
      return { ...span, kind: 'wrapper', inner: operands[0], by: node.name === 'ParenExpr' ? 'parentheses' : node.name === 'UnaryExpr' && text[node.from] === '-' ? 'minus' : 'modifier' }
  }
}

function convertSelector(node: SyntaxNode, text: string): Selector {
  const braces = node.getChild('LabelMatchers')
  const matchers = named(braces, 'UnquotedLabelMatcher', 'QuotedLabelMatcher').map((m) => ({
    from: m.from, to: m.to, label: unquote(source(m.firstChild!, text)), op: source(m.getChild('MatchOp')!, text), value: unquote(source(m.lastChild!, text)),
  }))
  const quotedName = braces?.getChild('QuotedLabelName')
  const name = node.getChild('Identifier') ?? quotedName
  return {
    kind: 'selector', from: node.from, to: node.to, matchers,
    metric: name ? unquote(source(name, text)) : (matchers.find((m) => m.label === '__name__' && m.op === '=')?.value ?? ''),
    braces: braces ? { from: braces.from, to: braces.to, empty: matchers.length === 0 && !quotedName } : undefined,
  }
}

function convertGrouping(clause: SyntaxNode | null, text: string): Grouping | undefined {
  const list = clause?.getChild('GroupingLabels')
  return list ? { from: list.from, to: list.to, labels: listedLabels(list, text), excludes: named(clause, 'Without', 'Ignoring').length > 0 } : undefined
}

const named = (parent: SyntaxNode | null | undefined, ...names: string[]) => names.flatMap((name) => parent?.getChildren(name) ?? [])

const listedLabels = (list: SyntaxNode | undefined, text: string) => named(list, 'LabelName', 'QuotedLabelName').map((n) => unquote(source(n, text)))

function unquote(literal: string): string {
  if (!/^["'`]/.test(literal)) return literal
  const inner = literal.slice(1, -1)
  if (literal[0] === '`') return inner
  return inner.replace(/\\(u[\da-fA-F]{4}|.)/g, (_, code: string) => (code.length > 1 ? String.fromCharCode(parseInt(code.slice(1), 16)) : ({ n: '\n', r: '\r', t: '\t' }[code] ?? code)))
}

export function children(e: Expr): Expr[] {
  return e.kind === 'binary' ? [e.left, e.right] : e.kind === 'wrapper' ? [e.inner] : 'args' in e ? e.args : []
}

export const selectors = (e: Expr): Selector[] => (e.kind === 'selector' ? [e] : children(e).flatMap(selectors))

// constant computes an expression that consists of numbers alone.
export function constant(e: Expr): number | null {
  if (e.kind === 'number') return e.value
  if (e.kind === 'wrapper') {
    const value = constant(e.inner)
    return value !== null && e.by === 'minus' ? -value : value
  }
  if (e.kind !== 'binary') return null
  const right = constant(e.right)
  const left = right === null ? null : constant(e.left)
  if (left === null || right === null) return null
  return { '+': left + right, '-': left - right, '*': left * right, '/': left / right, '%': left % right, '^': left ** right }[e.op] ?? null
}
