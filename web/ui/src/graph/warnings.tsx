// Shows the warnings that come with query results, such as PromQL's "metric might not be a counter", in a dashboard's panels. Many
// panels often get nearly the same warning. So only the first of them shows it, and adds "(also in 3 other panels)".

import type { RefObject } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { counted } from '../shared/format'
import { Warnings } from '../shared/parts'

const counts = / \((\d+:\d+|\d+ occurrences)\)/g // a position in the expression, or a number of samples

// kindOf returns a key that is equal for warnings that say the same. It removes what differs from query to query: positions and
// counts, quoted names, and the suffixes _count, _sum and _bucket.
const kindOf = (text: string) => text.replace(counts, '').replace(/"(\\.|[^"\\])*"/g, '""').replace(/_(count|sum|bucket)\b/g, '')

// toShow returns the warnings that the panel at index shows: those of a kind that no earlier panel has. panels has the warnings of
// every panel, in the order of the page.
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

// warned has an entry for each mounted panel with warnings. show sets the warnings that the panel displays.
const warned = new Set<{ element: HTMLElement; texts: string[]; show(texts: string[]): void }>()

// share sorts those panels by their position in the document, and tells each one which warnings to display.
function share() {
  const panels = [...warned].sort((a, b) => (a.element.compareDocumentPosition(b.element) & Node.DOCUMENT_POSITION_FOLLOWING ? -1 : 1))
  const texts = panels.map((p) => p.texts)
  panels.forEach((p, i) => p.show(toShow(texts, i)))
}

// PanelWarnings displays the warnings of one panel. all has the warnings of its queries, and panel is its element.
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
