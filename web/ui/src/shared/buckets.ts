// Sorts the _bucket series of classic histograms for tables and lists of values (graph/figures.tsx). Sorted as text, le="10" would
// come before le="2", and le="+Inf" would come first.

import type { Labels } from './api'
import { parseValue } from './data'

// inBucketOrder sorts the buckets of each histogram by le as a number. Series that differ only in le form one histogram, and the
// histograms keep their order. If any series lacks a numeric le, the list is returned unchanged.
export function inBucketOrder<T extends { labels: Labels }>(all: T[]): T[] {
  const bound = (item: T) => parseValue(item.labels.le ?? 'NaN')
  if (all.some((item) => Number.isNaN(bound(item)))) return all
  const histograms = new Map<string, T[]>()
  for (const item of all) {
    const key = JSON.stringify({ ...item.labels, le: undefined })
    if (!histograms.has(key)) histograms.set(key, [])
    histograms.get(key)!.push(item)
  }
  return [...histograms.values()].flatMap((buckets) => buckets.sort((a, b) => bound(a) - bound(b)))
}
