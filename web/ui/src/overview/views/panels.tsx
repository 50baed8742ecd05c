// The panels of a dashboard in their sections, and the change of their order.

import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { MoveButtons, SectionHead, useSections } from '../../graph/arrange'
import type { SavedView } from '../../graph/saved'
import { movePanel } from '../../graph/sections'
import { fillText } from '../../graph/variables'
import type { Panel } from '../../shared/route'
import { fullWidth } from '../../shared/view'
import { menuButtonId } from './edit/menu'
import { OrderForm, type Arranging } from './order'
import { Shown, type Shared } from './shown'

const thriftyFromPanels = 13

// Placed knows its place in the saved dashboard, so that a moved panel keeps its answers.
export interface Placed extends Panel { saved: number }

// lines puts adjacent numbers together, as far as their widths fit into one line, and leaves each other panel alone.
export function lines<T extends Panel>(panels: T[]): T[][] {
  const all: T[][] = []
  let used = 0
  panels.forEach((panel, i) => {
    const width = panel.width ?? 0
    const fits = used + width <= fullWidth
    used = fits ? used + width : width
    if (fits && panel.layout === 'number' && panels[i - 1]?.layout === 'number') all.at(-1)!.push(panel)
    else all.push([panel])
  })
  return all
}

// halves lets a line that is too long break in its middle, and not before its last number.
const halves = (line: Placed[]) => [line.slice(0, line.length / 2), line.slice(line.length / 2)]

// widthOf is 0 unless all panels have a width.
const widthOf = (line: Panel[]) => line.reduce((sum, panel) => sum + (panel.width ?? NaN), 0) || 0

const widthClasses = (width: number) => (width === 0 ? '' : width < fullWidth ? 'sized beside' : 'sized')

const isKeyFigures = (line: Panel[]) => line.length > 1 || (line[0].layout === 'number' && widthOf(line) > 0)

export interface Editing {
  menuFor?(index: number): ComponentChildren
  returnTo?: { index: number } // the panel whose editor has just closed
}

export function Panels({ arranging, menuFor, returnTo, ...shared }: Shared & Editing & { arranging?: Arranging }) {
  const { state, bindings } = shared
  // A new order belongs to the version in which the first panel was moved.
  const [moved, setMoved] = useState<{ panels: Placed[]; seen: SavedView }>()
  useEffect(() => setMoved(undefined), [!arranging])
  const panels = moved?.panels ?? state.panels.map((panel, saved) => ({ ...panel, saved }))
  const { sections, reveal } = useSections(state.saved ?? '', panels)
  const [, redraw] = useState({})
  useEffect(() => {
    if (!returnTo) return
    reveal(panels, returnTo.index)
    redraw({})
    setTimeout(() => document.getElementById(menuButtonId(returnTo.index))?.focus())
  }, [returnTo])
  const thrifty = panels.length >= thriftyFromPanels || panels.some((p) => p.section)
  const move = (index: number, by: -1 | 1) => {
    const [next, place] = movePanel(panels, index, by)
    reveal(next, place)
    setMoved({ panels: next, seen: moved?.seen ?? arranging!.view })
    return place
  }
  const show = (panel: Placed, figure: boolean) => (
    <Shown key={[panel.saved, panel.expr, panel.more].join()} {...shared} panel={panel} figure={figure} thrifty={thrifty}
      menu={!arranging && !moved && menuFor?.(panel.saved)}
      mover={arranging && <MoveButtons name={panel.title || panel.expr} index={panels.indexOf(panel)} panels={panels} onMove={move} />} />
  )
  const grid = (own: Placed[]) => {
    // A legend that is a table needs wider panels, and four graphs look best two by two.
    const graphs = own.filter((p) => !p.layout)
    const roomy = graphs.length === 4 || graphs.some((p) => !p.styles?.[0]?.name)
    let figureLines = 0
    const keyFigures = (line: Placed[]) => (
      <div key={figureLines++} class={`card key-figures ${widthClasses(widthOf(line))}`} style={{ '--width': widthOf(line) }}>
        {halves(line).map((half) => <div style={{ flexGrow: half.length }}>{half.map((panel) => show(panel, true))}</div>)}
      </div>
    )
    return (
      <div class={roomy ? 'board roomy' : 'board'}>
        {lines(own).map((line) => (isKeyFigures(line) ? keyFigures(line) : show(line[0], false)))}
      </div>
    )
  }
  return (
    <>
      {arranging && <OrderForm {...arranging} seen={moved?.seen ?? arranging.view} panels={panels} />}
      {sections.map((s) => (
        <div key={s.key} class={state.saved ? 'section saved' : 'section'}>
          <SectionHead {...s} title={s.title && fillText(s.title, bindings, state.variables)} />
          {s.open && grid(s.panels)}
        </div>
      ))}
    </>
  )
}
