// The graph of a panel: lines, stacked areas or a heatmap, on one time axis. It is
// loaded while the server answers.

import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import uPlot from 'uplot'
import { caption, valueText, type GraphLine } from './answers'
import { lineColour } from './colours'
import { lonePoints, stack, type Heatmap } from '../shared/data'
import { about, count, formatNumber, placesFor, seriesName, type Unit } from '../shared/format'
import type { Gap } from '../shared/gaps'
import { Legend, ShortLegend } from './legend'
import { axisEnds, axisMarks, enclosing, mirrored, styledLines, thresholdLines } from './looks'
import { MarkControls, MarkLayer, proposal, type Span } from './mark'
import { useOld } from '../shared/load'
import { sortRows } from '../shared/rows'
import { GapKey, Shading } from './shading'
import { formatTime } from '../shared/time'
import { traceLink, type Dot } from './traces'
import type { Drawing } from '../shared/route'
import type { Level, Look } from '../shared/view'

export const linesMax = 400

interface Props {
  times: number[]
  lines: GraphLine[]
  heat: Heatmap | null
  drawing: Drawing
  unit: Unit // of the left axis; lines of other units share the right one
  utc: boolean
  dark: boolean
  gaps: Gap[]
  exemplars?: Dot[]
  traceURL?: string
  threshold?: number
  look?: Look
  compact?: boolean // for a view: lower, and with a short legend if all lines have names
  overlay?: ComponentChildren // lies on the area between the axes, and has a line above it for labels
  onZoom(from: number, to: number): void
  onPan?(share: number): void
  onFilter?(index: number, label: string, value: string): void
  onExplain?(index: number, from: number, to: number): void // asks what changed in a marked range
}

// The marks of the time axis: seconds between them, their text, and the text that
// goes below at the start, a new year, a new day and a new minute.
const marks: uPlot.Axis.Values = [
  [365 * 86400, '{YYYY}', null, null, null, null, null, null, 1],
  [28 * 86400, '{YYYY}-{MM}', null, null, null, null, null, null, 1],
  [86400, '{MM}-{DD}', '\n{YYYY}', null, null, null, null, null, 1],
  [60, '{HH}:{mm}', '\n{YYYY}-{MM}-{DD}', null, '\n{YYYY}-{MM}-{DD}', null, null, null, 1],
  [1, '{HH}:{mm}:{ss}', '\n{YYYY}-{MM}-{DD}', null, '\n{YYYY}-{MM}-{DD}', null, null, null, 1],
  [0.001, '{ss}.{fff}', '\n{YYYY}-{MM}-{DD} {HH}:{mm}', null, null, null, '\n{HH}:{mm}', null, 1],
]

const powersOfTwo = Array.from({ length: 80 }, (_, i) => 2 ** (i - 20))

const height = (p: Props) => (p.compact ? 200 : 320)

const noDots: Dot[] = []

const cssColour = (name: string) => getComputedStyle(document.documentElement).getPropertyValue(name).trim()

// shade mixes the colours of a scale; share is between 0 and 1.
function shade(share: number, dark: boolean): string {
  const scale = dark
    ? [[13, 52, 64], [8, 145, 178], [250, 190, 60], [255, 247, 214]]
    : [[219, 242, 248], [96, 190, 216], [17, 110, 150], [38, 32, 92]]
  const at = Math.min(share, 0.999) * (scale.length - 1)
  const i = Math.floor(at)
  const mixed = scale[i].map((c, k) => Math.round(c + (scale[i + 1][k] - c) * (at - i)))
  return `rgb(${mixed.join(' ')})`
}

// placesByUnit says how many digits tell the values of each unit apart.
function placesByUnit(lines: GraphLine[]): Map<Unit, number> {
  return new Map([...new Set(lines.map((l) => l.unit))].map((unit) => {
    const all = lines.filter((l) => l.unit === unit).map((l) => l.summary)
    const [low, high] = [Math.min(...all.map((s) => s.min ?? Infinity)), Math.max(...all.map((s) => s.max ?? -Infinity))]
    return [unit, isFlat(low, high) ? 4 : placesFor(low, high)]
  }))
}

