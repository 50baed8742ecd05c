// The server's HTTP API. Addresses are relative, so that a route prefix works.

import { parseGaps, type Gap } from './gaps'

export type Labels = Record<string, string>
export type Point = [number, string]
export interface NativeHistogram { count: string; sum: string; buckets?: [number, string, string, string][] }
export type HistogramPoint = [number, NativeHistogram]
export interface Series { metric: Labels; values?: Point[]; histograms?: HistogramPoint[]; value?: Point; histogram?: HistogramPoint }

export interface Execution {
  executor: string; samples: number; samplesDecoded: number; bytesRead: number; seriesRead: number
  peakPoints: number; peakBytes: number; busySeconds: number; rows: number
}
// Operator is what an operator of the plan took, and those below it.
export interface Operator { operator: string; expr: string; execution?: Record<string, number>; children?: Operator[] }

export interface Stats {
  timings: { execTotalTime: number; queryPreparationTime: number; innerEvalTime: number; execQueueTime: number }
  samples: { totalQueryableSamples: number; peakSamples: number; seriesTouched?: number }
  storage?: { series: number; chunkBytes: number }
  execution?: Execution
  operators?: Operator
}
export interface QueryData { resultType: 'matrix' | 'vector' | 'scalar' | 'string'; result: Series[] | Point; stats?: Stats }
export interface Reply<T> { data: T; warnings?: string[]; infos?: string[]; gaps?: Gap[] }

export interface PlanNode {
  operator: string; expr: string; executor: string; children?: PlanNode[]; stats?: Record<string, number>
  grid?: { steps: number; step: number }
  selector?: { resolution: string; series: number; from: number; to: number }
  execution?: Record<string, number>
}
export interface Explanation { expr: string; executor: string; rules: { rule?: string; name?: string }[]; plan: PlanNode }

export interface Metadata { type: string; unit: string; help: string }
export interface NameValue { name: string; value: number }
export interface Cardinality {
  headStats: { numSeries: number; numLabelPairs: number; chunkCount: number; minTime: number; maxTime: number }
  seriesCountByMetricName: NameValue[]; labelValueCountByLabelName: NameValue[]
  memoryInBytesByLabelName: NameValue[]; seriesCountByLabelValuePair: NameValue[]
  churn?: {
    since: string; seriesCreated: number
    seriesCreatedByMetricName: NameValue[]; valuesCreatedByLabelName: NameValue[]; seriesCreatedByLabelValuePair: NameValue[]
  }
}
// sums adds up the series of each metric of a text exposition.
export function sums(text: string): Map<string, number> {
  const all = new Map<string, number>()
  for (const line of text.split('\n')) {
    const name = /^[a-zA-Z_:][\w:]*/.exec(line)?.[0]
    const value = Number(line.slice(line.lastIndexOf(' ') + 1))
    if (name && Number.isFinite(value)) all.set(name, (all.get(name) ?? 0) + value)
  }
  return all
}

