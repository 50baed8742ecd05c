// The explore page: start from a job, and find a metric by what it is called or what it means.

import { useMemo, useRef, useState } from 'preact/hooks'
import { get, queryInstant, type Labels, type Metadata, type Series } from './api'
import { matches } from './data'
import './explore.css'
import { count, counted, seriesName, visible } from './format'
import { Metric, span, type Place } from './metric'
import { breakable, Card, Problem, useData, Warnings } from './parts'
import { pushRoute, replaceRoute, type Route } from './route'
import { useChange } from './store'

type Described = Record<string, Metadata[]>

// family finds the metadata of a series' metric, which may be a part of a histogram.
export function family(name: string, described: Described): Metadata | undefined {
  const at = (n: string) => described[n]?.[0]
  return at(name) ?? at(name.replace(/_(bucket|count|sum)$/, '')) ?? at(name.replace(/_total$/, ''))
}

// Client libraries and scrapes add these metrics to every job.
const boilerplate = /^(go|process|promhttp|scrape|python|jvm|nodejs)_/

// rank lists the metrics that match a search, the best first, and boilerplate last.
export function rank(names: string[], described: Described, search: string) {
  const words = search.toLowerCase().split(/\s+/)
  const means = (text = '') => words.every((w) => text.toLowerCase().includes(w))
  return names
    .map((name) => ({ name, meta: family(name, described), common: Number(boilerplate.test(name)) }))
    .map((m) => ({ ...m, score: search === '' ? 0 : (matches(m.name, search) ?? (means(m.meta?.help) ? 0.5 : null)) }))
    .filter((m) => m.score !== null)
    .sort((a, b) => b.score! - a.score! || a.common - b.common || a.name.localeCompare(b.name))
}

const ranges = ['15m', '1h', '6h', '1d', '7d', '30d', '90d']
const shownMax = 200

// The address has a label that narrows the metric as label.NAME=VALUE.
function decode(p: URLSearchParams): Place {
  const labels = [...p].filter(([k]) => k.startsWith('label.')).map(([k, v]) => [k.slice('label.'.length), v])
  return {
    job: p.get('job') ?? '', search: p.get('search') ?? '', metric: p.get('metric') ?? '', all: p.has('all'),
    range: ranges.find((r) => r === p.get('range')) ?? '1h', labels: Object.fromEntries(labels) as Labels,
  }
}

function encode({ job, search, metric, all, range, labels }: Place): URLSearchParams {
  const named = Object.entries({ job, search, metric, all: all ? '1' : '', range: range === '1h' ? '' : range })
  return new URLSearchParams([...named.filter(([, v]) => v !== ''), ...Object.entries(labels).map(([k, v]) => ['label.' + k, v])])
}

export function ExplorePage({ route }: { route: Route }) {
  const [place, setPlace] = useState(() => decode(route.parameters))
  useChange(route, () => setPlace(decode(route.parameters)))
  const go = (change: Partial<Place>, write = pushRoute) => {
    setPlace({ ...place, ...change })
    write('explore', encode({ ...place, ...change }))
  }
  const { job, search, metric, range } = place
  const jobs = useData('jobs ' + range, (signal) => get<string[]>('label/job/values', span(range), signal))
  const described = useData('metadata', (signal) => get<Described>('metadata', {}, signal))
  const atStart = !job && !search && !metric && !place.all && (jobs.data ? jobs.data.length > 0 : !jobs.error)
  const list = useRef<HTMLDivElement>(null)
  const enter = (e: KeyboardEvent) => {
    if (e.key !== 'ArrowDown') return
    e.preventDefault()
    list.current?.querySelector<HTMLElement>('li button')?.focus()
  }
  return (
    <div class="explore">
      <div class="toolbar">
        <select aria-label="Job" value={job} onChange={(e) => go({ job: e.currentTarget.value, metric: '', labels: {}, all: false })}>
          <option value="">all jobs</option>
          {[...new Set([job, ...(jobs.data ?? [])])].filter(Boolean).map((j) => <option key={j} value={j}>{visible(j)}</option>)}
        </select>
        <select aria-label="Range up to now" value={range} onChange={(e) => go({ range: e.currentTarget.value })}>
          {ranges.map((r) => <option key={r} value={r}>last {r}</option>)}
        </select>
        <input type="search" placeholder="Find a metric by name or help" aria-label="Find a metric" value={search}
          ref={focusOnce} onInput={(e) => go({ search: e.currentTarget.value }, replaceRoute)} onKeyDown={enter} />
      </div>
      <Problem error={jobs.error} />
      <div class={metric ? 'columns picked' : 'columns'} ref={list}>
        {atStart ? <Jobs names={jobs.data} onPick={(j) => go({ job: j, all: j === '' })} />
          : <Metrics key={job + ' ' + range} place={place} described={described.data} onPick={(m) => go({ metric: m, labels: {} })} />}
        {metric && <Metric key={[job, range, metric].join(' ')} place={place} meta={family(metric, described.data ?? {})} onGo={go} />}
      </div>
    </div>
  )
}

// On a phone the focus would bring up the keyboard.
const focusOnce = (field: HTMLInputElement | null) => void (matchMedia('(hover: hover)').matches && field?.focus())

function Jobs({ names, onPick }: { names?: string[]; onPick(job: string): void }) {
  const { data } = useData('up', (signal) => queryInstant('count_values by (job) ("up", up)', Date.now(), signal, 0))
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

// The list is one stop of Tab; arrows go through it.
function walk(e: KeyboardEvent) {
  const item = document.activeElement?.closest('li')
  const next = e.key === 'ArrowDown' ? item?.nextElementSibling : e.key === 'ArrowUp' ? item?.previousElementSibling : null
  if (!next) return
  e.preventDefault()
  next.querySelector('button')?.focus()
}

function Metrics({ place, described, onPick }: { place: Place; described?: Described; onPick(name: string): void }) {
  const { job, range, search, metric } = place
  const asked = { 'match[]': job && seriesName({ job }), ...span(range) }
  const names = useData('names', (signal) => get<string[]>('label/__name__/values', asked, signal))
  const found = useMemo(() => rank(names.data ?? [], described ?? {}, search), [names.data, described, search])
  const [more, setMore] = useState(shownMax)
  const shown = found.slice(0, more)
  const stop = Math.max(0, shown.findIndex((m) => m.name === metric))
  const total = names.data && <span class="note">{count(found.length)} of {count(names.data.length)}</span>
  return (
    <Card title={job ? `Metrics of ${job}` : 'Metrics'} aside={total} class="metrics">
      <Problem error={names.error} />
      <Warnings all={names.warnings} />
      <ul class="found" onKeyDown={walk}>
        {shown.map((m, i) => (
          <li key={m.name}>
            <button type="button" tabIndex={i === stop ? 0 : -1} aria-pressed={m.name === metric} onClick={() => onPick(m.name)}>
              <b>{breakable(m.name)}</b>
              {m.meta?.type && <em>{m.meta.type}</em>}
              <span>{visible(m.meta?.help ?? '')}</span>
            </button>
          </li>
        ))}
      </ul>
      {found.length > more && <p><button type="button" onClick={() => setMore(more + shownMax)}>Show more</button></p>}
      {names.data && found.length === 0 && (
        <p class="empty">No {search ? 'such ' : ''}metric {job ? 'of this job ' : ''}has samples in the last {range}.</p>
      )}
    </Card>
  )
}