// isFlat reports values that differ by rounding errors at most, as those of a steady rate do.
const isFlat = (low: number, high: number) => high - low <= Math.abs(high) * 1e-11

// largest keeps the series with the highest peaks. Each expression gets an equal share.
function largest(lines: GraphLine[]): GraphLine[] {
  if (lines.length <= linesMax) return lines
  const expressions = [...new Set(lines.map((l) => l.index))]
  const share = linesMax / expressions.length / (lines.some((l) => l.earlier) ? 2 : 1)
  const ranked = sortRows(lines, true, ({ summary: s }) => (s.max === null ? null : Math.max(s.max, -s.min!)))
  const kept = new Set(expressions.flatMap((index) => [...new Set(ranked.filter((l) => l.index === index).map((l) => l.key))].slice(0, share)))
  return lines.filter((l) => kept.has(l.key))
}

// Each unit, each week and each side of the axis has a stack of its own.
const stackName = (line: GraphLine) => `${line.unit} ${line.earlier} ${line.mirror}`

// stacks gives hidden lines no room, so that the others stand on other values.
function stacks(lines: GraphLine[], hidden: Choice): GraphLine[] {
  const flattened = lines.map((l) => (hidden(l) ? { ...l, values: l.values.map((v) => v && 0) } : l))
  return [...new Set(lines.map(stackName))].flatMap((name) => stack(flattened.filter((l) => stackName(l) === name)))
}

function drawThreshold(u: uPlot, { value, level, scale }: { value: number; level: Level; scale: string }) {
  const { ctx, bbox } = u
  const y = u.valToPos(value, scale, true)
  if (y < bbox.top - 1 || y > bbox.top + bbox.height + 1) return // beyond a chosen end of the axis
  ctx.save()
  ctx.strokeStyle = cssColour(level === 'bad' ? '--bad' : '--accent-2')
  ctx.lineWidth = 2 * devicePixelRatio
  ctx.setLineDash([8 * devicePixelRatio, 5 * devicePixelRatio])
  ctx.beginPath()
  ctx.moveTo(bbox.left, y)
  ctx.lineTo(bbox.left + bbox.width, y)
  ctx.stroke()
  ctx.restore()
}

// drawHeat draws the cells of a heatmap; each is as wide as a step.
function drawHeat(u: uPlot, heat: Heatmap, times: number[], dark: boolean) {
  const { ctx } = u
  const step = times.length > 1 ? times[1] - times[0] : 1
  ctx.save()
  ctx.beginPath()
  ctx.rect(u.bbox.left, u.bbox.top, u.bbox.width, u.bbox.height)
  ctx.clip()
  heat.counts.forEach((row, i) => {
    // Whole pixels: cells neither overlap nor let the ground shine through.
    const top = Math.round(u.valToPos(i + 1, 'y', true))
    const bottom = Math.round(u.valToPos(i, 'y', true))
    row.forEach((n, j) => {
      if (n <= 0) return
      ctx.fillStyle = shade(Math.sqrt(n / heat.top), dark)
      const left = Math.round(u.valToPos(times[j] - step / 2, 'x', true))
      const right = Math.round(u.valToPos(times[j] + step / 2, 'x', true))
      ctx.fillRect(left, top, Math.max(1, right - left), Math.max(1, bottom - top))
    })
  })
  ctx.restore()
}

// Mark is an exemplar with the scale that it is drawn on.
interface Mark extends Dot { scale: string }

