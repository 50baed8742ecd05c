// Whether the series of an expression may be added up. The sum of three quantiles or ratios is three times too large.

import { choosers, comparisons, constant, parse, type Binary, type Expr } from './syntax'

// The name of a metric or of a recording rule tells of a share, a level or a point in time.
const noAmount = /(^|[_:.])(ratio|percent|percentage|share|utili[sz]ation|fraction|quantile|p\d+|avg|mean|min|max|celsius|volts|hertz|timestamp|created|seconds$|milliseconds$)([_:.\d]|$)/

const counting = ['count_over_time', 'changes', 'resets', 'present_over_time']
const ofCounters = ['rate', 'irate', 'increase']
const linear = /^(i?delta|deriv|predict_linear|(sum|avg|first|last)_over_time|histogram_(count|sum)|label_.*|sort.*|info)$/

export function addsUp(text: string): boolean {
  const tree = parse(text)
  return !!tree && isAmount(tree)
}

function isAmount(e: Expr): boolean {
  switch (e.kind) {
    case 'selector':
      return !noAmount.test(e.metric) && !e.matchers.some((m) => m.label === 'quantile')
    case 'wrapper':
      return isAmount(e.inner)
    case 'call':
      return counting.includes(e.name) || ofCounters.includes(e.name) || (linear.test(e.name) && isAmount(e.args[0]))
    case 'aggregation':
      return e.name === 'count' || ((e.name === 'sum' || choosers.includes(e.name)) && isAmount(e.args.at(-1)!))
    case 'binary':
      return isBinaryAmount(e)
    default:
      return false
  }
}

function isBinaryAmount({ op, left, right, bool }: Binary): boolean {
  if (comparisons.includes(op)) return bool || isAmount(constant(left) === null ? left : right)
  const isFactor = (e: Expr) => constant(e) !== null || (e.kind === 'selector' && /_(info|labels)$/.test(e.metric))
  switch (op) {
    case 'and': case 'unless':
      return isAmount(left)
    case '+': case '-': case 'or':
      return isAmount(left) && isAmount(right)
    case '*':
      return (isAmount(left) && isFactor(right)) || (isFactor(left) && isAmount(right))
    case '/':
      return isAmount(left) && constant(right) !== null
    default:
      return false
  }
}
