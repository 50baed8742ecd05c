// Has @grafana/data compute what a panel shows: its transformations, overrides, reducers, units, mappings and colours.
import { grafana } from './queries.mjs'

const theme = grafana.createTheme()
const same = (text) => text
// Grafana removes the bound of the first threshold when it loads a panel. A file has null there, or 0, or nothing.
const withBase = (thresholds) => thresholds?.steps && { ...thresholds, steps: thresholds.steps.map((step, i) => (i === 0 ? { ...step, value: -Infinity } : step)) }
const processors = { thresholds: withBase, displayName: grafana.displayNameOverrideProcessor } // Later overrides see the new name.
const settings = 'unit decimals min max displayName noValue thresholds mappings color custom.hidden custom.hideFrom.viz custom.cellOptions custom.displayMode'
const fieldConfigRegistry = new grafana.FieldConfigOptionsRegistry(() => settings.split(' ').map((id) => ({
  id, name: id, path: id.replace('custom.', ''), isCustom: id.startsWith('custom.'), process: processors[id] ?? same,
  shouldApply: (field) => field.type !== 'time',
})))

const oldReducers = { min: 'min', max: 'max', avg: 'mean', current: 'lastNotNull', total: 'sum' }
const oldSteps = (bounds, colours) => ({ mode: 'absolute', steps: [-Infinity, ...bounds.filter(String)].slice(0, colours.length).map((v, i) => ({ value: Number(v), color: colours[i] })) })
const override = (pattern, values) =>
  ({ matcher: { id: pattern?.startsWith('/') ? 'byRegexp' : 'byName', options: pattern }, properties: Object.entries(values).map(([id, value]) => ({ id, value })) })

// modernize rewrites the panel types before Grafana 7. The library has no part for that, apart from the mappings.
function modernize(p) {
  if (p.type === 'graph') {
    const calcs = Object.keys(oldReducers).filter((name) => p.legend?.values && p.legend[name]).map((name) => oldReducers[name])
    const overrides = (p.seriesOverrides ?? []).filter((o) => o.yaxis === 2).map((o) => override(o.alias, { unit: p.yaxes[1].format }))
    return { ...p, type: 'timeseries', options: { legend: { calcs, showLegend: p.legend?.show } }, fieldConfig: { defaults: { unit: p.yaxes?.[0].format, decimals: p.decimals }, overrides } }
  }
  if (p.type === 'singlestat' || p.type === 'grafana-piechart-panel') {
    const coloured = (p.colorValue || p.colorBackground || p.gauge?.show) && p.thresholds
    const defaults = { unit: p.format, decimals: p.decimals, mappings: grafana.convertOldAngularValueMappings(p), thresholds: coloured ? oldSteps(p.thresholds.split(','), p.colors) : undefined }
    return { ...p, type: 'stat', options: { reduceOptions: { calcs: [oldReducers[p.valueName ?? 'avg'] ?? p.valueName] } }, fieldConfig: { defaults } }
  }
  if (p.type.startsWith('table') && p.styles) {
    const overrides = p.styles.toReversed().map((s) => override(s.pattern, {
      unit: s.type === 'number' ? s.unit : undefined, decimals: s.type === 'number' ? s.decimals : undefined, displayName: s.alias || undefined,
      mappings: s.type === 'string' && s.valueMaps ? grafana.convertOldAngularValueMappings(s) : undefined, 'custom.hidden': s.type === 'hidden',
      'custom.displayMode': s.colorMode && 'color-text', thresholds: s.colorMode ? oldSteps(s.thresholds, s.colors) : undefined,
    }))
    return { ...p, type: 'table', transformations: [{ id: 'merge' }], fieldConfig: { overrides } }
  }
  const mappings = p.fieldConfig?.defaults?.mappings?.flatMap((m) =>
    (m.options ? m : grafana.convertOldAngularValueMappings({ mappingType: m.type, valueMaps: [m], rangeMaps: [m] }))).filter(Boolean)
  return { ...p, fieldConfig: { ...p.fieldConfig, defaults: { ...p.fieldConfig?.defaults, mappings } } }
}

