// What the pages learn from the syntax of an expression. This module brings the PromQL
// parser with it, so pages import it on demand.

import { isRestricted } from '../shared/access'
import type { RuleList } from '../shared/rules'
import { get, type Metadata } from '../shared/api'
import type { Units } from '../shared/format'
import { expand, type Recording } from './recorded'
import { parse, selectors } from './syntax'
import { deriveUnits, families } from './units'

export { expand }
export { alertQuery, condition, filterBy, splitBy, splitting } from './rewrite'
export { addsUp } from './sums'

const familiesMax = 32 // of one expression; further ones go by their names
const cachedMax = 1000
const cacheMs = 60e3
const timeoutMs = 5000

// cached remembers the answers of the server for a while. A failure counts as no answer.
function cached<T>(ask: (key: string, signal: AbortSignal) => Promise<T>): (key: string) => Promise<T | undefined> {
  const cache = new Map<string, { asked: number; answer: Promise<T | undefined> }>()
  return (key) => {
    const known = cache.get(key)
    if (known && Date.now() - known.asked < cacheMs) return known.answer
    if (cache.size >= cachedMax) cache.clear()
    const answer = ask(key, AbortSignal.timeout(timeoutMs)).catch(() => undefined)
    cache.set(key, { asked: Date.now(), answer })
    return answer
  }
}

const describe = cached(async (metric, signal) => Object.values((await get<Record<string, Metadata[]>>('metadata', { metric }, signal)).data)[0])

const rulesOf = cached(async (names, signal): Promise<Recording[]> => {
  if (await isRestricted()) return []
  const { data } = await get<RuleList>('rules', { type: 'record', 'rule_name[]': JSON.parse(names) }, signal)
  return data.groups.flatMap((g) => g.rules.map((rule) => ({ ...rule, interval: g.interval })))
})

// findRecordings returns the rules that record the metrics of an expression.
export async function findRecordings(expr: string): Promise<Recording[]> {
  const tree = parse(expr)
  const names = [...new Set(tree ? selectors(tree).map((s) => s.metric) : [])].filter(Boolean).slice(0, familiesMax)
  return (names.length > 0 && (await rulesOf(JSON.stringify(names)))) || []
}

// findUnits asks the server for the metadata of an expression's metrics. Where a recorded name
// such as job:latency:p99 tells no unit, its rule does, through so many levels of rules.
export async function findUnits(expr: string, levels = 3): Promise<Units> {
  const tree = parse(expr)
  const names = tree ? families(tree).slice(0, familiesMax) : []
  const found = await Promise.all(names.map(describe))
  const units = deriveUnits(tree, (name) => found[names.indexOf(name)])
  if (units.values !== 'short' || levels === 0 || !names.some((name) => name.includes(':'))) return units
  const rules = await findRecordings(expr)
  const expanded = [...new Set(rules.map((r) => r.name))].reduce((text, name) => {
    const result = expand(text, name, rules)
    return 'expr' in result ? result.expr : text
  }, expr)
  return expanded === expr ? units : findUnits(expanded, levels - 1)
}
