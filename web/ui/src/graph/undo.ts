// Deletes a dashboard, and takes a change of a dashboard back.

import { ApiError } from '../shared/api'
import { Conflict, hasStatus } from '../shared/form'
import { same } from '../shared/same'
import { forget, record, type Change } from './changes'
import { DashboardEdit, Gone } from './edit'
import { withIDs } from './panelids'
import { deleteView, findView, type Entry, type SavedView } from './saved'

// deleteDashboard deletes only the given version.
export async function deleteDashboard(view: Pick<Entry, 'name' | 'version' | 'error'>) {
  if (view.error) return void await deleteView(view) // A damaged dashboard has no content to bring back.
  const before = await findView(view.name)
  if (!before) return
  // The entry comes first, since the response may be lost. The list offers it only while the name is free.
  const change = await record(`“${view.name}” is deleted.`, { before })
  await deleteView(view).catch((error) => {
    if (error instanceof ApiError && error.status < 500) forget(change)
    throw hasStatus(error, 412) ? new Conflict('Somebody has changed this dashboard in the meantime.') : error
  })
}

const content = (view: SavedView) => ({ ...withIDs(view), version: 0, changed: '', author: '', warnings: [] })

// revert does the opposite of a change. It creates a deleted dashboard again, or applies an update backwards, or deletes a created
// dashboard if nobody has changed it since. Its empty text keeps it off the list for Undo.
async function revert({ before, after }: Change): Promise<SavedView | undefined> {
  if (!after) return new DashboardEdit().save('', before!)
  if (before) return new DashboardEdit(withIDs(after)).save('', { ...noSettings, ...withIDs(before) })
  const latest = await findView(after.name)
  if (!latest) throw new Gone(after.name)
  if (!same(content(latest), content(after))) throw new Conflict('Somebody has changed this dashboard since you created it.')
  await deleteDashboard(latest) // This is a change of its own, so one Undo too many loses nothing.
}

// A setting that the change has added lacks in the version before it.
const noSettings = { from: undefined, to: undefined, step: undefined, refresh: undefined, variables: undefined, deployments: undefined }

// undo takes a change back, and returns the resulting dashboard. It returns nothing if the change had created the dashboard.
// A change that conflicts with a later one leaves the list too, so that Undo can reach the changes before it.
export async function undo(change: Change): Promise<SavedView | undefined> {
  const view = await revert(change).catch((error) => {
    if (error instanceof Conflict) forget(change)
    throw error
  })
  forget(change)
  return view
}
