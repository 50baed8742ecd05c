// A three-way merge of dashboards, so that two people can edit one dashboard without overwriting each other.
//
// base is the version that the user started from, mine is that version with the user's change, and theirs is the latest version on the
// server. An undo is the same merge, with the state after the change as base and the state before it as mine.
// Each setting, each panel and the order of the panels is merged by itself. All panels have ids (panelids.ts).

import { Conflict } from '../shared/form'
import { same } from '../shared/same'
import type { Content, SavedPanel } from '../shared/view'
import { panelName } from './saved'

// Named is the content of a dashboard with its name.
export interface Named extends Content { name: string }

export interface MergeOptions {
  sent?: Named[] // what the same form has sent before; a value of those is the user's own, and no change by somebody else
  force?: boolean // the user's change wins each conflict
}

// Sides has one part of a dashboard in each version.
interface Sides<T> { base: T; mine: T; theirs: T; sent: T[]; force: boolean }

const partOf = <T, U>({ base, mine, theirs, sent, force }: Sides<T>, part: (whole: T) => U): Sides<U> =>
  ({ base: part(base), mine: part(mine), theirs: part(theirs), sent: sent.map(part), force })

// winner says whose value holds. It throws a Conflict with the message if both sides have changed the value.
function winner<T>({ base, mine, theirs, sent, force }: Sides<T>, message: () => string): 'mine' | 'theirs' {
  if (same(mine, theirs)) return 'theirs'
  if ([base, ...sent].some((own) => same(own, theirs))) return 'mine'
  if (same(mine, base)) return 'theirs'
  if (force) return 'mine'
  throw new Conflict(message())
}

// The fields that are merged besides the panels, each with the word by which an error message calls it.
const settingNames = { name: 'name', from: 'range', to: 'range', step: 'step', refresh: 'refresh', variables: 'variables', deployments: 'deployments' }

// merge returns theirs with the user's change, which is the difference between base and mine.
export function merge(base: Named, mine: Named, theirs: Named, { sent = [], force = false }: MergeOptions = {}): Named {
  const sides = { base, mine, theirs, sent, force }
  const merged = { ...theirs, panels: toPanels(mergeItems(partOf(sides, (view) => toItems(view.panels)))) }
  for (const key of Object.keys(settingNames) as (keyof typeof settingNames)[]) {
    const side = winner(partOf(sides, (view) => view[key]), () => `Somebody has changed the dashboard’s ${settingNames[key]} in the meantime.`)
    Object.assign(merged, { [key]: sides[side][key] })
  }
  return merged
}

// An item is a panel or the heading of a section. A heading is stored in the first panel of its section, and moves to another panel
// when that one is removed. As an item of its own, it does not make that other panel look changed.
type Item = SavedPanel | Pick<SavedPanel, 'section' | 'collapsed'>
type Items = Map<string, Item> // by identity, in their order

const isPanel = (item?: Item): item is SavedPanel => !!item && 'queries' in item

function toItems(panels: SavedPanel[]): Items {
  const items: Items = new Map()
  for (const { section, collapsed, ...panel } of panels) {
    if (section) {
      let key = `section ${section}`
      while (items.has(key)) key = `next ${key}`
      items.set(key, { section, collapsed })
    }
    items.set(`panel ${panel.id}`, panel)
  }
  return items
}

// toPanels reverses toItems. A panel takes the heading just before it.
const toPanels = (items: Item[]): SavedPanel[] => items.flatMap((item, i) => (isPanel(item) ? { ...item, ...(!isPanel(items[i - 1]) && items[i - 1]) } : []))

function mergeItems(sides: Sides<Items>): Item[] {
  const { base, mine, theirs } = sides
  const kept: Items = new Map()
  for (const key of new Set([...mine.keys(), ...theirs.keys()])) {
    const versions = partOf(sides, (items) => items.get(key))
    const item = versions[winner(versions, () => clash(versions))]
    if (item) kept.set(key, item)
  }
  const common = (key: string) => base.has(key) && mine.has(key) && theirs.has(key)
  const leader = winner(partOf(sides, (items) => [...items.keys()].filter(common)), () => 'Somebody has changed the order of the panels in the meantime.')
  const [first, second] = (leader === 'mine' ? [mine, theirs] : [theirs, mine]).map((items) => [...items.keys()].filter((key) => kept.has(key)))
  return interleave(first, second).map((key) => kept.get(key)!)
}

function clash({ base, mine, theirs }: Sides<Item | undefined>): string {
  const item = theirs ?? base ?? mine!
  const name = isPanel(item) ? `panel ${panelName(item)}` : `section “${item.section}”`
  return `Somebody has ${theirs ? 'changed' : 'removed'} the ${name} in the meantime.`
}

// interleave adds the keys that only second has to the order of first. Those at the end stay at the end, and the others follow their
// previous neighbour.
function interleave(first: string[], second: string[]): string[] {
  const order = [...first]
  const lastKnown = second.findLastIndex((key) => first.includes(key))
  second.forEach((key, i) => {
    if (!first.includes(key)) order.splice(i > lastKnown ? order.length : order.indexOf(second[i - 1]) + 1, 0, key)
  })
  return order
}
