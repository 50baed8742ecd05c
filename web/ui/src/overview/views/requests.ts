// The histograms in which OpenTelemetry reports requests, and the expressions that read them.
// The names are those of its semantic conventions, and of the Collector's connector spanmetrics.
// web/views/queries.go lists the metrics.

interface Convention {
  protocol: 'HTTP' | 'RPC' | 'database' | 'spans'
  metric: string // without its unit
  only?: string // a matcher
  errors: string[] // a request has failed if it fits any of these matchers
  statuses: string[] // the first of these labels that a series has says how its requests ended
  row(expr: string, label: string): string // adds the label that names a row of a table
}

// joined names a row by several labels, of which the first or last may be missing.
const joined = (separator: string, ...names: string[]) => (expr: string, label: string) => {
  const all = `label_join(${expr}, "${label}", "${separator}", "${names.join('", "')}")`
  return names.length === 1 ? all : `label_replace(${all}, "${label}", "$1", "${label}", "${separator}*(.*?)${separator}*")`
}

// Several instrumentations for Python write the route into http_target.
const earlierRoute = (expr: string, label: string) => joined(' ', 'http_method', label)(firstOf(['http_route', 'http_target'], expr, label), label)

// firstOf copies into a label the first of some others that a series has.
export const firstOf = (names: string[], expr: string, label: string) =>
  names.reduceRight((inner, name) => `label_replace(${inner}, "${label}", "$1", "${name}", "(.+)")`, expr)

const failed = 'error_type!=""'
const httpStatuses = ['http_response_status_code', 'http_status_code', 'error_type']

// The conventions count these codes of gRPC as faults of the server.
const grpcFaults = '(?i)2|4|12|13|14|15|unknown|deadline_?exceeded|unimplemented|internal|unavailable|data_?loss'
const rpcStatuses = ['rpc_status_code', 'rpc_response_status_code', 'rpc_grpc_status_code']
const rpc = {
  protocol: 'RPC' as const, errors: [...rpcStatuses.map((label) => `${label}=~"${grpcFaults}"`), failed], statuses: [...rpcStatuses, 'error_type'],
  row: joined('/', 'rpc_service', 'rpc_method'),
}

// The connector's earlier releases give their metrics no prefix.
const spans = (kind: string) => ['traces_span_metrics_duration', 'duration'].map((metric): Convention => ({
  protocol: 'spans', metric, only: `span_kind="SPAN_KIND_${kind}"`, errors: ['status_code="STATUS_CODE_ERROR"', 'otel_status_code="ERROR"'],
  statuses: [...httpStatuses, 'status_code', 'otel_status_code'],
  row: joined(' ', 'span_name'),
}))

// In each list, a current name precedes the earlier one of its protocol.
export const served: Convention[] = [
  {
    // Go's server sets no error_type, and a request that ends in an exception may have no status.
    protocol: 'HTTP', metric: 'http_server_request_duration', errors: ['http_response_status_code=~"5.."', `${failed}, http_response_status_code!~"4.."`],
    statuses: httpStatuses, row: joined(' ', 'http_request_method', 'http_route'),
  },
  {
    protocol: 'HTTP', metric: 'http_server_duration', errors: ['http_status_code=~"5.."'],
    statuses: httpStatuses, row: earlierRoute,
  },
  { ...rpc, metric: 'rpc_server_call_duration' },
  { ...rpc, metric: 'rpc_server_duration' },
  ...spans('SERVER'),
]

export const outgoing: Convention[] = [
  {
    protocol: 'HTTP', metric: 'http_client_request_duration', errors: ['http_response_status_code=~"[45].."', failed],
    statuses: httpStatuses, row: joined(':', 'server_address', 'server_port'),
  },
  {
    // A call without a response has no status. A series without http_method follows another convention, and never has one.
    protocol: 'HTTP', metric: 'http_client_duration', errors: ['http_method!="", http_status_code!~"[123].."'],
    statuses: httpStatuses, row: joined(':', 'net_peer_name', 'net_peer_port'),
  },
  {
    protocol: 'database', metric: 'db_client_operation_duration', errors: [failed], statuses: ['db_response_status_code', 'error_type'],
    row: joined(' ', 'db_system', 'db_system_name', 'db_operation_name', 'db_collection_name'),
  },
  ...spans('CLIENT'),
]

// Source is a histogram that has series. Its requests count unless one of its rivals reports them too.
// With starts it is read with start timestamps, which native deltas need. They cost more, and exclude downsampled data.
export interface Source extends Convention { name: string; native: boolean; rivals: Source[]; starts?: boolean }

// countName is the metric that has the number of requests.
export const countName = (s: Source) => (s.native ? s.name : `${s.name}_count`)

const forms = (c: Convention) => ['seconds', 'milliseconds'].flatMap((unit) =>
  [true, false].map((native): Source => ({ ...c, name: `${c.metric}_${unit}`, native, rivals: [] })))

export const selector = (name: string, ...matchers: (string | undefined)[]) =>
  (matchers.some(Boolean) ? `${name}{${matchers.filter(Boolean).join(', ')}}` : name)

// searchFor returns the selectors of all series that sourcesAmong can use.
export const searchFor = (conventions: Convention[], service?: string) =>
  conventions.map((c) => selector('', `__name__=~"${forms(c).map(countName).join('|')}"`, c.only, service))

