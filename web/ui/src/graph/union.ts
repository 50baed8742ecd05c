// Asks several expressions in one request. A label of their series tells them apart.

import { ApiError, type QueryData } from '../shared/api'
import { series } from '../shared/data'
import { ask, askEach, gapSentences, type Answer, type Failure, type Question } from './answers'

const place = 'varve_expression'

// The line break ends a comment.
export const union = (exprs: string[]) => exprs.map((expr, i) => `label_replace(${expr}\n, "${place}", "${i}", "", "")`).join(' or ')

export function split(data: QueryData, count: number): QueryData[] {
  return Array.from({ length: count }, (_, i) => ({
    ...data,
    result: series(data).flatMap(({ metric: { [place]: own, ...metric }, ...points }) => (own === String(i) ? [{ ...points, metric }] : [])),
  }))
}

// A union takes no scalar, and need not keep an order.
const fits = (q: Question) => q.hasUnit && !q.earlier && /^(?!scalar|sort)[^{]*\{/.test(q.expr)
const sameTimes = (a: Question, b: Question) => a.reduce === b.reduce && JSON.stringify(a.range) === JSON.stringify(b.range)

// askTogether asks the questions of one panel. If their union is refused or warned of, it asks
// each alone, so that limits and messages are those of the expressions as they were written.
export async function askTogether(questions: Question[], signal: AbortSignal): Promise<(Answer | Failure)[]> {
  if (questions.length < 2 || !questions.every((q) => fits(q) && sameTimes(q, questions[0]))) return askEach(questions, signal)
  try {
    const whole = await ask({ ...questions[0], expr: union(questions.map((q) => q.expr)) }, signal)
    const onlyGaps = whole.warnings.length === gapSentences(whole.warnings).length
    if (onlyGaps) return split(whole.data, questions.length).map((data, i) => ({ ...whole, ...questions[i], data }))
  } catch (error) {
    const refused = error instanceof ApiError && error.status < 500
    if (!refused) return questions.map((q) => ({ ...q, error: error as Error }))
  }
  return askEach(questions, signal)
}
