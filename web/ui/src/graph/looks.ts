// What the author of a graph chose for its lines and its axis.

import type { Level, Look } from '../shared/view'
import type { GraphLine } from './answers'
import { apartFromChosen } from './colours'

// matchesGlob knows * and ?. It returns only to the latest star, so no pattern takes exponential time.
export function matchesGlob(glob: string, name: string): boolean {
  const pattern = [...glob]
  const text = [...name]
  let p = 0
  let t = 0
  let star: { p: number; t: number } | undefined
  while (t < text.length) {
    if (pattern[p] === '*') {
      p++
      star = { p, t }
    } else if (pattern[p] === '?' || pattern[p] === text[t]) {
      p++
      t++
    } else if (star) {
      star.t++
      p = star.p
      t = star.t
    } else {
      return false
    }
  }
  return pattern.slice(p).every((c) => c === '*')
}

// styledLines applies the style of each line's expression, and then the rules for its name in their order.
export function styledLines(lines: GraphLine[], { styles, series = [] }: Look = {}): GraphLine[] {
  const styled = lines.flatMap((line) => {
    const style = styles?.[line.index] ?? {}
    const rules = series.filter((rule) => rule.names.some((glob) => matchesGlob(glob, line.brief)))
    if (rules.some((rule) => rule.hidden)) return []
    const all = [style, ...rules]
    return { ...line, decimals: style.decimals, colour: all.findLast((s) => s.colour)?.colour, mirror: all.some((s) => s.mirror) }
  })
  return apartFromChosen(styled)
}

// ThresholdLine lies on the axis of its unit.
export interface ThresholdLine { value: number; level: Level; unit: string }

// thresholdLines lists the thresholds of the expressions that have lines. A threshold has the worse of the levels on its two sides.
export function thresholdLines(lines: GraphLine[], { styles = [] }: Look = {}): ThresholdLine[] {
  return styles.flatMap(({ steps = [], above, below }, index) => {
    const line = lines.find((l) => l.index === index)
    const ofSteps = steps.map(({ from, level }, i) => ({ value: from, level: [level, steps[i - 1]?.level].includes('bad') ? 'bad' : 'warning' } as const))
    const all = [...ofSteps, { value: above, level: 'bad' }, { value: below, level: 'bad' }] as const
    return all.flatMap(({ value, level }) => (line && value !== undefined ? { value: line.mirror ? -value : value, level, unit: line.unit } : []))
  })
}

export const mirrored = (line: GraphLine): GraphLine => (line.mirror ? { ...line, values: line.values.map((v) => v && -v) } : line)

// axisEnds lays the limits of an axis over the ends that its values ask for.
export function axisEnds([low, high]: [number, number], look: Look): [number, number] {
  const min = look.min ?? Math.min(low, look.soft_min ?? low)
  const max = look.max ?? Math.max(high, look.soft_max ?? high)
  // With all values beyond its one limit, the axis would be upside down.
  return min < max ? [min, max] : [low, high]
}

// enclosing replaces the ends of an axis if they miss its values. uPlot takes 0.9999998 for 1 with a rounding error,
// so an availability or a hit ratio may get an axis from 1 to 1.
export function enclosing([low, high]: [number, number], least: number, most: number): [number, number] {
  const room = 0.08 * (most - least)
  return low <= least && high >= most ? [low, high] : [least - room, most + room]
}

// axisMarks lists the multiples of a step. uPlot's own list has the same fault, and may then never end.
export function axisMarks(low: number, high: number, step: number): number[] {
  const slack = 1e-6 // 0.7 / 0.1 is just below 7.
  const first = Math.ceil(low / step - slack)
  const last = Math.floor(high / step + slack)
  return Array.from({ length: last - first + 1 }, (_, i) => (first + i) * step)
}
