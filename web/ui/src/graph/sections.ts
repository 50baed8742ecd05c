// The order of panels. The first panel of a section carries its heading, and hands it on when it leaves.

import type { Details } from '../shared/view'

// Section has the place of its first panel. The panels before the first heading have a section without a title.
export interface Section<T> { title?: string; collapsed?: boolean; start: number; panels: T[] }

export function sectionsOf<T extends Details>(panels: T[]): Section<T>[] {
  const all: Section<T>[] = [{ start: 0, panels: [] }]
  panels.forEach((panel, start) => {
    if (panel.section) all.push({ title: panel.section, collapsed: panel.collapsed, start, panels: [] })
    all.at(-1)!.panels.push(panel)
  })
  return all
}

const flatten = <T extends Details>(all: Section<T>[]): T[] =>
  all.flatMap((s) => s.panels.map((panel, i) => ({ ...panel, section: i === 0 ? s.title : undefined, collapsed: i === 0 ? s.collapsed : undefined })))

export const keepPanels = <T extends Details>(panels: T[], keep: (panel: T) => boolean) =>
  flatten(sectionsOf(panels).map((s) => ({ ...s, panels: s.panels.filter(keep) })))

// movePanel takes a panel past its neighbour, or past a heading. It also returns the panel's new place.
export function movePanel<T extends Details>(panels: T[], index: number, by: -1 | 1): [T[], number] {
  const all = sectionsOf(panels)
  const at = all.findLastIndex((s) => s.start <= index)
  const [own, next] = [all[at], all[at + by]]
  const from = index - own.start
  if (own.panels[from + by]) {
    own.panels.splice(from + by, 0, ...own.panels.splice(from, 1))
    return [flatten(all), index + by]
  }
  if (next) next.panels.splice(by < 0 ? next.panels.length : 0, 0, ...own.panels.splice(from, 1))
  return [flatten(all), index]
}
