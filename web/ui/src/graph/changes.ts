// The list of this browser's latest changes to dashboards, for the Undo button. edit.ts adds to it, and undo.ts takes a change back.
// It is kept in localStorage, each change with the dashboard before and after it.

import { useEffect, useState } from 'preact/hooks'
import { knownAccess, useAccess } from '../shared/access'
import type { SavedView } from './saved'

// Versions has no before if a change created the dashboard, and no after if it deleted the dashboard.
export interface Versions { before?: SavedView; after?: SavedView }

// Change is one entry of the list. text describes it to the user, and at is its time in milliseconds.
export interface Change extends Versions { text: string; at: number; tenant: string }

// The list for Undo is limited in entries, in size and in age.
const changesMax = 20
const charactersMax = 2_500_000 // half of what a browser stores for a site
const keepMs = 86400e3
// The browser's event "storage" only reaches other tabs. This event tells the components of this tab.
const changedEvent = 'varve-changes'

// A change from before this time was made before the last reload.
export const loadedAt = Date.now()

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

// record puts a change on the list, unless it has no text. The user sees the text beside the Undo button.
export async function record(text: string, versions: Versions): Promise<Change> {
  const change = { text, at: Date.now(), tenant: (await knownAccess()).data.tenant, ...versions }
  if (text) writeChanges([change, ...readChanges()])
  return change
}

export const forget = (change: Change) => writeChanges(readChanges().filter((other) => other.at !== change.at))
