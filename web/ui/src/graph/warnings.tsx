// The warnings of a dashboard's panels. A page shows each kind once, in the first panel that has it.

import type { RefObject } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { counted } from '../shared/format'
import { Warnings } from '../shared/parts'

const counts = / \((\d+:\d+|\d+ occurrences)\)/g // a position in the expression, or a number of samples

// kindOf leaves out what differs between the expressions of a page: those counts, quoted names and the parts of a histogram.
const kindOf = (text: string) => text.replace(counts, '').replace(/"(\\.|[^"\\])*"/g, '""').replace(/_(count|sum|bucket)\b/g, '')

// toShow returns the warnings of one panel that no earlier panel has.
export function toShow(panels: string[][], index: number): string[] {
  const said = new Set(panels.slice(0, index).flat().map(kindOf))
  return panels[index].flatMap((text) => {
    const kind = kindOf(text)
    if (said.has(kind)) return []
    said.add(kind)
    const others = panels.slice(index + 1).filter((texts) => texts.some((other) => kindOf(other) === kind)).length
    return others > 0 ? `${text.replace(counts, '')} (also in ${counted(others, 'other panel')})` : text
  })
}

// warned has the panels of the page that have warnings.
const warned = new Set<{ element: HTMLElement; texts: string[]; show(texts: string[]): void }>()

function share() {
  const panels = [...warned].sort((a, b) => (a.element.compareDocumentPosition(b.element) & Node.DOCUMENT_POSITION_FOLLOWING ? -1 : 1))
  const texts = panels.map((p) => p.texts)
  panels.forEach((p, i) => p.show(toShow(texts, i)))
}

export function PanelWarnings({ all, panel }: { all: string[]; panel: RefObject<HTMLElement | null> }) {
  const [shown, show] = useState<string[]>([])
  useEffect(() => {
    if (all.length === 0 || !panel.current) return show([])
    const own = { element: panel.current, texts: all, show }
    warned.add(own)
    share()
    return () => {
      warned.delete(own)
      share()
    }
  }, [all.join('\n')])
  return <Warnings all={shown} />
}