function drawDots(u: uPlot, list: Mark[], heat: Heatmap | null) {
  const { ctx } = u
  ctx.save()
  ctx.fillStyle = cssColour('--accent-2')
  ctx.strokeStyle = cssColour('--panel')
  ctx.setLineDash([])
  for (const d of list) {
    const x = u.valToPos(d.time, 'x', true)
    const y = u.valToPos(heat ? place(heat, d.value) : d.value, d.scale, true)
    if (x < u.bbox.left || x > u.bbox.left + u.bbox.width || y < u.bbox.top || y > u.bbox.top + u.bbox.height) continue
    const r = 4 * devicePixelRatio
    ctx.beginPath()
    ctx.moveTo(x, y - r)
    ctx.lineTo(x + r, y)
    ctx.lineTo(x, y + r)
    ctx.lineTo(x - r, y)
    ctx.closePath()
    ctx.fill()
    ctx.stroke()
  }
  ctx.restore()
}

// place finds a value between the bounds of a heatmap, whose rows are equally high.
function place(heat: Heatmap, v: number): number {
  const i = heat.bounds.findIndex((b) => b >= v)
  if (i <= 0) return i === 0 ? 0 : heat.bounds.length - 1
  const [lower, upper] = [heat.bounds[i - 1], heat.bounds[i]]
  return Number.isFinite(upper) && Number.isFinite(lower) ? i - 1 + (v - lower) / (upper - lower) : i - 0.5
}

type Choice = (line: GraphLine) => boolean

// valueScale spans the lines and some further values: exemplars, a threshold.
function valueScale(further: number[], stacked: boolean, limits: Look = {}): uPlot.Scale {
  const ends = (min: number | null, max: number | null): [number, number] => {
    const [lo, hi] = [further.reduce((a, b) => Math.min(a, b), min ?? 0), further.reduce((a, b) => Math.max(a, b), max ?? 1)]
    if (lo === hi && lo === 0) return [0, 1]
    if (stacked && lo >= 0) return [0, hi * 1.08]
    if (stacked && hi <= 0) return [lo * 1.08, 0]
    // An axis that begins far below a steady line needs room above it in proportion.
    const from = Math.min(lo, limits.min ?? limits.soft_min ?? lo)
    const flat = isFlat(from, hi)
    const [low, high] = uPlot.rangeNum(flat ? hi : from, hi, { min: { pad: 0.08, soft: 0, mode: 3 }, max: { pad: 0.08, soft: 0, mode: 3 } })
    return flat ? [low!, high!] : enclosing([low!, high!], from, hi)
  }
  return { range: (_u, min, max) => axisEnds(ends(min, max), limits) }
}

// halfDatePixels is how far the date below a mark at either end of the time axis juts out.
const halfDatePixels = 36

function valueAxis(unit: Unit, narrow: boolean): uPlot.Axis {
  const line = { stroke: cssColour('--line'), width: 1 }
  return {
    stroke: cssColour('--muted'), grid: line, ticks: { ...line, show: !narrow },
    ...(unit === 'bytes' || unit === 'bytespersecond' ? { incrs: powersOfTwo } : {}),
    splits: (_u, _axis, low, high, step) => axisMarks(low, high, step),
    values: (_u, splits) => splits.map((v) => formatNumber(v, unit, placesFor(splits[0], splits[splits.length - 1]))),
    // As wide as its longest text and, where there is room, as those of the graphs above and below.
    size: (_u, texts) => {
      const longest = 7.5 * Math.max(0, ...(texts ?? []).map((t) => t?.length ?? 0))
      return narrow ? Math.max(halfDatePixels, 8 + longest) : Math.max(74, 18 + longest)
    },
  }
}

const dotPixels = 5

// dotPlaces has the points without a neighbour, and those of lines that would be shorter than two dots, and so fainter than one.
function dotPlaces(u: uPlot, index: number): number[] | null {
  const stepPixels = u.bbox.width / uPlot.pxRatio / u.data[0].length
  const places = lonePoints(u.data[index], Math.ceil(2 * dotPixels / stepPixels))
  return places.length > 0 ? places : null
}