// sourcesAmong takes the names of metrics. Spans repeat the requests of every protocol.
export function sourcesAmong(conventions: Convention[], names: string[], starts = false): Source[] {
  const all = conventions.flatMap(forms).filter((s) => names.includes(countName(s)))
  return all.map((s, i) => ({ ...s, starts, rivals: all.slice(0, i).filter((other) => other.protocol === s.protocol || s.protocol === 'spans') }))
}

// Scope has the matchers for one service, or none for all, and the window of the expression.
export interface Scope { service?: string; window: string }

// environmentLabels are the current and the earlier name of the resource attribute.
export const environmentLabels = ['deployment_environment_name', 'deployment_environment']

// An SDK that has reached its limit of series counts further requests in one series, without their status or route.
export const overflow = 'otel_metric_overflow="true"'
export const narrowed = (scope: Scope, matcher: string): Scope => ({ ...scope, service: [scope.service, matcher].filter(Boolean).join(', ') })
export const withStatus = (scope: Scope) => narrowed(scope, 'otel_metric_overflow=""')

function withoutRivals(s: Source, { service, window }: Scope, offset = ''): string {
  return s.rivals.map((rival) => {
    // The replicas of a service change their conventions one by one. Span metrics may lack the replica's instance.
    const sender = ['job', ...environmentLabels, ...(s.protocol === 'spans' ? [] : ['instance'])].join(', ')
    return `\nunless on (${sender}) last_over_time(${selector(countName(rival), service, rival.only)}[${window}]${offset})`
  }).join('')
}

export const counted = (s: Source, expr: string) => (s.native ? `histogram_count(${expr})` : expr)

// The mention of start_timestamp() makes the web UI turn on start timestamps.
const withStarts = (s: Source, expr: string) => (s.starts ? `${expr} # Native deltas need start_timestamp().\n` : expr)

// A Measure gives a number for each series of a source.
export type Measure = (s: Source, scope: Scope) => string

export const perSecond: Measure = (s, { service, window }) => counted(s, withStarts(s, `rate(${selector(countName(s), service, s.only)}[${window}])`))

// total is exact, since an anchored range is not extrapolated.
export const total: Measure = (s, { service, window }) =>
  counted(s, withStarts(s, `increase(${selector(countName(s), service, s.only)}[${window}] anchored)`))

export const requests = (measure: Measure): Measure => (s, scope) => measure(s, scope) + withoutRivals(s, scope)

// errors is 0 for the series of other requests.
export const errors = (measure: Measure): Measure => (s, scope) => {
  const seen = (matcher?: string) => `last_over_time(${selector(countName(s), scope.service, s.only, matcher)}[${scope.window}])`
  return `(${measure(s, scope)}\nand (${s.errors.map(seen).join('\n  or ')})\nor 0 * ${counted(s, seen())})${withoutRivals(s, scope)}`
}

// rows gives each series the label of its row. The labels of a resource, such as job, are there already.
function rows(s: Source, expr: string, label: string): string {
  if (label === 'status') return firstOf(s.statuses, expr, label)
  if (!['route', 'server', 'operation', 'span'].includes(label)) return expr
  return `label_replace(${s.row(expr, label)}, "${label}", "otel.metric.overflow", "otel_metric_overflow", "true")`
}

export const sumBy = (label: string, measure: Measure, sources: Source[], scope: Scope) =>
  `sum by (${label}) (\n${sources.map((s) => rows(s, measure(s, scope), label)).join('\nor\n')}\n)`

// errorShare leaves out the requests whose status is unknown.
export const errorShare = (label: string, measure: Measure, sources: Source[], scope: Scope, regroup = (sum: string) => sum) =>
  `${regroup(sumBy(label, errors(measure), sources, withStatus(scope)))}\n/ (${regroup(sumBy(label, requests(measure), sources, withStatus(scope)))} > 0)`

export const inSeconds = (s: Source, expr: string) => (s.name.endsWith('_milliseconds') ? `${expr} / 1000` : expr)

// quantileBy is in seconds.
export function quantileBy(label: string, quantile: number, s: Source, scope: Scope): string {
  const { service, window } = scope
  const recent = withStarts(s, `rate(${selector(s.native ? s.name : `${s.name}_bucket`, service, s.only)}[${window}])`)
  // The spans of a new service arrive before its SDK's first export, and would get a line of their own.
  const own = recent + withoutRivals(s, scope) + (s.protocol === 'spans' ? withoutRivals(s, { service, window: '2m' }, ' offset -2m') : '')
  const sum = `sum by (${s.native ? label : `${label}, le`}) (\n${rows(s, own, label)}\n)`
  // The comparison removes the NaN of a time without requests.
  return `${inSeconds(s, `histogram_quantile(${quantile}, ${sum})`)} >= 0`
}

// apart joins one expression for each source, so that none hides the series of another.
export const apart = (all: string[]) => (all.length === 1 ? all[0] : all.map((expr, i) => `label_replace(${expr}, "source", "${i}", "", "")`).join('\nor '))

// highestP95 does not merge histograms, since their buckets and units differ.
export function highestP95(label: string, sources: Source[], scope: Scope): string {
  const all = apart(sources.map((s) => quantileBy(label, 0.95, s, scope)))
  return sources.length === 1 ? all : `max by (${label}) (${all})`
}
