// The identity of a panel, by which a merge finds it after others have moved or changed it.

import type { Content } from '../shared/view'

// withIDs names each panel that has no id after its place, so that all browsers agree. A program may have copied a panel with its id,
// so only the first panel with an id keeps it.
export function withIDs<T extends Content>(content: T): T {
  const taken = new Set(content.panels.map((p) => p.id))
  const met = new Set<string>()
  const panels = content.panels.map((panel, i) => {
    if (panel.id && !met.has(panel.id)) {
      met.add(panel.id)
      return panel
    }
    let id = `p${i + 1}`
    while (taken.has(id)) id += '+'
    return { ...panel, id }
  })
  return { ...content, panels }
}

// newID is random. A form takes one when it opens, so that a repeated save adds the same panel. Over plain HTTP a page has no randomUUID.
export const newID = () => [...crypto.getRandomValues(new Uint32Array(2))].map((n) => n.toString(36)).join('')

// withNewIDs gives all panels ids that are made of one newID.
export const withNewIDs = <T extends Content>(content: T, id: string): T => ({ ...content, panels: content.panels.map((p, i) => ({ ...p, id: `${id}-${i + 1}` })) })
