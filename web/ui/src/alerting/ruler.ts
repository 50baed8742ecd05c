// The API for rules, which reads and writes whole groups. edit.ts changes one rule through it.

import { ApiError, get, read, request, type Dialect, type Labels } from '../shared/api'
import { formatDuration } from '../shared/time'
import { builtInPrefix, isBuiltIn, replacesBuiltIn, type Group, type RuleList } from '../shared/rules'

// Written rules and groups have the keys of a rule file. Further keys pass through unchanged.
export interface WrittenRule { alert?: string; expr: string; for?: string; keep_firing_for?: string; labels?: Labels; annotations?: Labels }
export interface WrittenGroup { name: string; interval?: string; query_offset?: string; limit?: number; labels?: Labels; rules: WrittenRule[] }

// Opened is a rule within its group.
export interface Opened {
  namespace: string; group: WrittenGroup; index: number
  version?: string // the group's ETag; a new rule has none
  readOnly?: string // why the rule cannot be saved
}

const ownNamespace = 'alerts'

export const newRule = (expr: string): Opened =>
  ({ namespace: ownNamespace, index: 0, group: { name: '', rules: [{ alert: '', expr, for: '5m', labels: { severity: 'warning' } }] } })

const address = (...names: string[]) => `./config/v1/rules/${names.map(encodeURIComponent).join('/')}`

// isDots reports whether a browser takes a name in a path for a folder.
export const isDots = (name: string) => name === '.' || name === '..'

// openRule finds the nth alert of a name in a group, counted from 0.
export async function openRule(namespace: string, groupName: string, name: string, nth: number, signal: AbortSignal): Promise<Opened> {
  // A built-in alert moves to another group when somebody changes or restores it, and its address has to go on working.
  const builtIn = namespace.startsWith(builtInPrefix) || replacesBuiltIn({ name: groupName })
  const filter = builtIn ? { 'rule_name[]': name } : { 'file[]': namespace, 'rule_group[]': groupName }
  const { groups } = (await get<RuleList>('rules', { exclude_alerts: 'true', ...filter }, signal)).data
  const running = groups.find((g) => g.file === namespace && g.name === groupName) ?? groups.find((g) => isBuiltIn(g) || replacesBuiltIn(g))
  const found = running && (await openGroup(running, name, signal))
  const index = found?.group.rules.flatMap((r, i) => (r.alert === name ? [i] : []))[nth]
  if (!running || !found || index === undefined) {
    const why = builtIn ? `The built-in alert ${name} does not run. If it is turned off, the page Rules restores it.` : `The group ${groupName} of ${namespace} has no alert ${name}.`
    throw new ApiError(why, 'not_found', 404)
  }
  return { ...found, namespace: isBuiltIn(running) ? ownNamespace : running.file, index }
}

const versionOf = (response: Response) => response.headers.get('ETag') ?? undefined

// dialectOf returns the language in which the server reads the rules of a group.
export async function dialectOf(group: WrittenGroup, signal: AbortSignal): Promise<Dialect> {
  if (replacesBuiltIn(group)) return 'promql'
  // The filter only keeps the response small.
  const { data } = await get<RuleList>('rules', { schedules: 'true', exclude_alerts: 'true', 'file[]': ownNamespace }, signal)
  return data.defaults?.dialect ?? 'promql'
}

// openGroup opens a built-in alert as the new group that would replace it.
async function openGroup(running: Group, alert: string, signal: AbortSignal): Promise<Omit<Opened, 'namespace' | 'index'>> {
  if (isBuiltIn(running)) return { group: asWritten({ ...running, name: builtInPrefix + alert, rules: running.rules.filter((r) => r.name === alert) }) }
  if (running.source !== 'api') return { group: asWritten(running), readOnly: `This rule comes from ${running.file}, which the API cannot change.` }
  if (isDots(running.file) || isDots(running.name)) return { group: asWritten(running), readOnly: 'A browser cannot address a group or a namespace that is called . or ..' }
  return await readGroup(running.file, running.name, signal) ?? { group: asWritten(running), readOnly: 'The ruler API is off.' }
}

