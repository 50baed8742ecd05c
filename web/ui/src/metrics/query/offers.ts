// Loads the values that the menus of variables offer.

import { ApiError, post, queryInstant, type Point, type Reply, type Series } from '../../shared/api'
import { series } from '../../shared/data'
import { counted } from '../../shared/format'
import type { Variable } from '../../shared/view'
import { amongOffered, boundValues, fill, fillText, isAll, needs, repeatedOver, textsKey, usable, type Bindings, type Clock } from '../../graph/variables'
import type { Offer } from './regex'

const valuesMax = 10_000 // of one menu
const regexSecondsMax = 3

// resultLine writes a series as the regex of a Grafana variable expects it.
function resultLine({ metric: { __name__: name = '', ...labels }, value: [time, value] = [0, ''] }: Series): string {
  return `${name}{${Object.entries(labels).map(([label, text]) => `${label}="${text}"`).join(', ')}} ${value} ${time * 1000}`
}

async function candidates(v: Variable, match: string, { from, to }: Clock, signal: AbortSignal): Promise<Reply<string[]>> {
  if (v.kind === 'list' || v.kind === 'text') return { data: v.options ?? [] }
  if (v.kind !== 'query') {
    return post<string[]>(`label/${encodeURIComponent(v.label)}/values`, { 'match[]': match, start: from / 1000, end: to / 1000, limit: valuesMax }, signal)
  }
  const { data, warnings } = await queryInstant(match, to, signal, valuesMax)
  if (data.resultType === 'scalar') return { data: [(data.result as Point)[1]] }
  return { data: v.label ? series(data).flatMap((s) => s.metric[v.label] ?? []).sort() : series(data).map(resultLine), warnings }
}

// extractApart runs a dashboard's regex in a worker, since nothing else can stop one that backtracks without end.
function extractApart(regex: string, values: string[], signal: AbortSignal): Promise<Offer[]> {
  signal.throwIfAborted()
  const worker = new Worker(new URL('./regex.ts', import.meta.url), { type: 'module' })
  return new Promise<Offer[]>((resolve, reject) => {
    const refuse = (why: string) => reject(new ApiError(`its regex ${why}`, 'bad_data', 400))
    signal.addEventListener('abort', () => reject(signal.reason))
    worker.onerror = () => reject(new Error('the code for its regex did not load'))
    worker.onmessage = ({ data }: MessageEvent<'started' | 'invalid' | Offer[]>) => {
      if (data === 'started') setTimeout(() => refuse(`took longer than ${regexSecondsMax} seconds`), regexSecondsMax * 1000)
      else if (data === 'invalid') refuse('is invalid')
      else resolve(data)
    }
    worker.postMessage([regex, values])
  }).finally(() => worker.terminate())
}

const inRegex = (v: Variable, values: string[]) => (isAll(v, values) && v.all) || `(?:${values.map((value) => value.replace(/\W/g, '\\$&')).join('|')})`

// loadMenus lets a menu wait only for the earlier ones that it names, so no circle can form.
export async function loadMenus(all: Variable[], clock: Clock, signal: AbortSignal) {
  const offered: Bindings = new Map()
  const bindings: Bindings = new Map(usable(all).map((v) => [v.name, []]))
  const warnings: string[] = []
  const offer = async (v: Variable): Promise<Offer[]> => {
    const over = repeatedOver(v, all)
    if (over) return (bindings.get(over.name) ?? []).map((value, i) => ({ value, text: bindings.get(textsKey(over.name))?.[i] }))
    const reply = await candidates(v, fill(v.match ?? '', bindings, clock, all).expr, clock, signal)
    warnings.push(...(reply.warnings ?? []).map((text) => `The menu ${v.name} has ${counted(reply.data.length, 'value')}: ${text}`))
    if (!v.regex || reply.data.length === 0) return reply.data.map((value) => ({ value }))
    return extractApart(fillText(v.regex, bindings, all, inRegex), reply.data, signal)
  }
  const loading = new Map<string, Promise<void>>()
  const load = async (v: Variable) => {
    const over = repeatedOver(v, all)
    await Promise.all((over ? [over.name] : needs(v)).map((name) => loading.get(name)))
    const offers = await offer(v).catch((error: Error) => {
      // As in Grafana, a mistake in one menu leaves the rest of the dashboard working.
      if (v.kind && error instanceof ApiError && error.kind === 'bad_data') {
        warnings.push(`The menu ${v.name} has no values: ${error.message}`)
        return []
      }
      if (!signal.aborted) error.message = `the menu ${v.name}: ${error.message}`
      throw error
    })
    const menu = [...new Set((v.descending && !over ? offers.toReversed() : offers).map((o) => o.value))]
    offered.set(v.name, menu)
    bindings.set(v.name, boundValues(over ? amongOffered(v, menu) : v, menu))
    const names = new Map(Object.entries(v.names ?? {}))
    for (const { value, text } of offers) if (text) names.set(value, text)
    if (names.size === 0) return
    for (const values of [offered, bindings]) values.set(textsKey(v.name), values.get(v.name)!.map((value) => names.get(value) ?? value))
  }
  for (const v of usable(all)) loading.set(v.name, load(v))
  await Promise.all(loading.values())
  return { data: { key: JSON.stringify(all), offered, bindings }, warnings }
}
