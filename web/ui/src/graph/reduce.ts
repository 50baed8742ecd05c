// The ways to make one number of the points of a range.

const sum = (points: number[]) => points.reduce((a, b) => a + b, 0)
const rise = (before: number, after: number) => (after < before ? after : after - before)

export const reducers = new Map<string, { word: string; of(points: number[]): number }>(Object.entries({
  mean: { word: 'mean', of: (p: number[]) => sum(p) / p.length },
  sum: { word: 'sum', of: sum },
  min: { word: 'minimum', of: (p: number[]) => Math.min(...p) },
  max: { word: 'maximum', of: (p: number[]) => Math.max(...p) },
  first: { word: 'first', of: (p: number[]) => p[0] },
  last: { word: 'last', of: (p: number[]) => p.at(-1)! },
  range: { word: 'max − min', of: (p: number[]) => Math.max(...p) - Math.min(...p) },
  diff: { word: 'last − first', of: (p: number[]) => p.at(-1)! - p[0] },
  delta: { word: 'increase', of: (p: number[]) => sum(p.slice(1).map((after, i) => rise(p[i], after))) },
  count: { word: 'count', of: (p: number[]) => p.length },
}))

// reduce leaves out NaN, except from a count, as Grafana does. An unknown way gives no number rather than another one.
export function reduce(way: string, points: number[]): number {
  const numbers = way === 'count' ? points : points.filter((v) => !Number.isNaN(v))
  return numbers.length > 0 ? (reducers.get(way)?.of(numbers) ?? NaN) : NaN
}