// options are uPlot's; blank tells the lines that keep their place without being seen.
function options(p: Props, drawn: GraphLine[], blank: Choice, list: Mark[], width: number, setCursor: (i: number | null, u: uPlot) => void): uPlot.Options {
  const muted = cssColour('--muted')
  const gridColour = cssColour('--line')
  const heat = p.drawing === 'heatmap' ? p.heat : null
  const bound = (i: number) => (heat && heat.bounds[i] !== undefined ? about(heat.bounds[i], p.unit) : '')
  const stacked = p.drawing === 'stacked'
  const narrow = width < 500
  const otherUnits = [...new Set(drawn.map((l) => l.unit))].filter((unit) => unit !== p.unit)
  const [firstDay, lastDay] = [p.times[0], p.times.at(-1)!].map((t) => formatTime(t * 1000, p.utc).slice(0, 10))
  const thresholds = (heat ? [] : thresholdLines(drawn, p.look)).map((t) => ({ ...t, scale: t.unit === p.unit ? 'y' : 'right' }))
  if (p.threshold !== undefined) thresholds.push({ value: p.threshold, level: 'bad', unit: p.unit, scale: 'y' })
  const marked = (scale: string) => [...list, ...thresholds].filter((d) => d.scale === scale).map((d) => d.value)
  return {
    width, height: height(p),
    padding: [p.overlay ? 20 : 10, otherUnits.length > 0 ? 0 : lastDay === firstDay ? 22 : halfDatePixels, 0, 0],
    tzDate: (t) => (p.utc ? uPlot.tzDate(new Date(t * 1000), 'Etc/UTC') : new Date(t * 1000)),
    cursor: { sync: { key: 'varve', setSeries: false }, drag: { x: true, y: false, setScale: false }, focus: { prox: 24 }, points: { size: 7 } },
    focus: { alpha: 0.25 },
    legend: { show: false },
    scales: {
      x: { time: true, range: [p.times[0], p.times[p.times.length - 1]] },
      y: heat ? { range: [0, heat.counts.length] } : valueScale(marked('y'), stacked, p.look),
      right: valueScale(marked('right'), stacked),
    },
    axes: [
      { stroke: muted, values: marks, space: 70, grid: { show: !heat, stroke: gridColour, width: 1 }, ticks: { stroke: gridColour, width: 1 } },
      {
        ...valueAxis(p.unit, narrow),
        ...(heat && {
          grid: { show: false },
          splits: () => { const every = Math.ceil(heat.bounds.length / 12); return heat.bounds.map((_, i) => i).filter((i) => i % every === 0) },
          values: (_u: uPlot, splits: number[]) => splits.map(bound),
        }),
      },
      ...(otherUnits.length > 0 ? [{ ...valueAxis(otherUnits.length === 1 ? otherUnits[0] : 'short', narrow), scale: 'right', side: 1, grid: { show: false } }] : []),
    ],
    series: [
      {},
      ...drawn.map((line): uPlot.Series => ({
        label: line.name, scale: line.unit === p.unit ? 'y' : 'right', stroke: blank(line) ? 'transparent' : lineColour(line, p.dark), width: 1.5, spanGaps: false,
        dash: line.earlier ? [4 * devicePixelRatio, 4 * devicePixelRatio] : undefined,
        fill: stacked && !line.earlier ? (blank(line) ? 'transparent' : lineColour(line, p.dark) + '44') : undefined,
        points: { show: false, filter: dotPlaces, size: dotPixels, width: 0, fill: blank(line) ? 'transparent' : lineColour(line, p.dark) },
      })),
    ],
    bands: stacked ? drawn.flatMap((line, i) => (i > 0 && !line.earlier && stackName(line) === stackName(drawn[i - 1]) ? [{ series: [i + 1, i] as [number, number] }] : [])) : undefined,
    hooks: {
      drawClear: heat ? [(u) => drawHeat(u, heat, p.times, p.dark)] : [],
      draw: [(u) => {
        if (list.length > 0) drawDots(u, list, heat)
        for (const threshold of thresholds) drawThreshold(u, threshold)
      }],
      setCursor: [(u) => setCursor(u.cursor.left !== undefined && u.cursor.left >= 0 ? (u.cursor.idx ?? null) : null, u)],
      setSelect: [(u) => {
        if (u.select.width > 4) p.onZoom(u.posToVal(u.select.left, 'x'), u.posToVal(u.select.left + u.select.width, 'x'))
        u.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false)
      }],
    },
  }
}

