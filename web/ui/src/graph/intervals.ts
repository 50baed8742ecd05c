// Gives $__interval and $__rate_interval their values. Grafana is told the scrape interval. Here it is
// measured for each panel, since jobs differ in it and pushed samples have no configuration.

import { ApiError, post, type QueryData } from '../shared/api'
import { series } from '../shared/data'
import { midnightMs, type Range } from './answers'
import { split, union } from './union'

export const scrapeSecondsMin = 15 // Grafana's default
const scrapeSecondsUnknown = 60 // Prometheus's default
const selectorsMax = 40 // of one request
const timeoutMs = 10_000

const braces = /\{(?:"(?:\\.|[^"\\])*"|[^"{}])*\}/.source
// No metric is named in a comment, a string, a window, a list of labels, or by the name of a function.
const skipped = [
  /#.*|"(?:\\.|[^"\\])*"|'[^']*'|`[^`]*`|\[[^\]]*\]/,
  /\b(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/,
  /\b\w+(?=\s*\(|\s+(?:by|without)\b)/,
].map((part) => part.source).join('|')
const selector = new RegExp(`${skipped}|${braces}|(?<![\\w:$.])([a-z_:][\\w:]*)\\s*(?:${braces})?`, 'gi')
const keyword = /^(and|or|unless|bool|offset|atan2|group_left|group_right|inf|nan|anchored|smoothed)$/i

// selectorsOf finds those with a name. It saves a dashboard the PromQL parser.
export const selectorsOf = (expr: string) => [...expr.matchAll(selector)].filter(([, name]) => name && !keyword.test(name)).map(([text]) => text.trim())

// spacing is the distance of samples in the slowest series. Unlike a count, it is right for a series that has just begun.
const spacing = (s: string) =>
  `max(min_over_time((timestamp(${s}) - timestamp(${s} offset ${scrapeSecondsMin}s) > 0)[10m:${scrapeSecondsMin}s]))`

interface Batch { at: number; selectors: string[]; seconds: Promise<number[]> }
let waiting: Batch | undefined

// measure waits a moment for the selectors of other panels.
async function measure(selectors: string[], at: number): Promise<number[]> {
  await new Promise((done) => setTimeout(done, 10))
  if (waiting?.selectors === selectors) waiting = undefined
  return askSpacings(selectors, at)
}

async function askSpacings(selectors: string[], at: number): Promise<number[]> {
  const asked = { query: union(selectors.map(spacing)), time: at / 1000, dialect: 'promql' }
  try {
    const reply = await post<QueryData>('query', asked, AbortSignal.timeout(timeoutMs))
    return split(reply.data, selectors.length).map((data) => Math.round(Number(series(data)[0]?.value?.[1])))
  } catch (error) {
    if (!(error instanceof ApiError) || error.kind !== 'bad_data') throw error
  }
  // One invalid selector must not spoil the others. The query of its own panel tells the error.
  if (selectors.length === 1) return [NaN]
  const halves = [selectors.slice(0, selectors.length / 2), selectors.slice(selectors.length / 2)]
  return (await Promise.all(halves.map((half) => askSpacings(half, at)))).flat()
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

// scrapeSeconds measures the slowest series of some expressions. It fails if the server does.
export async function scrapeSeconds(exprs: string[], at: number): Promise<number> {
  const selectors = [...new Set(exprs.flatMap(selectorsOf))].slice(0, selectorsMax)
  const found = (await Promise.all(selectors.map((text) => spacingOf(text, at)))).filter(Boolean)
  return found.length > 0 ? Math.max(scrapeSecondsMin, ...found) : scrapeSecondsUnknown
}

const needsTwoSamples = (expr: string) => /\b(i?rate|increase|i?delta|deriv)\s*\(/.test(expr) && /\[\W{1,4}__interval\b/.test(expr)

// Pace has seconds. As in Grafana, a minimum step also counts as the scrape interval, and a minimum interval does not.
export interface Pace { scrape: number; minStep?: number; minInterval?: number; factor?: number; utc: boolean; reduce?: string }

const calendarSecondsMin = 3600

// intervalsFor makes the interval also the step, so that the increases of all points add up.
export function intervalsFor(exprs: string[], range: Range, { scrape, minStep = 0, minInterval = 0, factor = 1, utc, reduce }: Pace) {
  const least = minStep || minInterval || scrape
  const interval = Math.ceil(Math.max(range.step, least, exprs.some(needsTwoSamples) ? 2 * scrape : 0))
  const step = interval * factor
  const slowest = Math.max(scrape, minStep)
  // Steps count from midnight in the page's time zone. A last value is that of the range's end, unless its author asked for whole hours or days.
  const fresh = reduce === 'last' && least < calendarSecondsMin
  const origin = fresh ? range.to : midnightMs(range.to, utc)
  const align = (ms: number) => origin + Math.floor((ms - origin) / 1000 / step) * step * 1000
  return {
    range: { from: align(range.from), to: align(range.to), step },
    clock: { step, interval: step, rateInterval: Math.max(interval + slowest, 4 * slowest) },
  }
}
