// From answers to what a chart draws.

import type { HistogramPoint, Labels, NativeHistogram, Point, QueryData, Series } from './api'
import { seriesName } from './format'

// Line is a series on the grid of a chart: null where it has no point. Its brief name has
// only what tells it from the others.
export interface Line { name: string; brief: string; own: [label: string, value: string][]; values: (number | null)[]; summary: Summary }

export type Summary = Record<'last' | 'min' | 'mean' | 'max', number | null>

// summarize leaves gaps out.
export function summarize(values: (number | null)[]): Summary {
  let [last, min, max, sum, n] = [0, Infinity, -Infinity, 0, 0]
  for (const v of values) {
    if (v === null) continue
    last = v
    min = Math.min(min, v)
    max = Math.max(max, v)
    sum += v
    n++
  }
  return n === 0 ? { last: null, min: null, mean: null, max: null } : { last, min, mean: sum / n, max }
}

export const series = (data: QueryData): Series[] => (data.resultType === 'matrix' || data.resultType === 'vector' ? (data.result as Series[]) : [])

// samples returns the floats and histograms of a series in the order of time.
export function samples(s: Series): (Point | HistogramPoint)[] {
  const single = s.value ?? s.histogram
  return single ? [single] : [...(s.values ?? []), ...(s.histograms ?? [])].sort((a, b) => a[0] - b[0])
}

export const parseValue = (text: string): number => (text === '+Inf' ? Infinity : text === '-Inf' ? -Infinity : Number(text))

// grid returns the times of a range query, in seconds.
export function grid(startMs: number, endMs: number, step: number): number[] {
  const times: number[] = []
  for (let t = startMs; t <= endMs + 0.5; t += step * 1000) times.push(t / 1000)
  return times
}

const index = (t: number, times: number[], step: number) => Math.round((t - times[0]) / step)

// lines places series on the grid. Without labels they are named by what was asked. Brief
// names tell a series from its peers.
export function lines(result: Series[], times: number[], step: number, expr = '', peers = result.map((s) => s.metric)): Line[] {
  const differing = peers.length > 1 ? telling(peers) : []
  return result.map((s) => {
    const values: (number | null)[] = new Array(times.length).fill(null)
    for (const [t, text] of s.values ?? []) values[index(t, times, step)] = finite(parseValue(text))
    for (const [t, h] of s.histograms ?? []) values[index(t, times, step)] = finite(parseValue(h.count))
    const name = seriesName(s.metric)
    const full = name === '{}' && expr !== '' ? expr : name
    const own = differing.filter((k) => k in s.metric).map((k): [string, string] => [k, s.metric[k]])
    const brief = own.length === 0 ? full : seriesName(Object.fromEntries(own)).replace(/^\{(.+)\}$/, '$1')
    return { name: full, brief, own, values, summary: summarize(values) }
  })
}

const longMax = 40

// telling are the names of labels that are not the same in all series, those with long
// values last: a container's path says less than its pod, and hides what comes after it.
export function telling(all: Labels[]): string[] {
  const same = shared(all)
  const longest = new Map<string, number>()
  for (const labels of all) for (const [k, v] of Object.entries(labels)) if (!(k in same)) longest.set(k, Math.max(longest.get(k) ?? 0, v.length))
  const place = (k: string) => (k === '__name__' ? 0 : longest.get(k)! <= longMax ? 1 : 2)
  return [...longest.keys()].sort((a, b) => place(a) - place(b) || a.localeCompare(b))
}

// shared are the labels that several series have in common; nothing of a single one.
export function shared(all: Labels[]): Labels {
  if (all.length < 2) return {}
  return Object.fromEntries(Object.entries(all[0]).filter(([k, v]) => all.every((other) => other[k] === v)))
}

const finite = (v: number) => (Number.isFinite(v) ? v : null)

// lonePoints lists the places of the points that no line would show: each run between gaps that has at most so many points.
export function lonePoints(values: ArrayLike<number | null | undefined>, runMax = 1): number[] {
  const places: number[] = []
  let run = 0
  for (let i = 0; i <= values.length; i++) {
    if (values[i] !== null && values[i] !== undefined) {
      run++
      continue
    }
    if (run <= runMax) for (let k = i - run; k < i; k++) places.push(k)
    run = 0
  }
  return places
}