// asWritten makes a copy: a running rule has lost its comments, and has its group's labels.
function asWritten(g: Group): WrittenGroup {
  const duration = (seconds?: number) => (seconds ? formatDuration(Math.round(seconds * 1000)) : undefined)
  const rules = g.rules.filter((r) => r.type === 'alerting').map((r) => ({
    alert: r.name, expr: r.query, for: duration(r.duration), keep_firing_for: duration(r.keepFiringFor), labels: r.labels, annotations: r.annotations,
  }))
  return { name: g.name, interval: duration(g.interval), query_offset: duration(g.queryOffset), limit: g.limit, rules }
}

// readGroup returns nothing if the API has no such group.
export async function readGroup(namespace: string, name: string, signal?: AbortSignal): Promise<{ group: WrittenGroup; version: string } | undefined> {
  const response = await request(`${address(namespace, name)}?format=json`, { signal, cache: 'no-store' })
  if (!response.ok && response.status !== 404) await read(response)
  const version = versionOf(response)
  return version === undefined ? undefined : { group: withRules(await response.json()), version }
}

// The group that turns a built-in alert off has no list of rules.
const withRules = (group: WrittenGroup): WrittenGroup => ({ ...group, rules: group.rules ?? [] })

// turnOn leaves a replacement alone that somebody has saved meanwhile.
export async function turnOn(namespace: string, alert: string) {
  const found = await readGroup(namespace, builtInPrefix + alert)
  if (found?.group.rules.length === 0) await writeGroup(namespace, found.group, found.version, true)
}

export async function listTurnedOff(signal: AbortSignal) {
  const response = await request('./config/v1/rules?format=json', { signal })
  if (response.status >= 500) await read(response)
  const all: Record<string, WrittenGroup[]> = response.ok && response.headers.get('Content-Type')?.includes('json') ? await response.json() : {}
  const data = Object.entries(all).flatMap(([namespace, groups]) =>
    groups.filter((g) => replacesBuiltIn(g) && !g.rules?.length).map((g) => ({ namespace, alert: g.name.slice(builtInPrefix.length) })))
  return { data }
}

// writeGroup stores or deletes a group if it still has its version, and returns the next version. Without a version it only creates.
export async function writeGroup(namespace: string, group: WrittenGroup, version?: string, deletes = false) {
  const headers = { 'Content-Type': 'application/yaml', ...(version ? { 'If-Match': version } : { 'If-None-Match': '*' }) }
  const response = deletes
    ? await request(address(namespace, group.name), { method: 'DELETE', headers })
    : await request(address(namespace), { method: 'POST', headers, body: flowYAML(group) })
  if (response.status === 412) throw new ApiError(`Somebody has changed the group ${group.name} in the meantime.`, 'conflict', 412)
  if (response.status === 400) throw new ApiError(await response.text(), 'bad_data', 400)
  if (!deletes && [404, 405].includes(response.status)) throw new ApiError('The ruler API is off (rules.enable-api). Copy the YAML instead.', 'forbidden', response.status)
  await read(response)
  return versionOf(response)
}

// flowYAML is JSON, with escapes for the characters that YAML refuses or takes for line breaks.
export const flowYAML = (value: unknown) =>
  JSON.stringify(value).replace(/[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/g, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'))

function scalar(text: string): string {
  if (/^([a-z_]\w*|\d+[smhdw])$/i.test(text) && !/^(y|n|yes|no|on|off|true|false|null)$/i.test(text)) return text
  return /^[ -~]*$/.test(text) ? `'${text.replaceAll("'", "''")}'` : flowYAML(text)
}

function mapping(fields: object): string[] {
  return Object.entries(fields).flatMap(([key, value]) => {
    if (typeof value === 'string') return [`${scalar(key)}: ${scalar(value)}`]
    const inner = mapping(value ?? {})
    return inner.length > 0 ? [`${key}:`, ...inner.map((line) => `  ${line}`)] : []
  })
}

// ruleYAML writes an item for the list under "rules:".
export const ruleYAML = ({ labels, annotations, ...rest }: WrittenRule) => `- ${mapping({ ...rest, labels, annotations }).join('\n  ')}\n`
