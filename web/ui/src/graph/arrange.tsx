// The controls that open a section and move a panel on a dashboard.

import { useState } from 'preact/hooks'
import { counted, visible } from '../shared/format'
import type { Details } from '../shared/view'
import { sectionsOf } from './sections'

const openPanelsMax = 30 // The sections after so many open panels begin closed.

// What somebody opened stays open on the way to a panel's query and back.
const choices = new Map<string, boolean>()

export function useSections<T extends Details>(dashboard: string, panels: T[]) {
  const [, redraw] = useState({})
  const keyed = (list: T[]) => sectionsOf(list).map((s, i, all) =>
    ({ ...s, key: JSON.stringify([dashboard, s.title, all.slice(0, i).filter((other) => other.title === s.title).length]) }))
  let openPanels = 0
  const sections = keyed(panels).map((s) => {
    const openAtFirst = !s.collapsed && openPanels < openPanelsMax
    if (openAtFirst) openPanels += s.panels.length
    const open = choices.get(s.key) ?? openAtFirst
    const toggle = () => {
      choices.set(s.key, !open)
      redraw({})
    }
    return { ...s, open, toggle }
  })
  // reveal opens the section of a panel in the list that is about to be drawn.
  const reveal = (next: T[], index: number) => choices.set(keyed(next).findLast((s) => s.start <= index)!.key, true)
  return { sections: sections.filter((s) => s.panels.length > 0), reveal }
}

export function SectionHead({ title, panels, open, toggle }: { title?: string; panels: unknown[]; open: boolean; toggle(): void }) {
  if (title === undefined) return null
  return (
    <h2 class="section-head">
      <button type="button" aria-expanded={open} onClick={toggle}>{visible(title)} <small>{counted(panels.length, 'panel')}</small></button>
    </h2>
  )
}

// onMove returns the panel's new place.
interface MoveProps { name: string; index: number; panels: Details[]; onMove(index: number, by: -1 | 1): number }

// MoveButtons keeps the focus, which a browser takes from an element that moves.
export function MoveButtons({ name, index, panels, onMove }: MoveProps) {
  const button = (by: -1 | 1, way: string, sign: string, atEnd: boolean) => {
    const move = () => {
      const place = onMove(index, by)
      setTimeout(() => document.getElementById(`${way}-${place}`)?.focus())
    }
    return <button type="button" id={`${way}-${index}`} title={`Move ${way}`} aria-label={`Move ${visible(name)} ${way}`} aria-disabled={atEnd} onClick={move}>{sign}</button>
  }
  return <span class="move">{button(-1, 'up', '↑', index === 0 && !panels[0].section)}{button(1, 'down', '↓', index === panels.length - 1)}</span>
}
