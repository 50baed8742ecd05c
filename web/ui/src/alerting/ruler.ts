// Reads and writes one rule through the API for rules, which takes whole groups.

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

// withRule returns the group with a changed rule. A new rule gets a group of its own name.
export const withRule = ({ group, index }: Opened, rule: WrittenRule): WrittenGroup =>
  ({ ...group, name: group.name || rule.alert!, rules: group.rules.with(index, rule) })

const address = (...names: string[]) => `./config/v1/rules/${names.map(encodeURIComponent).join('/')}`

// openRule finds the nth alert of a name in a group, counted from 0.
export async function openRule(namespace: string, groupName: string, name: string, nth: number, signal: AbortSignal): Promise<Opened> {
  const { data } = await get<RuleList>('rules', { exclude_alerts: 'true', 'file[]': namespace, 'rule_group[]': groupName }, signal)
  const found = data.groups[0] && (await openGroup(data.groups[0], name, signal))
  const index = found?.group.rules.flatMap((r, i) => (r.alert === name ? [i] : []))[nth]
  if (index === undefined) throw new ApiError(`The group ${groupName} of ${namespace} has no alert ${name}.`, 'not_found', 404)
  return { ...found, namespace: isBuiltIn(data.groups[0]) ? ownNamespace : namespace, index }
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
  const response = await request(`${address(running.file, running.name)}?format=json`, { signal })
  if (!response.ok && response.status !== 404) await read(response)
  const version = versionOf(response)
  if (version) return { group: await response.json(), version }
  return { group: asWritten(running), readOnly: 'The ruler API is off.' }
}

// asWritten makes a copy: a running rule has lost its comments, and has its group's labels.
function asWritten(g: Group): WrittenGroup {
  const duration = (seconds?: number) => (seconds ? formatDuration(Math.round(seconds * 1000)) : undefined)
  const rules = g.rules.filter((r) => r.type === 'alerting').map((r) => ({
    alert: r.name, expr: r.query, for: duration(r.duration), keep_firing_for: duration(r.keepFiringFor), labels: r.labels, annotations: r.annotations,
  }))
  return { name: g.name, interval: duration(g.interval), query_offset: duration(g.queryOffset), limit: g.limit, rules }
}

// saveRule replaces only the version that was opened, and returns the new one.
export async function saveRule(opened: Opened, rule: WrittenRule): Promise<Opened> {
  const group = withRule(opened, rule)
  return { ...opened, group, version: await change('POST', { ...opened, group }) }
}

// deleteRule keeps the other rules of the group. To delete the replacement of a built-in alert restores that alert.
export function deleteRule(opened: Opened) {
  const rules = replacesBuiltIn(opened.group) ? [] : opened.group.rules.toSpliced(opened.index, 1)
  return change(rules.length > 0 ? 'POST' : 'DELETE', { ...opened, group: { ...opened.group, rules } })
}

// turnOff replaces a built-in alert by no rule.
export const turnOff = (opened: Opened) => change('POST', { ...opened, group: { name: opened.group.name, rules: [] } })

// turnOn leaves a replacement alone that somebody has saved meanwhile.
export async function turnOn(namespace: string, alert: string) {
  const response = await request(`${address(namespace, builtInPrefix + alert)}?format=json`)
  if (!response.ok) await read(response)
  const group: WrittenGroup = await response.json()
  if (!group.rules?.length) await change('DELETE', { namespace, group, version: versionOf(response) })
}

export async function listTurnedOff(signal: AbortSignal) {
  const response = await request('./config/v1/rules?format=json', { signal })
  if (response.status >= 500) await read(response)
  const all: Record<string, WrittenGroup[]> = response.ok && response.headers.get('Content-Type')?.includes('json') ? await response.json() : {}
  const data = Object.entries(all).flatMap(([namespace, groups]) =>
    groups.filter((g) => replacesBuiltIn(g) && !g.rules?.length).map((g) => ({ namespace, alert: g.name.slice(builtInPrefix.length) })))
  return { data }
}

// change writes or deletes a group if it still has its version, and returns the next version.
async function change(method: 'POST' | 'DELETE', { namespace, group, version }: Omit<Opened, 'index'>) {
  const headers = { 'Content-Type': 'application/yaml', ...(version ? { 'If-Match': version } : { 'If-None-Match': '*' }) }
  const response = method === 'POST'
    ? await request(address(namespace), { method, headers, body: flowYAML(group) })
    : await request(address(namespace, group.name), { method, headers })
  if (response.status === 412) {
    const taken = `The namespace ${namespace} already has a group ${group.name}. Choose another name.`
    throw new ApiError(version || replacesBuiltIn(group) ? 'The group has changed since you opened it. Reload the page.' : taken, 'conflict', 412)
  }
  if (response.status === 400) throw new ApiError(await response.text(), 'bad_data', 400)
  if (method === 'POST' && [404, 405].includes(response.status)) throw new ApiError('The ruler API is off (rules.enable-api). Copy the YAML instead.', 'forbidden', response.status)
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
