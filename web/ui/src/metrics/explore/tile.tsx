// A small graph, which is queried only while it is on the screen.

import { createContext } from 'preact'
import { useContext, useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { colour } from '../../graph/colours'
import { count, formatNumber, labelPair, placesFor, visible, type Unit } from '../../shared/format'
import { isOutage, useData, useTold } from '../../shared/load'
import { breakable, Warnings } from '../../shared/parts'
import { parse } from '../../promql/syntax'
import { deriveUnits } from '../../promql/units'
import { band } from '../../graph/shading'
import { metadataOf, type Described } from './catalog'
import { emptyText, loadPicture, type Picture, type Subject } from './picture'
import { dots, path } from './path'

export const Descriptions = createContext<Described>({})

// dwellMs keeps scrolling and typing from querying the graphs that only pass by.
const dwellMs = 150
const linesDrawn = 5

function useOnScreen<E extends Element>() {
  const element = useRef<E>(null)
  const [onScreen, setOnScreen] = useState(false)
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => setOnScreen(entries.at(-1)!.isIntersecting))
    observer.observe(element.current!)
    return () => observer.disconnect()
  }, [])
  return { element, onScreen }
}

interface Props {
  title: string
  help?: string
  subject: Subject // another subject needs another key
  onOpen(): void
  onValue?(value: string): void // of the subject's label
}

export function Tile({ title, help, subject, onOpen, onValue }: Props) {
  const { element, onScreen } = useOnScreen<HTMLLIElement>()
  const settled = useRef(false) // It keeps its picture when it leaves the screen.
  const { data: picture, error, again } = useData(onScreen || settled.current ? 'picture' : undefined, async (signal) => {
    await new Promise((done) => setTimeout(done, dwellMs))
    signal.throwIfAborted()
    return { data: await loadPicture(subject, signal) }
  })
  settled.current = !!picture || (!!error && !isOutage(error))
  const told = useTold(error)
  const described = useContext(Descriptions)
  const unit = useMemo(() => deriveUnits(picture ? parse(picture.expr) : null, (name) => metadataOf(name, described)).values, [picture])
  const drawn = picture?.lines.some((line) => line.summary.max !== null)
  const latest = picture?.lines.map((line) => line.values.at(-1) ?? null).filter((v) => v !== null).sort((a, b) => b - a)[0]
  const blank = error ? 'The query failed' : !picture ? '' : picture.lines.length > 0 ? 'No finite values' : emptyText(picture.expr, subject)
  return (
    <li class="thumb" ref={element}>
      <button type="button" class="open" title={help && visible(help)} onClick={onOpen}>
        <b>{breakable(title)}</b>
        <span class="note">{picture?.caption}<strong>{!onValue && formatNumber(latest, unit, 3)}</strong></span>
        {picture && drawn ? <Spark picture={picture} unit={unit} /> : <span class="drawing blank note">{blank}</span>}
      </button>
      {picture && onValue && <Values picture={picture} label={subject.by!} unit={unit} onValue={onValue} onOpen={onOpen} />}
      {picture && picture.warnings.length > 0 && (
        <details><summary>{picture.gaps.length > 0 ? 'Samples may be missing' : 'Warning'}</summary><Warnings all={picture.warnings} /></details>
      )}
      {error && !told && <p class="warning">{visible(error.message)} <button type="button" onClick={again}>Try again</button></p>}
    </li>
  )
}

function Spark({ picture: { lines, gaps, times }, unit }: { picture: Picture; unit: Unit }) {
  const drawn = lines.slice(0, linesDrawn)
  const low = Math.min(...drawn.map((line) => line.summary.min ?? Infinity))
  const peak = Math.max(...drawn.map((line) => line.summary.max ?? -Infinity))
  const high = peak - low > Math.abs(peak) * 1e-9 ? peak : low // Rounding errors are no movement.
  const ends = (high > low ? [high, low] : [low]).map((v) => formatNumber(v, unit, placesFor(low, high) - 1))
  return (
    <span class="drawing">
      <span class="ends">{ends.map((text, i) => <span key={i}>{text}</span>)}</span>
      <span class="lines">
        {gaps.map((g, i) => {
          const at = band(g, times)
          return at && <i key={i} class={`hatched ${g.state}`} style={{ left: `${at.left}%`, width: `${at.width}%` }} />
        })}
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          {drawn.map((line, i) => <path key={i} d={path(line.values, low, high)} stroke={colour(i, false)} />)}
          {drawn.map((line, i) => <path key={i} class="dot" d={dots(line.values, low, high)} stroke={colour(i, false)} />)}
        </svg>
      </span>
    </span>
  )
}

interface ValuesProps { picture: Picture; label: string; unit: Unit; onValue(value: string): void; onOpen(): void }

function Values({ picture: { lines, cut }, label, unit, onValue, onOpen }: ValuesProps) {
  return (
    <div class="choices">
      {lines.slice(0, linesDrawn).map((line, i) => {
        const value = Object.values(line.labels)[0] ?? ''
        return (
          <button type="button" key={value} title={`Narrow to ${labelPair(label, value)}`} onClick={() => onValue(value)}>
            <i style={{ background: colour(i, false) }} /><span>{visible(value) || 'without this label'}</span> {formatNumber(line.values.at(-1), unit, 3)}
          </button>
        )
      })}
      {lines.length > linesDrawn && (
        <button type="button" class="more" onClick={onOpen}>
          The {linesDrawn} most unusual of {cut ? 'all' : lines.length} values. Show all
        </button>
      )}
    </div>
  )
}

export const pageSize = 120 // tiles

// More ends a grid that has further tiles, and adds some when it comes into view.
export function More({ shown, total, onMore }: { shown: number; total: number; onMore(): void }) {
  const { element, onScreen } = useOnScreen<HTMLParagraphElement>()
  useEffect(() => void (onScreen && onMore()), [onScreen])
  return <p class="empty" ref={element}>{count(shown)} of {count(total)} graphs. <button type="button" onClick={onMore}>Show more</button></p>
}

// walk moves the focus among the tiles of an element by the arrow keys.
export function walk(e: KeyboardEvent) {
  const way = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[e.key]
  const tiles = [...(e.currentTarget as Element).querySelectorAll<HTMLElement>('.thumb .open')]
  const at = tiles.indexOf(e.target as HTMLElement)
  if (!way || at < 0 || e.altKey || e.metaKey) return
  e.preventDefault()
  const ahead = way > 0 ? tiles.slice(at + 1) : tiles.slice(0, at).reverse()
  const left = (tile: HTMLElement) => tile.getBoundingClientRect().left
  const next = /Up|Down/.test(e.key) ? ahead.find((tile) => left(tile) === left(tiles[at])) : ahead[0]
  next?.focus()
}
