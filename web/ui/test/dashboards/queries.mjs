// Runs the queries of a classic dashboard. Variables and intervals follow Grafana's documentation, and share no code with Varve.
import { createRequire } from 'node:module'

globalThis.navigator ??= { languages: ['en-US'] }
export const grafana = createRequire(import.meta.url)('@grafana/data')

export const scrapeSeconds = 15
export const reference = /\$([a-zA-Z_]\w*)|\$\{(\w+)(?::(\w+))?\}|\[\[(\w+)\]\]/g
export const menuQuery = (v) => String(v.query?.query ?? v.query ?? '').trim()

// panelsOf includes the panels of rows. It leaves out the saved copies of repeated panels.
export function panelsOf(owner) {
  let { repeat } = owner
  return [...(owner.panels ?? []), ...(owner.rows ?? []).map((row) => ({ ...row, type: 'row' }))].flatMap((panel) => {
    if (panel.repeatPanelId) return []
    if (panel.type !== 'row') return Object.assign(panel, { repeatOfRow: repeat })
    repeat = panel.repeat
    return panelsOf(panel)
  })
}

async function ask({ base }, path, parameters) {
  const reply = await (await fetch(`${base}api/v1/${path}?${new URLSearchParams(parameters)}`)).json()
  return reply.data // A query that fails has no data in Grafana either.
}

export const interpolate = (text, variables) => text.replace(reference, (written, bare, braced, format, old) => {
  const v = variables[bare ?? braced ?? old]
  if (typeof v !== 'object') return v ?? written
  if (format === 'pipe' || format === 'raw' || format === 'csv') return v.join(format === 'pipe' ? '|' : ',')
  const escaped = v.map((value) => value.replace(/[$^*{}[\]+?.()|]/g, '\\\\$&'))
  return v.length > 1 ? `(${escaped.join('|')})` : (escaped[0] ?? '')
})

async function offered(v, variables, source) {
  const query = interpolate(menuQuery(v), variables)
  if (v.type === 'constant' || v.type === 'textbox') return [query]
  if (v.type !== 'query') return query.split(',').map((option) => option.split(' : ').at(-1).trim())
  const [, match, label] = /^label_values\((?:(.*),)?\s*(\w+)\s*\)$/s.exec(query) ?? []
  const line = ({ metric: { __name__ = '', ...labels }, value }) => `${__name__}${grafana.formatLabels(labels)} ${value[1]} ${value[0] * 1000}`
  const values = label ? await ask(source, `label/${label}/values`, match ? { 'match[]': match } : {})
    : (await ask(source, 'query', { query: query.replace('query_result', ''), time: source.to }))?.result.map(line)
  const regex = grafana.stringToJsRegex(interpolate(v.regex || '.*', variables))
  const kept = (values ?? []).map((value) => regex.exec(value)).filter(Boolean).map((found) => found.groups?.value ?? found[1] ?? found.input)
  return v.sort > 0 && v.sort % 2 === 0 ? kept.reverse() : kept
}

// resolveVariables gives a list to a variable whose values Grafana escapes, and a text to any other.
export async function resolveVariables(board, source) {
  const seconds = source.to - source.from
  const variables = { __range: `${seconds}s`, __range_s: seconds, __range_ms: seconds * 1000 }
  for (const v of board.templating?.list ?? []) {
    const menu = await offered(v, variables, source)
    const saved = [v.current?.value].flat().filter((value) => menu.includes(value))
    const chosen = saved.length > 0 ? saved : menu.slice(0, 1)
    const autoMs = Math.max(grafana.rangeUtil.roundInterval(seconds * 1000 / (v.auto_count || 30)), grafana.rangeUtil.intervalToMs(v.auto_min || '10s'))
    if (v.auto && saved.length === 0) variables[v.name] = `${autoMs / 1000}s`
    else if (v.includeAll && saved.length === 0) variables[v.name] = v.allValue || menu
    else variables[v.name] = v.multi || v.includeAll ? chosen : (chosen[0] ?? '')
  }
  return variables
}

async function runTarget(panel, target, variables, source) {
  const seconds = (text) => (text ? grafana.rangeUtil.intervalToSeconds(interpolate(text, { ...variables, __interval: '15s' }).replace('>', '')) : 0)
  const stepIsWindow = target.interval === '$__rate_interval'
  const minStep = stepIsWindow ? 0 : seconds(target.interval)
  const scrape = minStep || scrapeSeconds
  const interval = Math.max(scrapeSeconds, minStep || seconds(panel.interval))
  const window = Math.max(interval + scrape, 4 * scrape)
  const step = stepIsWindow ? window : interval * (target.intervalFactor || 1)
  const query = interpolate(target.expr, { ...variables, __interval: `${step}s`, __rate_interval: `${window}s` })
  const from = panel.timeFrom ? source.to - seconds(panel.timeFrom) : source.from
  const data = target.instant && !target.range ? await ask(source, 'query', { query, time: source.to })
    : await ask(source, 'query_range', { query, step, start: from - from % step, end: source.to - source.to % step })
  const all = data?.resultType === 'scalar' ? [{ metric: {}, value: data.result }] : (data?.result ?? [])
  return all.map((s) => ({ labels: s.metric, points: (s.values ?? [s.value]).map(([t, v]) => [t * 1000, Number(v.replace('Inf', 'Infinity'))]) }))
}

function toFrames(target, refId, series, valueName) {
  const frame = (points, labelFields, value) => grafana.toDataFrame({
    refId,
    fields: [{ name: 'Time', type: 'time', values: points.map((p) => p[0]) }, ...labelFields, { type: 'number', values: points.map((p) => p[1]), ...value }],
  })
  if (target.format !== 'table') {
    const legend = (labels) => (target.legendFormat && target.legendFormat !== '__auto' ? grafana.renderLegendFormat(target.legendFormat, labels) : undefined)
    return series.map(({ labels, points }) => frame(points, [], { name: 'Value', labels, config: { displayNameFromDS: legend(labels) } }))
  }
  const names = [...new Set(series.flatMap((s) => Object.keys(s.labels)))].sort()
  const fields = names.map((name) => ({ name, type: 'string', values: series.flatMap((s) => s.points.map(() => s.labels[name] ?? '')) }))
  return series.length > 0 ? [frame(series.flatMap((s) => s.points), fields, { name: valueName })] : []
}

// framesOf returns what Grafana's Prometheus data source gives a panel.
export async function framesOf(panel, variables, source) {
  const targets = (panel.targets ?? []).map((target, i) => ({ refId: String.fromCharCode(65 + i), ...target })).filter((t) => t.expr && !t.hide)
  const results = await Promise.all(targets.map((target) => runTarget(panel, target, variables, source)))
  return targets.flatMap((t, i) => toFrames(t, t.refId, results[i], targets.length > 1 ? `Value #${t.refId}` : 'Value'))
}
