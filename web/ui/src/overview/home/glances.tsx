// The live graphs of Home. They are plain SVG, so the page needs neither the chart's code nor the parser.

import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { colour } from '../../graph/colours'
import { band } from '../../graph/shading'
import { area, dots, path } from '../../metrics/explore/path'
import { about, count, visible, type Unit } from '../../shared/format'
import { isOutage, useData, useLookup } from '../../shared/load'
import { breakable, Problem, Warnings } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { chooseSubjects, seriesMax, type Subject } from './subjects'
import { inventory, loadTrend, stepSeconds, trimmed, type Trend } from './trend'
import './glances.css'

const chooseEveryMs = 120000
const emptyEveryMs = 10000 // A new server stores its first samples within seconds.

// Glances shows its children until it knows its graphs, and then tells their number.
export function Glances({ children, onChosen }: { children: ComponentChildren; onChosen(graphs: number): void }) {
  const { data, error, again } = useLookup('subjects', async (signal) => ({ data: await chooseSubjects(inventory(signal)) }), chooseEveryMs)
  useEffect(() => {
    if (data) onChosen(data.length)
    if (data?.length !== 0) return
    const timer = setTimeout(again, emptyEveryMs)
    return () => clearTimeout(timer)
  }, [data])
  if (data) return <>{data.map((subject) => <Glance key={subject.title} subject={subject} />)}</>
  return error ? <p class="warning">The graphs did not load: {visible(error.message)}</p> : <>{children}</>
}

// A count is exact, so that 4,999 targets of 5,000 do not read as all.
function figure(value: number | null, unit: Unit): string {
  if (value === null) return '–'
  const isCount = unit === 'short' && Number.isInteger(value) && Math.abs(value) < 1e7
  return isCount ? count(value) : about(value, unit)
}

function Glance({ subject }: { subject: Subject }) {
  const { title, link, unit, series } = subject
  const tooLarge = series > seriesMax
  const load = async (signal: AbortSignal) => ({ data: trimmed(await loadTrend(subject, signal)) })
  const { data: trend, error } = useData(tooLarge ? undefined : JSON.stringify(subject.lines ?? title), load, stepSeconds * 1000)
  const [pointed, setPointed] = useState<number>()
  let blank = trend ? 'No values yet' : ''
  if (tooLarge) blank = `Open the graph to read its ${count(series)} series.`
  if (error) blank = isOutage(error) ? 'Not loaded' : `The query failed: ${visible(error.message)}`
  return (
    <section class="card glance" aria-label={`Graph: ${visible(title)}`}>
      <a href={link}>
        <h2>{breakable(title)}</h2>
        <p class="readings">
          {trend?.lines.map(({ name, values }, i) => (
            <span key={name}><b>{figure(values.at(pointed ?? -1) ?? null, unit)}</b> <span><i style={{ background: colour(i, false) }} />{name}</span></span>
          ))}
        </p>
        {trend?.lines.length ? <Drawing trend={trend} unit={unit} pointed={pointed} onPoint={setPointed} /> : <p class="blank note">{blank}</p>}
      </a>
      {!!trend?.lines.length && <Problem error={error} />}
      {trend && trend.warnings.length > 0 && (
        <details><summary>{trend.gaps.length > 0 ? 'Samples may be missing' : 'Warning'}</summary><Warnings all={trend.warnings} /></details>
      )}
    </section>
  )
}

interface DrawingProps { trend: Trend; unit: Unit; pointed?: number; onPoint(index?: number): void }

function Drawing({ trend: { times, lines, gaps }, unit, pointed, onPoint }: DrawingProps) {
  const [utc] = useUTC()
  const values = lines.flatMap((line) => line.values).filter((v) => v !== null)
  const peak = values.length > 0 ? Math.max(...values) : null
  const low = Math.min(0, ...values)
  const high = Math.max(unit === 'ratio' ? 1 : 0, ...values) || Number(low === 0) // A line of zeros lies at the bottom.
  const last = times.length - 1
  const clock = (i: number) => formatTime(times[Math.min(i, last)] * 1000, utc).slice(11, 16)
  const point = (e: PointerEvent) => {
    const { left, width } = (e.currentTarget as Element).getBoundingClientRect()
    onPoint(Math.round((last * (e.clientX - left)) / width))
  }
  return (
    <>
      <div class="trend" onPointerMove={point} onPointerLeave={() => onPoint()}>
        {gaps.map((g, i) => {
          const at = band(g, times)
          return at && <i key={i} class={`hatched ${g.state}`} style={{ left: `${at.left}%`, width: `${at.width}%` }} />
        })}
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          <path d={area(lines[0].values, low, high)} fill="var(--accent-soft)" />
          {lines.map((line, i) => <path key={i} d={path(line.values, low, high)} fill="none" stroke={colour(i, false)} />)}
          {lines.map((line, i) => <path key={i} class="dot" d={dots(line.values, low, high, pointed ?? last)} stroke={colour(i, false)} />)}
        </svg>
      </div>
      <p class="axis"><span>{clock(0)}</span><span>{pointed === undefined ? `max ${figure(peak, unit)}` : `at ${clock(pointed)}`}</span><span>{clock(last)}</span></p>
    </>
  )
}
