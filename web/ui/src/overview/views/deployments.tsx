// Finds deployments in the series of one expression, and marks them on the graphs of a view.

import type { Range } from '../../graph/answers'
import type { Series } from '../../shared/api'
import { telling } from '../../shared/data'
import { beginning, counted, visible } from '../../shared/format'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'

const marksMax = 50

// Deployment has a time in seconds, and the names of all that changed at that step.
export interface Deployment { time: number; names: string[] }

// findDeployments takes a changed value, a new series, and a series that returns in the place of another.
// The start of all samples is none, nor is a series that returns after failed scrapes.
export function findDeployments(all: Series[], step: number): Deployment[] {
  const start = Math.min(...all.map((s) => s.values?.[0][0] ?? Infinity))
  const differing = telling(all.map((s) => s.metric))
  const replaced = ({ metric: { job, instance } }: Series, from: number, to: number) =>
    all.some((s) => s.metric.job === job && s.metric.instance === instance && s.values?.some(([time]) => time > from && time < to))
  const found = new Map<number, Set<string>>()
  for (const s of all) {
    const name = (s.metric.version ? ['job', 'version'] : differing).map((label) => s.metric[label]).filter(Boolean).join(' ') || s.metric.job || ''
    s.values?.forEach(([time, value], i, points) => {
      const [before, old] = points[i - 1] ?? []
      const deployed = i === 0 ? time > start : value !== old || (time - before > 1.5 * step && replaced(s, before, time))
      if (deployed) found.set(time, (found.get(time) ?? new Set<string>()).add(name))
    })
  }
  return [...found].map(([time, names]) => ({ time, names: [...names] })).sort((a, b) => a.time - b.time)
}

const caption = ({ names }: Deployment, max: number) => beginning(visible(names.join(', ')), max)

// DeploymentLines gives each name the room up to the next line.
export function DeploymentLines({ all, range }: { all: Deployment[]; range: Range }) {
  const place = (d?: Deployment) => (d ? (100 * (d.time * 1000 - range.from)) / (range.to - range.from) : 100)
  return all.slice(-marksMax).map((d, i, drawn) => (
    <div key={d.time} class="deployment" style={{ left: `min(${place(d)}%, 100% - 2px)`, right: `${100 - place(drawn[i + 1])}%` }}><small>{caption(d, 40)}</small></div>
  ))
}

export function DeploymentList({ all, word }: { all: Deployment[]; word: string }) {
  const [utc] = useUTC()
  if (all.length === 0) return <p class="deployments note">No {word} in this range.</p>
  return (
    <details class="deployments note">
      <summary>{counted(all.length, word)}{all.length > marksMax && `, the last ${marksMax}`} marked by dashed lines</summary>
      <ul>{all.slice(-marksMax).map((d) => <li key={d.time}><time>{formatTime(d.time * 1000, utc)}</time> {caption(d, 200)}</li>)}</ul>
    </details>
  )
}
