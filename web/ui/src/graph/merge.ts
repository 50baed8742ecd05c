// A three-way merge of dashboards, so that two people can edit one dashboard without overwriting each other. changes.ts calls it.
//
// base is the version that the user started from, mine is that version with the user's change, and theirs is the latest version on the
// server. An undo is the same merge, with the state after the change as base and the state before it as mine.
// Panels have no IDs. So they are compared as JSON strings, called items, as a text merge compares lines.

import { ApiError } from '../shared/api'
import type { Content, SavedPanel } from '../shared/view'

// Named is the content of a dashboard with its name.
export interface Named extends Content { name: string }

// Conflict says that two people have changed the same panel or setting.
export class Conflict extends ApiError {
  constructor(message: string) {
    super(message, 'conflict', 412)
  }
}

// The fields that are merged besides the panels, each with the word by which an error message calls it.
const settingNames = { name: 'name', from: 'range', to: 'range', step: 'step', refresh: 'refresh', variables: 'variables', deployments: 'deployments' }

// toItems writes each panel and each section heading as JSON. A heading is stored in the first panel of its section, and moves to
// another panel when that one is removed. As an item of its own, it does not make that other panel look changed.
const toItems = (panels: SavedPanel[]) => panels.flatMap(({ section, collapsed, ...panel }) =>
  (section ? [{ section, collapsed }, panel] : [panel]).map((item) => JSON.stringify(item)))

// toPanels reverses toItems. An item with queries is a panel, and takes the heading just before it.
function toPanels(items: string[]): SavedPanel[] {
  const all = items.map((item) => JSON.parse(item))
  return all.flatMap((item, i) => (item.queries ? { ...item, ...(all[i - 1]?.section ? all[i - 1] : {}) } : []))
}

// findRun returns the index at which the sequence run occurs in items. Of several matches it takes the one closest to the index near.
function findRun(items: string[], run: string[], near: number): number | undefined {
  const places = [...items.keys()].filter((at) => run.every((item, i) => items[at + i] === item))
  return places.sort((a, b) => Math.abs(a - near) - Math.abs(b - near))[0]
}

// insertionPlace returns the index in theirs for items that the user inserted at the index start of base. Appended items stay at the
// end. Others go after their previous neighbour, or before the next one if the previous is gone.
function insertionPlace(base: string[], start: number, theirs: string[]): number {
  if (start === base.length) return theirs.length
  const previous = start > 0 ? findRun(theirs, [base[start - 1]], start - 1) : -1
  if (previous !== undefined) return previous + 1
  return findRun(theirs, [base[start]], start) ?? Math.min(start, theirs.length)
}

// mergeItems skips the start and the end that base and mine have in common. What remains is the user's change: some items removed, and
// some added. It makes the same replacement in theirs.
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

// merge returns theirs with the user's change, which is the difference between base and mine. It throws a Conflict if both sides have
// changed the same panel or setting.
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
