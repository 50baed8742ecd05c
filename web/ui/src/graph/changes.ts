// Every change that the web UI makes to a saved dashboard goes through this file: creating, updating, deleting and undoing.
//
// Several people may edit one dashboard. So each write names the version that it builds on, and the server answers 412 if that version
// is outdated. This file then reads the latest version and applies the change again (merge.ts).
// The latest changes are kept in localStorage, each with the dashboard before and after it, for the Undo button.
//
// In names, a view is a dashboard. A SavedView is a dashboard as the server returns it, with its name and version.

import { useEffect, useState } from 'preact/hooks'
import { deleteView, getView, putView, type Entry, type SavedView } from './saved'
import { useAccess } from '../shared/access'
import { ApiError, get, type Access } from '../shared/api'
import type { Content } from '../shared/view'
import { Conflict, merge, type Named } from './merge'

// Change is one entry of the list for Undo. text describes it to the user, and at is its time in milliseconds. It has no before if it
// created the dashboard, and no after if it deleted the dashboard.
export interface Change { text: string; at: number; tenant: string; before?: SavedView; after?: SavedView }

// How often a save is tried while others keep saving first.
const attemptsMax = 5
// The list for Undo is limited in entries, in size and in age.
const changesMax = 20
const charactersMax = 2_500_000 // half of what a browser stores for a site
const keepMs = 86400e3
// The browser's event "storage" only reaches other tabs. This event tells the components of this tab.
const changedEvent = 'varve-changes'

const storageKey = () => `varve.changes ${location.pathname}`
// unstored holds the list in memory instead.
let unstored: Change[] | undefined // while the browser's storage is full or forbidden

function readChanges(): Change[] {
  try {
    const all: Change[] = unstored ?? JSON.parse(localStorage.getItem(storageKey()) ?? '[]')
    return all.filter((change) => Date.now() - change.at < keepMs)
  } catch {
    return []
  }
}

// writeChanges stores the list, the latest change first. It drops the oldest changes that exceed the limits.
function writeChanges(all: Change[]) {
  const kept = all.slice(0, changesMax)
  while (kept.length > 1 && JSON.stringify(kept).length > charactersMax) kept.pop()
  try {
    localStorage.setItem(storageKey(), JSON.stringify(kept))
    unstored = undefined
  } catch {
    unstored = kept
  }
  dispatchEvent(new Event(changedEvent))
}

// useChanges returns the changes that this browser can undo for the tenant, the latest first.
export function useChanges(): Change[] {
  const tenant = useAccess().data?.tenant
  const [all, setAll] = useState(readChanges)
  useEffect(() => {
    const control = new AbortController()
    for (const kind of [changedEvent, 'storage']) addEventListener(kind, () => setAll(readChanges()), { signal: control.signal })
    return () => control.abort()
  }, [])
  return all.filter((change) => change.tenant === tenant)
}

// recorded runs a change, and puts the versions before and after it on this browser's list for Undo. The user sees text beside that button.
async function recorded<T extends Pick<Change, 'before' | 'after'>>(text: string, work: () => Promise<T>): Promise<T> {
  const { tenant } = (await get<Access>('status/access')).data
  const versions = await work()
  writeChanges([{ text, at: Date.now(), tenant, ...versions }, ...readChanges()])
  return versions
}

export const hasStatus = (error: unknown, status: number) => error instanceof ApiError && error.status === status

// update edits the latest version. It begins again if somebody saves between its read and its write.
async function update(name: string, edit: (latest: SavedView) => Named) {
  for (let attempt = 1; ; attempt++) {
    const { data: before } = await getView(name).catch((error) => {
      throw hasStatus(error, 404) ? new ApiError('Somebody has deleted or renamed this dashboard.', 'conflict', 404) : error
    })
    const wanted = edit(before)
    try {
      return { before, after: (await putView(name, wanted, before.version)).data }
    } catch (error) {
      if (!hasStatus(error, 412) || attempt === attemptsMax) throw error
    }
  }
}

// create writes without a version, which the server refuses with 412 if the name is taken.
async function create(name: string, content: Content) {
  const { data } = await putView(name, content).catch((error) => {
    throw hasStatus(error, 412) ? new ApiError(`A dashboard with the name “${name}” exists already.`, 'conflict', 409) : error
  })
  return { after: data }
}

// updateDashboard applies an edit to the latest version of a dashboard. Text tells the user what has happened.
export const updateDashboard = async (name: string, text: string, edit: (latest: SavedView) => Named) => (await recorded(text, () => update(name, edit))).after

// saveChange replaces some fields of the version that the user saw, and keeps what others have changed since.
export const saveChange = (seen: SavedView, text: string, fields: Partial<Named>) =>
  updateDashboard(seen.name, text, (latest) => merge(seen, { ...seen, ...fields }, latest))

export const createDashboard = async (name: string, content: Content) => (await recorded(`“${name}” is created.`, () => create(name, content))).after

export async function deleteDashboard(view: Pick<Entry, 'name' | 'version' | 'error'>) {
  if (view.error) return void await deleteView(view) // A damaged dashboard has no content to bring back.
  await recorded(`“${view.name}” is deleted.`, async () => {
    const { data: before } = await getView(view.name)
    await deleteView(view)
    return { before }
  })
}

// revert does the opposite of a change. It creates a deleted dashboard again, or applies an update backwards, or deletes a created
// dashboard if nobody has changed it since.
async function revert({ before, after }: Change): Promise<SavedView | undefined> {
  if (!after) return (await create(before!.name, before!)).after
  if (before) return (await update(after.name, (latest) => merge(after, before, latest))).after
  const { data: latest } = await getView(after.name)
  const content = (view: SavedView) => JSON.stringify({ ...view, version: 0, changed: '', author: '' })
  if (content(latest) !== content(after)) throw new Conflict('Somebody has changed this dashboard since you created it.')
  await deleteDashboard(latest) // This is a change of its own, so one Undo too many loses nothing.
}

// undo takes a change back, and returns the resulting dashboard. It returns nothing if the change had created the dashboard.
// A change that conflicts with a later one leaves the list too, so that Undo can reach the changes before it.
export async function undo(change: Change): Promise<SavedView | undefined> {
  const drop = () => writeChanges(readChanges().filter((other) => other.at !== change.at))
  const view = await revert(change).catch((error) => {
    if (error instanceof Conflict) drop()
    throw error
  })
  drop()
  return view
}

// useSaving gives a form the function run, and the error of the last run. run ignores calls while one is in progress, so that a double
// click saves once.
export function useSaving() {
  const [running] = useState({ now: false })
  const [error, setError] = useState<Error>()
  const run = async (work: () => Promise<unknown>) => {
    if (running.now) return
    running.now = true
    setError(undefined)
    await work().catch(setError)
    running.now = false
  }
  return { run, error, dismiss: () => setError(undefined) }
}