// Tip is what the cursor is at: a step, the series or the row of a heatmap nearest to it.
interface Tip { index: number; x: number; row: number; line?: GraphLine; right: boolean; dot: Dot | null }

// expressionTags names each of several expressions by its letter, or by its first line if a style names the lines.
function expressionTags(lines: GraphLine[]): [number, string][] {
  const firsts = [...new Map(lines.toReversed().map((l) => [l.index, l])).values()].toReversed()
  const named = (first: GraphLine) => first.brief + (lines.some((l) => l.index === first.index && l.key !== first.key) ? ' and others' : '')
  return firsts.map((l) => [l.index, l.tag || (firsts.length > 1 ? named(l) : '')])
}

// dotAt finds the exemplar under the cursor.
function dotAt(u: uPlot, list: Mark[], heat: Heatmap | null): Dot | null {
  const { left = -1, top = -1 } = u.cursor
  let [found, best]: [Dot | null, number] = [null, 10]
  for (const d of list) {
    const far = Math.hypot(u.valToPos(d.time, 'x') - left, u.valToPos(heat ? place(heat, d.value) : d.value, d.scale) - top)
    if (far < best) [found, best] = [d, far]
  }
  return found
}

function tipAt(u: uPlot, index: number, drawn: GraphLine[], hidden: Choice, dot: Dot | null): Tip {
  const top = u.cursor.top ?? 0
  const distances = drawn.map((l, k) => (l.values[index] === null || hidden(l) ? Infinity : Math.abs(u.valToPos(l.values[index], u.series[k + 1].scale!) - top)))
  const x = u.valToPos(u.data[0][index], 'x') + u.bbox.left / devicePixelRatio
  return { index, x, row: Math.floor(u.posToVal(top, 'y')), line: drawn[distances.indexOf(Math.min(...distances))], right: x > u.width / 2, dot }
}