// stack adds each line to the sum of those before it.
export function stack<T extends Line>(drawn: T[]): T[] {
  const sums: number[] = []
  return drawn.map((line) => ({
    ...line,
    values: line.values.map((v, i) => {
      if (v !== null) sums[i] = (sums[i] ?? 0) + v
      return sums[i] ?? null
    }),
  }))
}

// Heatmap counts, per step, how much fell between neighbouring bounds. The colours end
// at top.
export interface Heatmap { bounds: number[]; counts: Float64Array[]; top: number }

// classicHeatmap reads series with a label le: cumulative counts by upper bound.
// Series of the same bound are added.
export function classicHeatmap(result: Series[], times: number[], step: number): Heatmap | null {
  const byBound = new Map<number, Float64Array>()
  for (const s of result) {
    if (s.metric.le === undefined) return null
    const bound = parseValue(s.metric.le)
    let row = byBound.get(bound)
    if (!row) byBound.set(bound, (row = new Float64Array(times.length)))
    for (const [t, text] of s.values ?? []) row[index(t, times, step)] += finite(parseValue(text)) ?? 0
  }
  const uppers = [...byBound.keys()].sort((a, b) => a - b)
  if (uppers.length < 2) return null
  const counts = uppers.map((upper, i) => {
    const row = byBound.get(upper)!
    const below = i > 0 ? byBound.get(uppers[i - 1])! : null
    return row.map((v, j) => Math.max(0, v - (below?.[j] ?? 0)))
  })
  const first = uppers[0] > 0 ? 0 : uppers[0] - (uppers[1] - uppers[0])
  return withTop([first, ...uppers], counts)
}

// nativeHeatmap reads native histograms, whose buckets may differ by step. Each
// is spread over the union of all bounds.
export function nativeHeatmap(result: Series[], times: number[], step: number): Heatmap | null {
  const all: [number, NativeHistogram][] = result.flatMap((s) => s.histograms ?? [])
  const bounds = [...new Set(all.flatMap(([, h]) => (h.buckets ?? []).flatMap((b) => [parseValue(b[1]), parseValue(b[2])])))].sort((a, b) => a - b)
  if (bounds.length < 2) return null
  const place = new Map(bounds.map((b, i) => [b, i]))
  const counts = bounds.slice(1).map(() => new Float64Array(times.length))
  for (const [t, h] of all) {
    for (const [, lower, upper, n] of h.buckets ?? []) {
      const from = place.get(parseValue(lower))!
      const to = place.get(parseValue(upper))!
      const share = parseValue(n) / Math.max(1, to - from)
      for (let i = from; i < to; i++) counts[i][index(t, times, step)] += share
    }
  }
  return withTop(bounds, counts)
}

// withTop leaves out the highest hundredth of the cells, which would pale all others.
function withTop(bounds: number[], counts: Float64Array[]): Heatmap {
  const cells = Float64Array.from(counts.flatMap((row) => [...row.filter((n) => n > 0)])).sort()
  return { bounds, counts, top: cells[Math.floor(cells.length * 0.99)] ?? 0 }
}

export function heatmap(result: Series[], times: number[], step: number): Heatmap | null {
  return result.some((s) => s.histograms) ? nativeHeatmap(result, times, step) : classicHeatmap(result, times, step)
}

// hasWords reports whether a text contains all words of a search, in any case.
export function hasWords(text: string, search: string): boolean {
  const lower = text.toLowerCase()
  return search.toLowerCase().split(/\s+/).every((word) => lower.includes(word))
}

// matches scores how well a name fits what was typed: letters in order, better
// when they are together and at the start of words; null when they are not there.
export function matches(name: string, typed: string): number | null {
  const text = name.toLowerCase()
  const at = text.indexOf(typed.toLowerCase())
  if (at >= 0) return 1000 - at - text.length / 100 + (at === 0 || /[_:. ]/.test(text[at - 1]) ? 100 : 0)
  let score = 0
  let from = 0
  for (const letter of typed.toLowerCase()) {
    if (letter === ' ') continue
    const i = text.indexOf(letter, from)
    if (i < 0) return null
    score += i === from ? 5 : i === 0 || /[_:. ]/.test(text[i - 1]) ? 4 : 1
    from = i + 1
  }
  return score - text.length / 100
}
