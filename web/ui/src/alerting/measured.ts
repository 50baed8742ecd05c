// What the form asks about the values of a rule: their unit, some series, and the length of their history.

import { findUnits } from '../promql/analysis'
import { condition } from '../promql/rewrite'
import { parse, selectors, source } from '../promql/syntax'
import { queryRange, type Dialect } from '../shared/api'
import { series } from '../shared/data'
import type { Period } from './replay'

const examplesMax = 100
const hourSeconds = 3600
const steps = 300
const lookbackSeconds = 300

// describe leaves it to the graph to report a failed query.
export async function describe(measured: string, signal: AbortSignal, dialect: Dialect) {
  const now = Date.now()
  const asked = queryRange(measured, now - 24 * hourSeconds * 1000, now, hourSeconds, signal, examplesMax, dialect)
  const [units, examples] = await Promise.all([findUnits(measured), asked.then((reply) => series(reply.data), () => [])])
  signal.throwIfAborted()
  return { measured, unit: units.values, examples }
}

// Extent is in seconds. span reaches from the first sample to the last, and filled leaves the gaps out.
export interface Extent { span: number; filled: number }

// extentOfData says how much of a period has samples: of the metric that a threshold is about, or else of any in the rule.
export async function extentOfData(expr: string, { from, to }: Period, signal: AbortSignal, dialect: Dialect): Promise<Extent> {
  const { measured, threshold } = condition(expr)
  const tree = parse(measured)
  const inputs = (tree ? selectors(tree) : []).slice(0, threshold && !/\bor\b/i.test(measured) ? 1 : undefined)
  const step = Math.ceil((to - from) / 1000 / steps)
  const query = inputs.map((s) => `count(last_over_time(${source(s, measured)}[${Math.max(step, lookbackSeconds)}s]))`).join(' or ')
  const { data } = await queryRange(query || `count(${measured}\n)`, to - (steps - 1) * step * 1000, to, step, signal, 1, query ? 'promql' : dialect)
  const points = series(data)[0]?.values ?? []
  // A step is too coarse for the first minutes of a series.
  const begin = points.length > 0 ? (points[0][0] - step) * 1000 : from
  if (step > 1 && to - begin < (to - from) / 10) return extentOfData(expr, { from: begin, to }, signal, dialect)
  return { span: points.length > 0 ? Math.round(points.at(-1)![0] - points[0][0]) + step : 0, filled: points.length * step }
}
