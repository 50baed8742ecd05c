// The explore page: from a job or a search to small graphs, and from a graph to its labels.

import { useMemo, useRef, useState } from 'preact/hooks'
import { get, queryInstant, type Series } from '../../shared/api'
import { count, counted, visible } from '../../shared/format'
import { useData, useLookup } from '../../shared/load'
import { breakable, Card, Problem, Warnings } from '../../shared/parts'
import { pushRoute, replaceRoute, type Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import { describe, relatives, type Described } from './catalog'
import './explore.css'
import { Filter } from './filter'
import { Grid } from './grid'
import { MetricView } from './metric'
import { PeriodFields } from './period'
import { list } from './picture'
import { decode, encode, narrowing, noMetric, type Place } from './place'
import { Descriptions } from './tile'

const shownMax = 200 // jobs
const undescribed: Described = {}

export function ExplorePage({ route }: { route: Route }) {
  const [place, setPlace] = useState(() => decode(route.parameters))
  useChange(route, () => setPlace(decode(route.parameters)))
  const go = (change: Partial<Place>, write = pushRoute) => {
    setPlace({ ...place, ...change })
    write('explore', encode({ ...place, ...change }))
  }
  const { job, search, metric, range, end, filter } = place
  const jobs = useData(`jobs ${range} ${end}`, (signal) => list('job', {}, place, signal))
  const described = useLookup('metadata', (signal) => get<Described>('metadata', {}, signal))
  const atStart = !job && !search && !metric && !place.all && !place.prefix && (jobs.data ? jobs.data.length > 0 : !jobs.error)
  const content = useRef<HTMLDivElement>(null)
  const enter = (e: KeyboardEvent) => {
    if (e.key !== 'ArrowDown') return
    e.preventDefault()
    content.current?.querySelector<HTMLElement>('li button')?.focus()
  }
  return (
    <div class="explore">
      <div class="toolbar">
        <select aria-label="Job" value={job} onChange={(e) => go({ job: e.currentTarget.value, ...noMetric, prefix: '', all: false })}>
          <option value="">all jobs</option>
          {[...new Set([job, ...(jobs.data ?? [])])].filter(Boolean).map((j) => <option key={j} value={j}>{visible(j)}</option>)}
        </select>
        <input type="search" placeholder="Find a metric by name or help" aria-label="Find a metric" value={search}
          ref={focusOnce} onInput={(e) => go({ search: e.currentTarget.value, ...noMetric, prefix: '' }, metric ? pushRoute : replaceRoute)} onKeyDown={enter} />
        <PeriodFields period={place} onGo={go} />
        <Filter place={place} onGo={go} />
      </div>
      <Problem error={jobs.error ?? described.error} />
      <div ref={content}>
        {atStart ? <><Warnings all={jobs.warnings} /><Jobs names={jobs.data} onPick={(j) => go({ job: j, all: j === '' })} /></> : (
          <Metrics key={JSON.stringify([job, range, end, filter])} place={place}
            described={described.error ? undescribed : described.data} lacks={described.warnings} onGo={go} />
        )}
      </div>
    </div>
  )
}

// On a phone the focus would bring up the keyboard.
const focusOnce = (field: HTMLInputElement | null) => void (matchMedia('(hover: hover)').matches && field?.focus())

function Jobs({ names, onPick }: { names?: string[]; onPick(job: string): void }) {
  const { data } = useData('up', (signal) => queryInstant('count_values by (job) ("up", up)', Date.now(), signal, 0, 'promql'))
  const targets = useMemo(() => {
    const all = new Map<string, { up: number; down: number }>()
    for (const { metric, value } of (data?.result ?? []) as Series[]) {
      const counts = all.get(metric.job) ?? { up: 0, down: 0 }
      counts[metric.up === '0' ? 'down' : 'up'] += Number(value![1])
      all.set(metric.job, counts)
    }
    return all
  }, [data])
  if (!names) return <p class="empty">Loading…</p>
  return (
    <Card title="Start from a job" aside={<button type="button" onClick={() => onPick('')}>All metrics</button>}>
      <ul class="jobs">
        {names.slice(0, shownMax).map((name) => {
          const t = targets.get(name)
          return (
            <li key={name}>
              <button type="button" onClick={() => onPick(name)}>
                <b>{breakable(name)}</b>
                <span class="note">{t ? counted(t.up + t.down, 'target') : name === 'varve' ? 'this server' : '\u00a0'}</span>
                {t && t.down > 0 && <em class="state down">{count(t.down)} down</em>}
              </button>
            </li>
          )
        })}
      </ul>
      {names.length > shownMax && <p class="note">The first {shownMax} of {count(names.length)}; the menu of jobs has all.</p>}
    </Card>
  )
}

interface MetricsProps { place: Place; described?: Described; lacks?: string[]; onGo(change: Partial<Place>): void }

// Metrics waits for the names and the metadata, since both decide how a metric is drawn.
function Metrics({ place, described, lacks = [], onGo }: MetricsProps) {
  const { metric } = place
  const { data, warnings = [], error } = useData('names', (signal) => list('__name__', narrowing({ ...place, labels: {} }), place, signal))
  const names = useMemo(() => new Set(data), [data])
  const all = useMemo(() => (described ? [...names].map((name) => describe(name, described, names)) : []), [names, described])
  if ((!data && !error) || !described) return <p class="empty">Loading…</p>
  return (
    <Descriptions.Provider value={described}>
      <Problem error={error} />
      {!metric && <Warnings all={[...new Set([...warnings, ...lacks])]} />}
      {metric && (
        <MetricView key={encode(place).toString()} place={place} metric={describe(metric, described, names)} relatives={relatives(metric, names)} onGo={onGo} />
      )}
      {data && <Grid place={place} all={all} onGo={onGo} />}
    </Descriptions.Provider>
  )
}