export interface Block {
  id: string; tenant: number; generation: number; state: string; minTime: number; maxTime: number; resolution?: string
  stats: { numSamples: number; numSeries: number; numExemplars: number; numFlushes: number; chunkBytes: number; numBytes: number }
  metrics?: { name: string; numSeries: number; numSamples: number; numBytes: number }[]
}
// Access is who asks, and what they may.
export interface Access {
  user: string // empty where nobody has to say who they are
  tenant: string
  tenants?: string[] // those that the caller may name; absent: any
  scopes: string[]
  protected?: string // why this caller may change no rule or dashboard, and use no keys: the server has no users
  wholeNode: boolean // not only what is of the tenant
  adminAPI: boolean // whether the node takes changes at all
  traceURL?: string // web.trace-url
  demo?: boolean // the node is that of varve demo
  restricted?: boolean // most routes are closed
  match?: string[] // the only selectors whose series are seen
}
// MemoryStatus is what requests hold of the memory that they share, by what they do.
// What is kept without any request has bounds of its own.
export interface MemoryStatus { limitBytes: number; waiting: number; uses: MemoryUse[]; kept: { name: string; bytes: number }[]; basis?: MemoryBasis; node?: MemoryShares }
export interface MemoryShares { limitBytes: number; source: string; seriesBytes: number; seriesMaxBytes: number }
// MemoryBasis is the memory that the node may use, and what it has set aside of that for keys.
export interface MemoryBasis { bytes: number; source: string; keyBytes: number; gomemlimit: boolean }
export interface MemoryUse { name: string; bytes: number; peakBytes: number; refused: number }
// Damage is what cannot be read of the stored data, as far as reads have met it.
export interface Damage { parts: DamagedPart[]; blocks: { file: string; offset: number; bytes: number }[]; setAsideBytes: number }
export interface DamagedPart { tenant: number; generation: number; resolution: string; start: number; part: string }
export interface Deletion {
  asked: string; selectors: string[]; minTime: number; maxTime: number; state: string; error?: string; warning?: string
  series: number; samples: number; bytesFreed: number; seconds: number
  partitions: number; partitionsAffected: number; step?: number; steps?: number
}
// RetentionReport is what retention would remove; the last of its policies is about all
// series that no other is about.
export interface RetentionReport {
  asOf: string
  policies: { tenant?: string; match?: string[]; resolution: string; keep: string; partitions: number; series: number; samples: number; bytesEstimated: number }[]
  size: { limit: number; partitions: number; bytes: number }
  grace?: RetentionGrace[] // what of that waits, as earlier settings kept it
}
// RetentionGrace is data that only earlier settings keep; text says what goes, when, and how to keep it.
export interface RetentionGrace { until: string; text: string }
export interface RetentionStatus { grace: RetentionGrace[]; warnings: string[] }
export interface ActiveQuery { id: string | number; query: string; started?: string; seconds?: number; [more: string]: unknown }
export interface LedgerEntry {
  query: string; lastQuery: string; count: number; errors: number; seconds: number; maxSeconds: number; cpuSeconds: number
  samples: number; bytes: number; series: number; lastSeen: string; dashboard?: string; panel?: string; rule?: string
}
export interface Target {
  labels: Labels; scrapePool: string; scrapeUrl: string; health: string; lastError: string; lastScrape: string; lastScrapeDuration: number
}
// ClusterStatus is the cluster as one of its nodes sees it. Of a node that is alone
// there is nothing else.
export interface ClusterStatus {
  alone: boolean
  cluster?: string; node?: string
  complete?: boolean // false: a new cluster waits for its nodes and takes no writes
  waiting?: string // what this node waits for on its way into the cluster
  copy?: { from: string; done: number; total: number } // bytes
  groups?: ClusterGroup[]; nodes?: ClusterNode[] // none of a node on its way in
  notReady?: string // why requests do not work on this node
  problems?: { node: string; kind: string; text: string }[] // of all nodes
  spare?: boolean // this node is part of no shard
  sharding?: Sharding // with spares or further shards; all else is about this node's shard
  transactions?: WaitingTransaction[] // of all shards
  copies?: Copies[] // of all shards
}
// Copies is a keyspace whose nodes each take reads and writes.
export interface Copies {
  keyspace: string; id?: string; copies: number; w: number; r: number
  state: 'ok' | 'degraded' | 'lost' | 'no policy'; repairing: boolean; nodes: CopyNode[]
  fails?: 'reads' | 'writes' | 'reads and writes' // for lack of their quorum
}
export interface CopyNode {
  node: string; state: 'ok' | 'filling' | 'no response' | 'no policy'; error?: string; keys: number; repairs: number
  lost?: string // when the loss of copies was found
  peers: {
    node: string; state: string; error?: string; hints: number; phase?: string; progress?: number; repairError?: string
    comparison?: { ended: number; changed: number; lost: boolean }
  }[]
}
export interface Sharding {
  shard: number; paused: boolean; shards: Shard[]; spares: Spare[]; moves: Move[]; warnings: string[]
  keys?: Placed[]; replacements: Replacement[]; layouts?: Layouts
}
// Layout says how a tenant's series lie on the shards. An empty one splits them by all their labels.
export interface Layout { whole?: boolean; by?: string[] }
export interface Layouts { newTenants?: Layout; tenants?: Record<string, Layout> }
// Plan estimates a cluster of another size. Loads are those of each node of a shard afterwards.
export interface Plan {
  nodes: number; slots: number; days: number; bytes: number; seconds: number; refusal?: string; keys?: { bytes?: number }[]
  loads: { shard: number; slots: number; series: number; bytes: number; received: number; keyBytes?: number; keyBytesReceived?: number; redisBytes?: number }[] | null
}
export interface Shard {
  number: number; state: 'forming' | 'active' | 'draining' | 'ended'; summary: string
  nodes: { name: string; zone?: string; up: boolean; leads: boolean }[]
  majority: boolean; full: boolean
  slots: number; series: number; bytes: number; keyBytes?: number
  dedicated?: boolean; draining?: boolean // shard 1 gets no slots; a drain has not finished
  crowded?: { seriesMean: number; largest?: { name: string; whole?: boolean; series: number }[] }
  detour?: { since: string; slots: number } // the other shards take its new samples
}
export interface Spare { name: string; address: string; zone?: string; for?: number; diskUsed: number; diskTotal: number }
// Move is the history that a shard has yet to give to others. Its figures are 0 until they are counted.
export interface Move { from: number; to: number[]; days: number; daysDone: number; bytes: number; bytesDone: number; secondsLeft: number; waiting?: string }
// Placed is a keyspace or database that does not rest on shard 1. Wanted is its shard, or 0 for all.
export interface Placed {
  kind: 'keyspace' | 'database' | 'redis'; name: string; wanted: number; parts: KeyPart[]; slotsLeft: number; summary: string
  move?: { bytes: number }
}
export interface KeyPart { shard: number; slots: number }
// WaitingTransaction is prepared on a shard, which has yet to learn the outcome from the anchor.
export interface WaitingTransaction { id: string; shard: number; anchor: number; seconds: number; keys: number; keyspaces: string[] | null }
// Replacement puts a spare in the place of a node. Its bytes are 0 unless the spare copies.
export interface Replacement {
  shard: number; node: string; drain: boolean; state: 'planned' | 'blocked' | 'running'; since: string; bytes: number; bytesDone: number; summary: string
}
// ClusterGroup is a log that the nodes have in common, of samples or of keyspaces.
export interface ClusterGroup { name: string; leader: string; term: number; applied: number; committed: number; error: string }
// ClusterNode is a life of a node's store. One that comes back with another store is two of
// them, until the new one has what the old one had.
export interface ClusterNode {
  name: string; raftId: string; address: string; http: string; version: string; self: boolean
  state: string; heard: string | null // when, by the clock of the node that answers
  role: string; leads: string[]
  applied: Record<string, number>; lag: Record<string, number> // entries, by group
  behind: boolean // too far to catch up from the log
  copying: boolean
  unreachable?: boolean // its heartbeats arrive, but it has no connection with a leader
}
export interface ExemplarSeries { seriesLabels: Labels; exemplars: { labels: Labels; value: string; timestamp: number }[] }

