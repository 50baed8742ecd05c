// One metric of the explore page: what it means, a graph, and its labels, which narrow it.

import { useEffect, useMemo } from 'preact/hooks'
import { get, type Labels, type Metadata } from './api'
import { parseValue } from './data'
import { count, counted, labelPair, seriesName, visible } from './format'
import { Bars, Card, Problem, useData, Warnings } from './parts'
import { Preview } from './preview'
import { encodeQuery, formatRoute, newPanel } from './route'
import { fixedMoment, parseDuration } from './time'

// Place is what the explore page shows. All lists the metrics of every job.
export interface Place { job: string; search: string; metric: string; all: boolean; range: string; labels: Labels }

export const span = (range: string) => ({ start: (Date.now() - parseDuration(range)!) / 1000 })

// graphFor writes the expression that one wants to see of a metric, or of its series with
// some labels.
export function graphFor(name: string, type: string, labels: Labels = {}): string {
  const quoted = seriesName({ __name__: name, ...labels })
  if (name.endsWith('_bucket')) return `histogram_quantile(0.99, sum by (le) (rate(${quoted}[5m])))`
  if (type === 'counter' || /_(total|count|sum)$/.test(name)) return `sum(rate(${quoted}[5m]))`
  if (type === 'histogram') return `histogram_quantile(0.99, sum(rate(${quoted}[5m])))` // a native one
  return quoted
}

const [seriesMax, valuesMax] = [5000, 20]

// tally counts the series of each value of each label. Labels with more values come first.
function tally(series: Labels[], without: Labels) {
  const labels = new Map<string, Map<string, number>>()
  for (const [name, value] of series.flatMap((s) => Object.entries(s))) {
    if (Object.hasOwn(without, name)) continue
    const values = labels.get(name) ?? new Map<string, number>()
    labels.set(name, values.set(value, (values.get(value) ?? 0) + 1))
  }
  return [...labels].sort((a, b) => b[1].size - a[1].size).map(([name, values]) => ({
    name,
    rows: [...values].sort((a, b) => b[1] - a[1] || parseValue(a[0]) - parseValue(b[0]) || (a[0] < b[0] ? -1 : 1))
      .map(([value, n]) => ({ name: value, value: n })),
  }))
}

export function Metric({ place, meta, onGo }: { place: Place; meta?: Metadata; onGo(change: Partial<Place>): void }) {
  const { metric, job, range } = place
  const narrowed: Labels = { ...(job ? { job } : {}), ...place.labels }
  const selector = seriesName({ __name__: metric, ...narrowed })
  const series = useData(selector, (signal) => get<Labels[]>('series', { 'match[]': selector, ...span(range), limit: seriesMax }, signal))
  const labels = useMemo(() => tally(series.data ?? [], { __name__: metric, ...narrowed }), [series.data, selector])
  useEffect(() => scrollTo(0, 0), [selector])
  // A quantile needs all buckets.
  const expr = 'le' in narrowed ? `sum(rate(${selector}[5m]))` : graphFor(metric, meta?.type ?? '', narrowed)
  const link = (from: string, to: string) => formatRoute('query', encodeQuery({ panels: [newPanel(expr)], from, to, step: '', refresh: '' }))
  const widen = (name: string) => onGo({ labels: Object.fromEntries(Object.entries(place.labels).filter(([k]) => k !== name)) })
  const cut = series.data?.length === seriesMax
  const found = `${series.data ? count(series.data.length) : '…'}${cut ? ' or more' : ''} series in the last ${range === '1h' ? 'hour' : range}`
  const actions = (
    <div class="toolbar">
      <button type="button" class="back" onClick={() => onGo({ metric: '', labels: {}, all: !job })}>‹ Metrics</button>
      <a class="button primary" href={link('now-' + range, 'now')}>Graph it</a>
    </div>
  )
  return (
    <Card title={metric} aside={actions}>
      <p>{visible(meta?.help ?? '') || 'Its senders have not said what it means.'}</p>
      <p class="note">{[[meta?.type, meta?.unit].filter(Boolean).join(', '), found].filter(Boolean).join(' · ')}</p>
      <div class="toolbar slim">
        <code>{expr}</code>
        {Object.entries(place.labels).map(([name, value]) => (
          <button type="button" key={name} aria-label={`Remove ${labelPair(name, value)}`} onClick={() => widen(name)}>{labelPair(name, value)} ×</button>
        ))}
      </div>
      <Preview key={expr} expr={expr} range={range}
        onZoom={(from, to) => { location.hash = link(fixedMoment(Math.round(from) * 1000), fixedMoment(Math.round(to) * 1000)) }} />
      <Problem error={series.error} />
      {cut ? <p class="warning">These labels are those of the first {count(seriesMax)} series.</p> : <Warnings all={series.warnings} />}
      {labels.map(({ name, rows }) => (
        <details key={name} open={labels.length <= 2}>
          <summary>{visible(name)} <span class="note">{counted(rows.length, 'value')}</span></summary>
          <Bars unit="series" rows={rows.slice(0, valuesMax)} onPick={(value) => onGo({ labels: { ...place.labels, [name]: value } })} />
          {rows.length > valuesMax && <p class="note">The {valuesMax} with the most series.</p>}
        </details>
      ))}
    </Card>
  )
}
