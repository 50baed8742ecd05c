// Gives $__interval and $__rate_interval their values. Grafana is told the scrape interval. Here it is
// measured for each panel, since jobs differ in it and pushed samples have no configuration.

import { post, type QueryData } from '../shared/api'
import { series } from '../shared/data'
import type { Range } from './answers'
import { split, union } from './union'

const scrapeSecondsMin = 15 // Grafana's default
const scrapeSecondsUnknown = 60 // Prometheus's default
const selectorsMax = 40 // of one request
const timeoutMs = 10_000

// The first three alternatives skip comments and strings.
const selector = /#.*|"(?:\\.|[^"\\])*"|'[^']*'|(?<![\w:$])([a-zA-Z_:][\w:]*)\s*(?:(\{(?:"(?:\\.|[^"\\])*"|[^"{}])*\})|(?=\[))/g

// selectorsOf finds those with a name, and with matchers or a window. It saves a dashboard the PromQL parser.
export const selectorsOf = (expr: string) =>
  [...expr.matchAll(selector)].filter(([, name]) => name && !/^(and|or|unless|bool)$/.test(name)).map(([text]) => text.trim())

// spacing is the distance of samples in the slowest series. Unlike a count, it is right for a series that has just begun.
const spacing = (s: string) =>
  `max(min_over_time((timestamp(${s}) - timestamp(${s} offset ${scrapeSecondsMin}s) > 0)[10m:${scrapeSecondsMin}s]))`

interface Batch { at: number; selectors: string[]; seconds: Promise<number[]> }
let waiting: Batch | undefined

// measure waits a moment for the selectors of other panels. After a failure, the panel's own query tells the error.
async function measure(selectors: string[], at: number): Promise<number[]> {
  await new Promise((done) => setTimeout(done, 10))
  if (waiting?.selectors === selectors) waiting = undefined
  const asked = { query: union(selectors.map(spacing)), time: at / 1000, dialect: 'promql' }
  const reply = await post<QueryData>('query', asked, AbortSignal.timeout(timeoutMs)).catch(() => undefined)
  return reply ? split(reply.data, selectors.length).map((data) => Math.round(Number(series(data)[0]?.value?.[1]))) : []
}

async function spacingOf(text: string, at: number): Promise<number> {
  if (waiting?.at !== at || waiting.selectors.length >= selectorsMax) {
    const selectors: string[] = []
    waiting = { at, selectors, seconds: measure(selectors, at) }
  }
  const { selectors, seconds } = waiting
  if (!selectors.includes(text)) selectors.push(text)
  return (await seconds)[selectors.indexOf(text)]
}

// scrapeSeconds measures the slowest series of some expressions.
export async function scrapeSeconds(exprs: string[], at: number): Promise<number> {
  const selectors = [...new Set(exprs.flatMap(selectorsOf))].slice(0, selectorsMax)
  const found = (await Promise.all(selectors.map((text) => spacingOf(text, at)))).filter(Boolean)
  return found.length > 0 ? Math.max(scrapeSecondsMin, ...found) : scrapeSecondsUnknown
}

const needsTwoSamples = (expr: string) => /\b(i?rate|increase|i?delta|deriv)\s*\(/.test(expr) && /\[\W{1,4}__interval\b/.test(expr)

// intervalsFor takes seconds. The interval is also the step, so that the increases of all points add up.
export function intervalsFor(exprs: string[], range: Range, scrape: number, minStep = 0) {
  const step = Math.ceil(Math.max(range.step, minStep || scrape, exprs.some(needsTwoSamples) ? 2 * scrape : 0))
  const slowest = Math.max(scrape, minStep)
  const align = (ms: number) => Math.floor(ms / 1000 / step) * step * 1000
  return {
    range: { from: align(range.from), to: align(range.to), step },
    clock: { step, interval: step, rateInterval: Math.max(step + slowest, 4 * slowest) },
  }
}