// ApiError is a refusal in the server's words.
export class ApiError extends Error {
  constructor(message: string, readonly kind: string, readonly status: number) {
    super(message)
  }
}

// NoResponse is the failure of a request that the server may or may not have received.
export class NoResponse extends TypeError {}

const base = './api/v1/'

const proxyErrors: Record<number, string> = {
  413: 'A proxy refuses the request as too large. In nginx, raise client_max_body_size.',
  502: 'A proxy got no usable response from the server.',
  504: 'A proxy stopped waiting for the server. In nginx, raise proxy_read_timeout.',
}

let tenant: string | undefined

// setTenant names the tenant of all later requests.
export function setTenant(name: string) {
  tenant = name
}

let onLogin: ((refused: boolean) => void) | undefined

// watchLogin has one function told of each response whether it refuses the caller's login.
export function watchLogin(watcher: (refused: boolean) => void) {
  onLogin = watcher
}

// request is fetch for the server's APIs. They send no HTML, so such a response is a proxy's error or login page, even with the status 200.
export async function request(address: string, options?: RequestInit): Promise<Response> {
  const sent = new Headers(options?.headers)
  if (tenant) sent.set('X-Scope-OrgID', tenant)
  const response = await fetch(address, { ...options, headers: sent }).catch((error: Error) => {
    throw error instanceof TypeError ? new NoResponse('The server cannot be reached.') : error
  })
  const { status, headers } = response
  if (status === 401 || response.ok) onLogin?.(status === 401)
  if (status === 204 || !headers.get('Content-Type')?.startsWith('text/html')) return response
  const otherwise = `A proxy sent a web page (${status}) in place of the server's response. If it needs a login, reload the page.`
  throw new ApiError(proxyErrors[status] ?? otherwise, status === 404 ? 'not_found' : 'unreadable', status)
}

export async function read<T>(response: Response): Promise<Reply<T>> {
  const text = await response.text()
  let body: { status?: string; data?: T; error?: string; errorType?: string; warnings?: string[]; infos?: string[] }
  try {
    body = JSON.parse(text)
  } catch {
    throw new ApiError(text.slice(0, 300) || `the server returned ${response.status}`, response.status === 404 ? 'not_found' : 'unreadable', response.status)
  }
  if (body.status !== 'success') throw new ApiError(body.error ?? `the server returned ${response.status}`, body.errorType ?? 'unknown', response.status)
  return { data: body.data as T, warnings: body.warnings, infos: body.infos, gaps: parseGaps(response.headers.get('X-Varve-Gaps')) }
}

