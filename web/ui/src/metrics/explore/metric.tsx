// One metric of the explore page: what it means, its graph, and a small graph for each label or value.

import { useEffect, useRef, useState } from 'preact/hooks'
import { hasWords } from '../../shared/data'
import { counted, labelPair, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import { encodeQuery, formatRoute, newPanel } from '../../shared/route'
import { fixedMoment } from '../../shared/time'
import type { Metric } from './catalog'
import { graphFor, list, loadPicture, type Picture, type Subject } from './picture'
import { ends, narrowing, noMetric, type Place } from './place'
import { Preview } from './preview'
import { More, pageSize, Tile, walk } from './tile'
import { Expression } from '../../promql/expression'

interface Props { place: Place; onGo(change: Partial<Place>): void }

// MetricView needs another key for another place.
export function MetricView({ place, metric, relatives, onGo }: Props & { metric: Metric; relatives: string[] }) {
  const { job, range, end, by, rate } = place
  const { meta } = metric
  const labels = narrowing(place)
  const guessed = !meta?.type || meta.type === 'unknown'
  const seen = useData('kind', async (signal) => {
    const found = guessed ? (await loadPicture({ metric, labels, range, end }, signal)).metric : metric
    const shown: Metric = rate ? { ...found, kind: 'counter' } : found
    return { data: { shown, ranked: by ? await loadPicture({ metric: shown, labels, range, end, by }, signal) : undefined } }
  })
  const ranked = seen.data?.ranked
  const waiting = !seen.data && !seen.error
  const subject = { metric: seen.data?.shown ?? metric, labels, range, end }
  const { expr } = graphFor({ ...subject, by })
  const guess = subject.metric.deltas ? 'The samples are deltas, so the graph adds them up.' : 'The type is guessed from the name and the samples.'
  const back = useRef<HTMLButtonElement>(null)
  useEffect(() => {
    scrollTo(0, 0)
    if (!document.activeElement?.matches('input, select')) back.current?.focus()
  }, [])
  const link = (from: string, to: string) => formatRoute('query', encodeQuery({ panels: [{ ...newPanel(expr), dialect: 'promql' }], from, to, step: '', refresh: '' }))
  const zoom = (from: number, to: number) => { location.hash = link(fixedMoment(Math.round(from) * 1000), fixedMoment(Math.round(to) * 1000)) }
  const widen = (name: string) => onGo({ labels: Object.fromEntries(Object.entries(place.labels).filter(([k]) => k !== name)) })
  const actions = (
    <div class="toolbar">
      <button type="button" ref={back} onClick={() => onGo(by ? { by: '' } : { ...noMetric, all: !job })}>‹ {by ? 'Labels' : 'Metrics'}</button>
      {!waiting && <a class="button primary" href={link(ends(place).from, ends(place).to)}>Graph it</a>}
    </div>
  )
  return (
    <div class="opened">
      <Card title={metric.name} aside={actions} class="metric">
        <p>
          {visible(meta?.help ?? '')}{' '}
          <span class="note">{guessed ? guess : visible([meta.type, meta.unit].filter(Boolean).join(', '))}</span>
        </p>
        <div class="toolbar slim">
          <Expression inline text={expr} />
          {(rate || subject.metric.kind === 'gauge') && (
            <label><input type="checkbox" checked={rate} onChange={() => onGo({ rate: !rate })} /> Show the rate</label>
          )}
          {Object.entries(place.labels).map(([name, value]) => (
            <button type="button" key={name} aria-label={`Remove ${labelPair(name, value)}`} onClick={() => widen(name)}>{labelPair(name, value)} ×</button>
          ))}
        </div>
        {by && <Problem error={seen.error} />}
        {waiting ? <p class="empty coming">Loading…</p> : <Preview expr={expr} period={place} ranked={ranked} onZoom={zoom} />}
        {relatives.length > 0 && (
          <div class="toolbar slim">
            See also
            {relatives.map((name) => <button type="button" key={name} onClick={() => onGo({ metric: name, rate: false })}>{visible(name)}</button>)}
          </div>
        )}
      </Card>
      {!waiting && <Breakdown place={place} subject={subject} ranked={ranked} onGo={onGo} />}
    </div>
  )
}

// Breakdown has a tile for each label of a subject, or for each value of the place's label.
function Breakdown({ place, subject, ranked, onGo }: Props & { subject: Subject; ranked?: Picture }) {
  const { by } = place
  const fixed = { __name__: subject.metric.name, ...subject.labels }
  const { data, warnings, error } = useData('list', (signal) => list(by, fixed, place, signal))
  const [search, setSearch] = useState('')
  const [shown, setShown] = useState(pageSize)
  const splits = (label: string) => !Object.hasOwn(fixed, label) && !(label === 'le' && subject.metric.kind === 'classic')
  const oddest = ranked?.lines.map((line) => line.labels[by]).filter(Boolean) ?? []
  const found = [...new Set([...oddest, ...(data ?? [])])].filter((text) => (by ? hasWords(text, search) : splits(text)))
  const narrow = (label: string, value: string) => onGo({ labels: { ...place.labels, [label]: value }, by: '' })
  return (
    <section class="breakdown" onKeyDown={walk}>
      <div class="toolbar">
        <h2>By {by ? visible(by) : 'label'} {data && <span class="note">{counted(found.length, by ? 'value' : 'label')}</span>}</h2>
        {by && <input type="search" placeholder="Find a value" aria-label="Find a value" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />}
      </div>
      <Problem error={error} />
      <Warnings all={warnings} />
      <ul class="thumbs">
        {found.slice(0, shown).map((text) => (by
          ? <Tile key={text} title={text} subject={{ ...subject, labels: { ...subject.labels, [by]: text } }} onOpen={() => narrow(by, text)} />
          : <Tile key={text} title={text} subject={{ ...subject, by: text }} onOpen={() => onGo({ by: text })} onValue={(value) => narrow(text, value)} />))}
      </ul>
      {found.length > shown && <More key={shown} shown={shown} total={found.length} onMore={() => setShown(shown + pageSize)} />}
      {data && !by && found.length === 0 && <p class="note">These series have no further labels.</p>}
    </section>
  )
}
