// The SVG paths of small graphs.

import { lonePoints } from '../../shared/data'

// path draws values into a box of 100 by 100. A missing value breaks the line, and a lone one is a dot.
export function path(values: (number | null)[], low: number, high: number): string {
  return values.map((v, i) => {
    if (v === null) return ''
    const point = `${(100 * i / (values.length - 1)).toFixed(1)} ${(high > low ? 100 * (high - v) / (high - low) : 50).toFixed(1)}`
    return i > 0 && values[i - 1] !== null ? `L${point}` : `M${point}h0.1`
  }).join('')
}

// dots draws the lone values, and those at further places. Its path needs a thicker stroke than the line's.
export function dots(values: (number | null)[], low: number, high: number, ...further: number[]): string {
  return [...lonePoints(values), ...further].map((place) => path(values.map((v, i) => (i === place ? v : null)), low, high)).join('')
}

// area closes each unbroken part of a line along the bottom of the box.
export const area = (values: (number | null)[], low: number, high: number) => path(values, low, high).replace(/M(\S+)[^M]*/g, '$&V100H$1Z')
