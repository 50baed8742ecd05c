// What the pages learn from the syntax of an expression. This module brings the PromQL
// parser with it, so pages import it on demand.

import { get, type Metadata } from '../api'
import type { Units } from '../format'
import { parse } from './syntax'
import { deriveUnits, families } from './units'

export { condition, filterBy, splitBy, splitting } from './rewrite'

const familiesMax = 32 // of one expression; further ones go by their names
const cachedMax = 1000
const cacheMs = 60e3
const timeoutMs = 5000

const cache = new Map<string, { asked: number; metadata: Promise<Metadata[] | undefined> }>()

function describe(metric: string): Promise<Metadata[] | undefined> {
  const cached = cache.get(metric)
  if (cached && Date.now() - cached.asked < cacheMs) return cached.metadata
  if (cache.size >= cachedMax) cache.clear()
  const metadata = get<Record<string, Metadata[]>>('metadata', { metric }, AbortSignal.timeout(timeoutMs)).then(({ data }) => Object.values(data)[0], () => undefined)
  cache.set(metric, { asked: Date.now(), metadata })
  return metadata
}

// findUnits asks the server for the metadata of an expression's metrics.
export async function findUnits(expr: string): Promise<Units> {
  const tree = parse(expr)
  const names = tree ? families(tree).slice(0, familiesMax) : []
  const found = await Promise.all(names.map(describe))
  return deriveUnits(tree, (name) => found[names.indexOf(name)])
}