type Parameters = Record<string, string | number | string[] | undefined>

function form(parameters: Parameters): URLSearchParams {
  const f = new URLSearchParams()
  for (const [name, value] of Object.entries(parameters)) {
    if (value === undefined || value === '') continue
    for (const v of Array.isArray(value) ? value : [value]) f.append(name, String(v))
  }
  return f
}

export async function get<T>(path: string, parameters: Parameters = {}, signal?: AbortSignal): Promise<Reply<T>> {
  const query = form(parameters).toString()
  return read<T>(await request(base + path + (query ? '?' + query : ''), { signal }))
}

// getKV asks a route below /kv/, whose answers have an envelope only when they are errors.
export async function getKV<T>(path: string, signal?: AbortSignal): Promise<Reply<T>> {
  const response = await request('./kv/' + path, { signal })
  return response.ok ? { data: await response.json() as T } : read<T>(response)
}

// Asker names a panel of a dashboard, so that the page Query load can list its costs.
export interface Asker { dashboard: string; panel: string }

// headerText writes a text as its bytes in UTF-8, since a header takes no wider characters and no line break.
const headerText = (text: string) => String.fromCharCode(...new TextEncoder().encode(text.slice(0, 200).replace(/\p{Cc}/gu, ' ')))

// post asks with the parameters in the body, which may be long.
export async function post<T>(path: string, parameters: Parameters, signal?: AbortSignal, asker?: Asker): Promise<Reply<T>> {
  // Grafana sends the same headers.
  const headers: Record<string, string> = asker ? { 'X-Dashboard-Uid': headerText(asker.dashboard), 'X-Panel-Id': headerText(asker.panel) } : {}
  // The function start_timestamp has no values in a query that does not use start timestamps.
  if (/\bstart_timestamp\(/.test(String(parameters.query))) headers['X-Prometheus-Use-Start-Timestamps'] = 'true'
  return read<T>(await request(base + path, { method: 'POST', body: form(parameters), headers, signal }))
}

// postText asks with a body that is a text of its own.
export async function postText<T>(path: string, body: string): Promise<Reply<T>> {
  return read<T>(await request(base + path, { method: 'POST', body, headers: { 'Content-Type': 'application/yaml' } }))
}

// send makes a request with any method, and with JSON if there is a body.
export async function send<T>(method: string, path: string, headers: Record<string, string>, body?: unknown): Promise<Reply<T>> {
  return read<T>(await request(base + path, { method, headers: { 'Content-Type': 'application/json', ...headers }, body: JSON.stringify(body) }))
}

// metrics are the sums of the node's own metrics, as it exposes them.
export async function metrics(signal?: AbortSignal): Promise<Reply<Map<string, number>>> {
  const response = await request('./metrics', { signal })
  if (!response.ok) await read(response)
  return { data: sums(await response.text()) }
}

// change asks for something that is answered without content.
export async function change(path: string, parameters: Parameters): Promise<void> {
  const response = await request(base + path, { method: 'POST', body: form(parameters) })
  if (!response.ok) await read(response)
}

export async function remove(path: string, parameters: Parameters): Promise<void> {
  const response = await request(base + path + '?' + form(parameters), { method: 'DELETE' })
  if (!response.ok) await read(response)
}

// seriesMax is how many series a page asks for: nobody reads more. 0 asks for all.
export const seriesMax = 2000

// Dialect is the language of an expression. Without one, the server's query.dialect applies.
export type Dialect = 'promql' | 'metricsql'

// Accounting says who asks, and which statistics they want. With 'all' the server does not use its cache of results.
export interface Accounting { asker?: Asker; stats?: 'true' | 'all' }

export const queryRange = (query: string, start: number, end: number, step: number, signal?: AbortSignal, limit = seriesMax, dialect?: Dialect, { asker, stats }: Accounting = {}) =>
  post<QueryData>('query_range', { query, start: start / 1000, end: end / 1000, step, stats, limit, dialect }, signal, asker)

export const queryInstant = (query: string, time: number, signal?: AbortSignal, limit = seriesMax, dialect?: Dialect, { asker, stats }: Accounting = {}) =>
  post<QueryData>('query', { query, time: time / 1000, stats, limit, dialect }, signal, asker)

export const explain = (query: string, start: number, end: number, step: number, signal?: AbortSignal, dialect?: Dialect) =>
  post<Explanation>('query_explain', { query, start: start / 1000, end: end / 1000, step, dialect }, signal)