// usePlot draws into the element that gets host.
function usePlot(p: Props, shown: GraphLine[], hidden: Choice) {
  const host = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  const [tip, setTip] = useState<Tip | null>(null)
  const [box, setBox] = useState<Record<string, number>>({}) // the area within the axes
  const heat = p.drawing === 'heatmap' ? p.heat : null
  const stacked = p.drawing === 'stacked'
  const drawn = useMemo(() => (heat ? [] : stacked ? stacks(shown, hidden) : shown).map(mirrored), [shown, heat, stacked && hidden])
  const exemplars = p.exemplars ?? noDots
  const cursor = useRef({ left: -1, top: -1 })
  const isHidden = useRef(hidden)
  isHidden.current = hidden
  const hideLines = () => drawn.forEach((line, k) => { if (!stacked && plot.current!.series[k + 1].show === hidden(line)) plot.current!.setSeries(k + 1, { show: !hidden(line) }) })

  useEffect(() => {
    const element = host.current!
    const units = new Set(drawn.map((l) => l.unit))
    const list = exemplars.map((d) => ({ ...d, scale: d.unit !== p.unit && units.has(d.unit) ? 'right' : 'y' }))
    // A layer of zeros would draw the edge of the layer below it in its own colour.
    const covers = (line: GraphLine) => line.summary.min === 0 && line.summary.max === 0 && line.values.some(Boolean)
    const blank = (line: GraphLine) => stacked && (hidden(line) || covers(line))
    const setCursor = (i: number | null, u: uPlot) => setTip(i !== null && element.matches(':hover') ? tipAt(u, i, drawn, isHidden.current, dotAt(u, list, heat)) : null)
    const data = [p.times, ...drawn.map((l) => l.values)] as uPlot.AlignedData
    const settings = options(p, drawn, blank, list, element.clientWidth, setCursor)
    settings.hooks!.setSize = [({ bbox }) => setBox(Object.fromEntries(Object.entries(bbox).map(([side, n]) => [side, n / uPlot.pxRatio])))]
    const u = new uPlot(settings, data, element)
    plot.current = u
    hideLines()
    // New values come below a cursor that stays where it is.
    if (element.matches(':hover') && cursor.current.left >= 0) u.setCursor(cursor.current)
    const resized = new ResizeObserver(() => u.setSize({ width: element.clientWidth, height: height(p) }))
    resized.observe(element)
    const wheel = (e: WheelEvent) => {
      if (!e.shiftKey || !p.onPan) return
      e.preventDefault()
      p.onPan(Math.sign(e.deltaY || e.deltaX) * 0.25)
    }
    element.addEventListener('wheel', wheel, { passive: false })
    return () => {
      cursor.current = { left: u.cursor.left ?? -1, top: u.cursor.top ?? -1 }
      element.removeEventListener('wheel', wheel)
      resized.disconnect()
      u.destroy()
      setTip(null)
    }
  }, [p.times, drawn, p.unit, p.utc, p.dark, p.threshold, p.look?.styles, heat, exemplars, !p.overlay, p.look?.min, p.look?.max, p.look?.soft_min, p.look?.soft_max])
  useEffect(hideLines, [hidden])
  return { host, tip, heat, box }
}

export function Chart(p: Props) {
  const [picked, setPicked] = useState<string[]>([])
  const lines = useMemo(() => styledLines(p.lines, p.look), [p.lines, p.look?.styles, p.look?.series])
  const shown = useMemo(() => largest(lines), [lines])
  const places = useMemo(() => placesByUnit(shown), [shown])
  // A series that was picked from an earlier answer hides nothing once it is gone.
  const only = useMemo(() => picked.filter((key) => shown.some((l) => l.key === key)), [picked, shown])
  const hidden = useMemo((): Choice => (line) => only.length > 0 && !only.includes(line.key), [only])
  const unit = lines.length < p.lines.length ? (lines[0]?.unit ?? p.unit) : p.unit // A hidden line leaves the left axis to the next one.
  const { host, tip, heat, box } = usePlot({ ...p, unit }, shown, hidden)
  const old = useOld()
  const [span, setSpan] = useState<Span | null>(null)
  const toggle = ({ key }: GraphLine, add: boolean) => {
    if (add) setPicked(only.includes(key) ? only.filter((other) => other !== key) : [...only, key])
    else setPicked(only.length === 1 && only[0] === key ? [] : [key])
  }
  const columns = p.look?.legend?.length ? p.look.legend : undefined
  const Key = p.compact && !columns && shown.every((l) => l.named) ? ShortLegend : Legend
  // The legend is not drawn again while the cursor moves.
  const legend = useMemo(() => (
    <Key lines={shown} columns={columns} places={places} dark={p.dark} hidden={hidden} onToggle={toggle} onFilter={p.onFilter} />
  ), [hidden, columns, p.dark, p.onFilter])
  const trace = traceLink(p.traceURL ?? '', tip?.dot?.trace ?? '')
  return (
    <div class="chart">
      <div class={trace ? 'plot linked' : 'plot'} ref={host} onClick={() => trace && open(trace, '_blank', 'noopener,noreferrer')}>
        {tip && <Tooltip tip={tip} lines={shown} hidden={hidden} heat={heat} times={p.times} unit={p.unit} places={places} utc={p.utc} dark={p.dark} linked={trace !== ''} />}
        {span && <MarkLayer times={p.times} span={span} onSpan={setSpan} box={box} />}
        {(p.gaps.length > 0 || p.overlay) && <Shading gaps={p.gaps} times={p.times} box={box}>{p.overlay}</Shading>}
      </div>
      {p.gaps.length > 0 && <GapKey gaps={p.gaps} times={p.times} utc={p.utc} />}
      {p.onExplain && p.times.length > 2 && (
        <div class="toolbar slim">
          <button type="button" disabled={old} aria-expanded={span !== null} onClick={() => setSpan(span ? null : proposal(p.times))}>What changed?</button>
          {span && <span class="note">Drag across the graph, or move the sliders, to mark the range that looks wrong.</span>}
          {span && !old && <MarkControls times={p.times} span={span} onSpan={setSpan} utc={p.utc} tags={expressionTags(p.lines)}
            onFind={(index) => p.onExplain!(index, ...span)} />}
        </div>
      )}
      {heat ? <Scale top={heat.top} dark={p.dark} /> : legend}
      {lines.length > shown.length && !heat && <p class="note">The {shown.length} largest of {count(lines.length)} series are drawn; the table has all.</p>}
    </div>
  )
}

