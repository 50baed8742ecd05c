// An alerting rule as the fields of a form, and back. Whatever has no field stays as it was written.

import type { Labels } from '../shared/api'
import { asComparison, leadingPart } from '../promql/rewrite'
import { comparisons, constant, parse, source, type Binary, type Expr } from '../promql/syntax'
import { formatNumber, type Unit } from '../shared/format'
import { formatDuration, typedDuration } from '../shared/time'
import type { WrittenRule } from './ruler'
import { commaFault, inUnit, isUnknown, plainNumber, thresholdPromQL } from './units'

// An empty op leaves the expression as it is.
export interface Draft { expr: string; op: string; threshold: string; wait: string; name: string; severity: string; summary: string }

const leadingComparison = (e: Expr | null) => asComparison(leadingPart(e))

function comparisonWithNumber(expr: string): Binary | null {
  const found = leadingComparison(parse(expr))
  return found && Number.isFinite(constant(found.right)) ? found : null
}

export function draftOf(rule: WrittenRule): Draft {
  const compared = comparisonWithNumber(rule.expr)
  const needsThreshold = !rule.alert && !leadingComparison(parse(rule.expr))
  return {
    expr: rule.expr,
    op: compared?.op ?? (needsThreshold ? '>' : ''),
    threshold: compared ? source(compared.right, rule.expr) : '',
    wait: rule.for ?? '0s',
    name: rule.alert ?? '',
    severity: rule.labels?.severity ?? '',
    summary: rule.annotations?.summary ?? '',
  }
}

function withThreshold({ expr, op, threshold: typed }: Draft, unit: Unit): string {
  const threshold = thresholdPromQL(typed, unit)
  if (op === '' || threshold === null) return expr
  const compared = comparisonWithNumber(expr)
  if (compared) {
    const before = op === compared.op ? expr.slice(0, compared.right.from) : `${expr.slice(0, compared.left.to)} ${op} `
    return before + threshold + expr.slice(compared.right.to)
  }
  const tree = parse(expr)
  // The line break ends a comment.
  const measured = expr.includes('#') ? `${expr}\n` : expr
  const bindsLess = !tree || (tree.kind === 'binary' && ['and', 'or', 'unless', ...comparisons].includes(tree.op))
  return `${bindsLess ? `(${measured})` : measured} ${op} ${threshold}`
}

function withPair(pairs: Labels | undefined, name: string, value: string): Labels | undefined {
  if (value === (pairs?.[name] ?? '')) return pairs
  const next = { ...pairs, [name]: value }
  if (value === '') delete next[name]
  return Object.keys(next).length > 0 ? next : undefined
}

// writtenWait keeps a duration that Prometheus reads, and rewrites one such as 1h 30m. It returns null for any other text.
function writtenWait(typed: string): string | null {
  const text = typed.trim()
  if (/^(0|(\d+y)?(\d+w)?(\d+d)?(\d+h)?(\d+m)?(\d+s)?(\d+ms)?)$/.test(text)) return text || '0s'
  const ms = typedDuration(text)
  return ms === null ? null : formatDuration(ms)
}

export const ruleOf = (rule: WrittenRule, draft: Draft, unit: Unit = 'short'): WrittenRule => ({
  ...rule,
  alert: draft.name.trim(),
  expr: withThreshold(draft, unit),
  for: writtenWait(draft.wait) ?? draft.wait,
  labels: withPair(rule.labels, 'severity', draft.severity),
  annotations: withPair(rule.annotations, 'summary', draft.summary),
})

// obstacle says why a draft cannot be tried yet; it is empty if it can. It does not doubt the threshold that is saved.
export function obstacle({ expr, op, threshold, wait }: Draft, unit: Unit = 'short', saved = ''): string {
  if (expr.trim() === '') return 'Enter an expression.'
  if (op !== '' && thresholdPromQL(threshold, unit) === null) {
    if (commaFault(threshold)) return commaFault(threshold)
    if (isUnknown(unit) && threshold.trim()) return 'The unit of these values is unknown. Enter the threshold as a plain number, as the axis shows it.'
    return `Enter a threshold, such as ${inUnit[unit].example}.`
  }
  const bare = plainNumber(threshold) ?? 0
  if (op !== '' && unit === 'ratio' && Math.abs(bare) > 1 && threshold !== saved) {
    return `For a share, the threshold ${bare} means ${formatNumber(bare, unit)}. Write ${bare}%, or ${formatNumber(bare, unit)} if you mean that.`
  }
  if (writtenWait(wait) === null) return 'Enter a duration under For, such as 5m or 1h30m.'
  return ''
}