function transform(frames, { id, options, disabled }) {
  const found = Object.values(grafana.standardTransformers).find((t) => t.id === id || t.aliasIds?.includes(id))
  if (disabled) return frames
  if (!found) throw new Error(`the library lacks the transformation ${id}`)
  const stream = grafana.transformDataFrame([], frames).pipe(found.operator({ ...found.defaultOptions, ...options }, { interpolate: same }))
  return new Promise((next, error) => stream.subscribe({ next, error }))
}

function levelOf(colour) {
  if (!/^(#|rgb)/.test(colour)) return 'normal'
  const [red, green, blue] = grafana.colorManipulator.decomposeColor(colour).values
  const hue = Math.atan2(Math.sqrt(3) * (green - blue), 2 * red - green - blue) * 180 / Math.PI
  if (red - Math.min(green, blue) < 40 || hue < -25 || hue > 65) return 'normal'
  return hue < 17 ? 'bad' : 'warning'
}

const figure = (display, config, coloured) => ({
  text: grafana.formattedValueToString(display), numeric: display.numeric, unit: config.unit, decimals: config.decimals,
  level: coloured && !config.color?.mode?.startsWith('palette') ? levelOf(display.color) : 'normal',
})

// A graph without figures in its legend is judged by its last values, which Grafana shows in the tooltip.
function graphFigures(p, data) {
  const { calcs = [], showLegend, displayMode } = p.options?.legend ?? {}
  const inLegend = calcs.length > 0 && showLegend !== false && displayMode !== 'hidden'
  const reducers = inLegend ? calcs : ['lastNotNull']
  const fields = data.flatMap((frame) => frame.fields).filter((field) => field.type === 'number' && field.values.some(Number.isFinite))
  const figures = fields.flatMap((field) => reducers.map((way) => figure(field.display(grafana.reduceField({ field, reducers })[way]), field.config)))
  return { figures, lastOnly: !inLegend }
}

// Varve's tables have no column for the time or the metric's name.
function tableFigures([frame]) {
  const fields = frame.fields.filter((f) => f.type !== 'time' && f.name !== '__name__' && !f.config.custom?.hidden && !f.config.custom?.hideFrom?.viz)
  const coloured = ({ custom }) => /color|gauge|basic/.test(custom?.cellOptions?.type ?? custom?.displayMode)
  return {
    headings: fields.map((f) => grafana.getFieldDisplayName(f, frame)),
    figures: fields.flatMap((f, column) => Array.from(f.values, (value) => ({ ...figure(f.display(value), f.config, coloured(f.config)), column }))),
  }
}

// expectedOf returns nothing for a panel that writes no number, such as a heatmap.
export async function expectedOf(original, frames) {
  const p = modernize(original)
  for (const transformation of p.transformations ?? []) frames = await transform(frames, transformation)
  const context = { fieldConfig: { defaults: {}, overrides: [], ...p.fieldConfig }, replaceVariables: same, theme, timeZone: 'utc' }
  const data = grafana.applyFieldOverrides({ ...context, data: frames, fieldConfigRegistry })
  if (p.type === 'timeseries') return graphFigures(p, data)
  if (p.type === 'table') return tableFigures(data)
  if (!['stat', 'gauge', 'bargauge', 'piechart'].includes(p.type)) return undefined
  const coloured = p.type !== 'piechart' && p.options?.colorMode !== 'none'
  const values = grafana.getFieldDisplayValues({ ...context, data, reduceOptions: { calcs: ['lastNotNull'], ...p.options?.reduceOptions } })
  return { figures: values.map(({ display, field }) => figure(p.options?.textMode === 'name' ? { text: display.title, color: display.color } : display, field, coloured)) }
}