// Scale says what the colours of a heatmap mean.
function Scale({ top, dark }: { top: number; dark: boolean }) {
  const stops = [0, 1, 2, 3].map((i) => shade(i / 3, dark)).join(', ')
  return <p class="note scale"><span>0</span><i style={{ background: `linear-gradient(90deg, ${stops})` }} /><span>{about(top, 'short')} or more in a cell</span></p>
}

// around is how many rows of a heatmap are told above and below the cursor.
const around = 5

interface TooltipProps { tip: Tip; lines: GraphLine[]; hidden: Choice; heat: Heatmap | null; times: number[]; unit: Unit; places: Map<Unit, number>; utc: boolean; dark: boolean; linked: boolean }

function Tooltip({ tip, lines, hidden, heat, times, unit, places, utc, dark, linked }: TooltipProps) {
  const rows: { key: string; colour: string; value: string; strong: boolean }[] = []
  if (heat) {
    const at = tip.row
    for (let i = Math.min(at + around, heat.counts.length - 1); i >= Math.max(0, at - around); i--) {
      const n = heat.counts[i][tip.index]
      if (n > 0 || i === at) rows.push({ key: `${formatNumber(heat.bounds[i], unit)} to ${formatNumber(heat.bounds[i + 1], unit)}`, colour: n > 0 ? shade(Math.sqrt(n / heat.top), dark) : 'transparent', value: formatNumber(n, 'short'), strong: i === at })
    }
  } else {
    const near = lines
      .map((line) => ({ line, strong: line.key === tip.line?.key, v: line.values[tip.index] }))
      .filter((r) => r.v !== null && r.v !== undefined && !hidden(r.line))
    near.sort((a, b) => Number(b.strong) - Number(a.strong) || b.v! - a.v!)
    for (const r of near.slice(0, 12)) rows.push({ key: caption(r.line), colour: lineColour(r.line, dark), value: valueText(r.line, r.v, places.get(r.line.unit)), strong: r.strong })
    if (near.length > 12) rows.push({ key: `and ${near.length - 12} more`, colour: 'transparent', value: '', strong: false })
  }
  return (
    <div class="tip" style={tip.right ? { right: `calc(100% - ${tip.x - 14}px)` } : { left: `${tip.x + 14}px` }}>
      <time>{formatTime(times[tip.index] * 1000, utc)}</time>
      {tip.dot && <div class="exemplar"><i /><span>{seriesName(tip.dot.series)}{'\n'}{seriesName(tip.dot.labels)}{linked && '\nA click opens the trace.'}</span><b>{formatNumber(tip.dot.value, tip.dot.unit)}</b></div>}
      {rows.map((r) => (
        <div key={r.key} class={r.strong ? 'strong' : ''}>
          <i style={{ background: r.colour }} />
          <span>{r.key}</span>
          <b>{r.value}</b>
        </div>
      ))}
    </div>
  )
}
