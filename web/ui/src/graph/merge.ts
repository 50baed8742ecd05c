// Merges a change of a dashboard with what others have saved meanwhile. An undo is the same merge, from after to before.

import { ApiError } from '../shared/api'
import type { Content, SavedPanel } from '../shared/view'

export interface Named extends Content { name: string }

// Conflict says that two people have changed the same panel or setting.
export class Conflict extends ApiError {
  constructor(message: string) {
    super(message, 'conflict', 412)
  }
}

const settingNames = { name: 'name', from: 'range', to: 'range', step: 'step', refresh: 'refresh', variables: 'variables', deployments: 'deployments' }

// toItems writes each panel and each heading as JSON. A heading is an item of its own, since it passes from panel to panel.
const toItems = (panels: SavedPanel[]) => panels.flatMap(({ section, collapsed, ...panel }) =>
  (section ? [{ section, collapsed }, panel] : [panel]).map((item) => JSON.stringify(item)))

function toPanels(items: string[]): SavedPanel[] {
  const all = items.map((item) => JSON.parse(item))
  return all.flatMap((item, i) => (item.queries ? { ...item, ...(all[i - 1]?.section ? all[i - 1] : {}) } : []))
}

// findRun returns the place of adjacent items that is nearest to their earlier place.
function findRun(items: string[], run: string[], near: number): number | undefined {
  const places = [...items.keys()].filter((at) => run.every((item, i) => items[at + i] === item))
  return places.sort((a, b) => Math.abs(a - near) - Math.abs(b - near))[0]
}

// insertionPlace keeps new items beside one of their neighbours.
function insertionPlace(base: string[], start: number, theirs: string[]): number {
  if (start === base.length) return theirs.length
  const previous = start > 0 ? findRun(theirs, [base[start - 1]], start - 1) : -1
  if (previous !== undefined) return previous + 1
  return findRun(theirs, [base[start]], start) ?? Math.min(start, theirs.length)
}

// mergeItems finds the one run of items that differs between base and mine, and replaces it in theirs.
function mergeItems(base: string[], mine: string[], theirs: string[]): string[] {
  const shorter = Math.min(base.length, mine.length)
  let start = 0
  while (start < shorter && base[start] === mine[start]) start++
  let tail = 0
  while (start + tail < shorter && base.at(-1 - tail) === mine.at(-1 - tail)) tail++
  const removed = base.slice(start, base.length - tail)
  const added = mine.slice(start, mine.length - tail)
  const at = removed.length > 0 ? findRun(theirs, removed, start) : insertionPlace(base, start, theirs)
  if (at === undefined) throw new Conflict('Somebody has changed or removed the same panel in the meantime.')
  return theirs.toSpliced(at, removed.length, ...added)
}

// merge applies the change from base to mine to theirs, or throws a Conflict.
export function merge(base: Named, mine: Named, theirs: Named): Named {
  const merged = { ...theirs, panels: toPanels(mergeItems(toItems(base.panels), toItems(mine.panels), toItems(theirs.panels))) }
  for (const key of Object.keys(settingNames) as (keyof typeof settingNames)[]) {
    const [old, wanted, present] = [base, mine, theirs].map((view) => JSON.stringify(view[key] || undefined))
    if (wanted === old || wanted === present) continue
    if (present !== old) throw new Conflict(`Somebody has changed the dashboard’s ${settingNames[key]} in the meantime.`)
    Object.assign(merged, { [key]: mine[key] })
  }
  return merged
}
