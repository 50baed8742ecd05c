// What the names and the metadata of metrics tell: their kinds, their families and their groups.

import type { Metadata } from '../../shared/api'
import { matches } from '../../shared/data'

export type Described = Record<string, Metadata[]>

// Kind decides how a metric is drawn. "mean" is the _sum of a histogram or summary.
export type Kind = 'counter' | 'gauge' | 'classic' | 'native' | 'summary' | 'mean' | 'info'

// Only the server can tell that the samples of a metric are deltas.
export interface Metric { name: string; kind: Kind; meta?: Metadata; deltas?: boolean }

export const metadataOf = (name: string, described: Described) => (Object.hasOwn(described, name) ? described[name] : undefined)

const stem = (name: string) => name.replace(/_(bucket|count|sum)$/, '')

// family finds the metadata of a metric, which may be a part of a histogram. Senders that disagree give no type.
function family(name: string, described: Described): Metadata | undefined {
  const typed = (n: string, types: RegExp) => metadataOf(n, described)?.find((m) => types.test(m.type))
  const own = metadataOf(name, described)?.filter((m) => m.type && m.type !== 'unknown') ?? []
  if (own.length > 0) return own.every((m) => m.type === own[0].type) ? own[0] : { ...own[0], type: '' }
  return typed(stem(name), /histogram|summary/) ?? typed(name.replace(/_total$/, ''), /counter/) ??
    typed(name.replace(/_info$/, ''), /info/) ?? metadataOf(name, described)?.[0]
}

function kindOf(name: string, type: string, names: Set<string>): Kind {
  const has = (suffix: string) => names.has(stem(name) + suffix)
  const observes = /histogram|summary/.test(type)
  if (type === 'counter') return 'counter'
  if (type === 'info' || name.endsWith('_info')) return 'info'
  if (type === 'gauge' || type === 'stateset') return 'gauge'
  if (name.endsWith('_bucket')) return 'classic'
  if (name.endsWith('_sum') && has('_count')) return 'mean'
  if (stem(name) !== name) return observes || (has('_count') && (has('_sum') || has('_bucket'))) ? 'counter' : 'gauge'
  if (observes) return type === 'summary' ? 'summary' : 'native'
  if (name.endsWith('_total')) return 'counter'
  return has('_sum') && has('_count') && !has('_bucket') ? 'summary' : 'gauge'
}

// describe goes by the metadata, and else by the name and the names beside it.
export function describe(name: string, described: Described, names: Set<string>): Metric {
  const meta = family(name, described)
  return { name, meta, kind: kindOf(name, meta?.type ?? '', names) }
}

// relatives lists the other parts of a histogram or summary.
export const relatives = (name: string, names: Set<string>) =>
  ['', '_bucket', '_sum', '_count'].map((suffix) => stem(name) + suffix).filter((n) => n !== name && names.has(n))

// Client libraries and scrapes add these metrics to every job.
const boilerplate = (name: string) => Number(/^(go|process|promhttp|scrape|python|jvm|nodejs)_/.test(name))

// The built-in alerts record these for themselves, with the job of each target.
const internal = /^(builtin:|varve_scraped_target$)/

// synonyms has the words that exporters use for those that people search for.
const synonyms: [RegExp, string[]][] = [
  [/^(usage|used|utili[sz]ation|busy)$/, ['usage', 'used', 'utilization', 'cpu_seconds', 'cpu_time', 'avail', 'free']],
  [/^(disks?|drive|storage)$/, ['disk', 'filesystem']],
  [/^(space|capacity|full)$/, ['size_bytes', 'avail_bytes', 'free_bytes', 'capacity', 'filesystem_usage']],
  [/^ram$/, ['memory']],
  [/^(traffic|bandwidth|throughput)$/, ['receive_bytes', 'transmit_bytes', 'network_io']],
  [/^latency$/, ['duration']],
]

// namesWord also takes a synonym. Help texts have too many words for that.
function namesWord(name: string, word: string): boolean {
  const words = [word, ...(synonyms.find(([typed]) => typed.test(word))?.[1] ?? [])]
  return words.some((w) => name.toLowerCase().replaceAll('.', '_').includes(w.replaceAll('.', '_')))
}

// find lists the metrics that match a search, the best first. Scattered letters count only if no words match.
// A histogram or summary stands for its _sum and _count. Only a search for its name finds an internal metric.
export function find(metrics: Metric[], search: string): Metric[] {
  const all = /builtin|varve_scraped/.test(search) ? metrics : metrics.filter((m) => !internal.test(m.name))
  const words = search.toLowerCase().split(/\s+/)
  const byWords = all.filter((m) => words.every((word) => namesWord(m.name, word) || m.meta?.help.toLowerCase().includes(word)))
  // Among names that do not spell the search, those with all its words come first.
  const scoreOf = (name: string) => matches(name, search) ?? Number(words.every((word) => namesWord(name, word))) - boilerplate(name)
  const found = byWords.length > 0 ? byWords : all.filter((m) => matches(m.name, search) !== null)
  const wholes = new Set(found.filter((m) => ['classic', 'native', 'summary'].includes(m.kind)).map((m) => stem(m.name)))
  return found
    .filter((m) => !(/_(sum|count)$/.test(m.name) && m.kind !== 'gauge' && wholes.has(stem(m.name))))
    .map((m) => ({ m, score: search === '' ? -boilerplate(m.name) : scoreOf(m.name) }))
    .sort((a, b) => b.score - a.score || (a.m.name < b.m.name ? -1 : 1))
    .map(({ m }) => m)
}

// Group has the prefix "" for metrics that share theirs with no other.
export interface Group { prefix: string; metrics: Metric[] }

const [groupMax, subgroupMin, wordsMax] = [24, 4, 3]

// group sorts metrics by their first word, and a large group by further words. Groups keep the order of their first metrics.
export function group(metrics: Metric[], parent = '', words = 1): Group[] {
  const prefixes = metrics.map((m) => parent + (/^.+?[_.:]/.exec(m.name.slice(parent.length))?.[0] ?? ''))
  const sizes = new Map<string, number>()
  for (const p of prefixes) sizes.set(p, (sizes.get(p) ?? 0) + 1)
  const groups = new Map<string, Metric[]>()
  metrics.forEach((m, i) => {
    const prefix = sizes.get(prefixes[i])! >= (parent ? subgroupMin : 2) ? prefixes[i] : parent
    if (!groups.has(prefix)) groups.set(prefix, [])
    groups.get(prefix)!.push(m)
  })
  return [...groups].flatMap(([prefix, members]) =>
    (prefix !== parent && members.length > groupMax && words < wordsMax ? group(members, prefix, words + 1) : [{ prefix, metrics: members }]))
}
