// Writes what a form or a button changes in a saved dashboard.
//
// Several people may edit one dashboard. So each write names the version that it builds on, and the server answers 412 if that version
// is outdated. The write then reads the latest version and applies the change again (merge.ts).
// A response may be lost. So an edit remembers what it has sent, and a repeated save finds its own work and adds nothing.
//
// In names, a view is a dashboard. A SavedView is a dashboard as the server returns it, with its name and version.

import { ApiError } from '../shared/api'
import { Conflict, hasStatus } from '../shared/form'
import { same } from '../shared/same'
import { record, type Versions } from './changes'
import { merge, type Named } from './merge'
import { findView, listViews, putView, type SavedView } from './saved'

// How often a save is tried while others keep saving first.
const attemptsMax = 5
// How many of the latest dashboards are read to find one that was renamed.
const candidatesMax = 10

// Gone says that the dashboard no longer has its name. successor names a dashboard that was saved since, and has some of its panels.
export class Gone extends Conflict {
  constructor(name: string, readonly successor?: string) {
    super(`Somebody has deleted or renamed the dashboard “${name}”.`)
  }
}

const taken = (name: string) => new ApiError(`A dashboard with the name “${name}” exists already.`, 'conflict', 409)

// Way is the user's choice after a conflict: to overrule the other change, to follow a new name, or to create a deleted dashboard again.
export interface Way { force?: boolean; into?: string; revive?: boolean }

// DashboardEdit lasts as long as one form. It starts from the version that the user saw, or from nothing for a new dashboard.
export class DashboardEdit {
  private sent: Named[] = []
  private name?: string // under which the dashboard was last found
  private unconfirmed?: Versions // of a write that has had no response

  constructor(readonly seen?: SavedView) {
    this.name = seen?.name
  }

  // save replaces some fields of the version that the user saw, and keeps what others have changed since. The user sees text beside Undo.
  async save(text: string, fields: Partial<Named>, { force, into, revive }: Way = {}): Promise<SavedView> {
    const base = this.seen ?? { name: '', panels: [] }
    const mine = { ...base, ...fields }
    this.name = into ?? this.name
    for (let attempt = 1; ; attempt++) {
      const latest = await this.findLatest()
      if (!latest && this.seen && !revive) throw new Gone(this.name!, await findSuccessor(this.seen))
      const wanted = latest ? merge(base, mine, latest, { sent: this.sent, force }) : mine
      if (latest && same(wanted, latest)) return this.confirm(text, latest)
      if (!same(mine, this.sent.at(-1))) this.sent.push(mine)
      try {
        return await this.write(text, wanted, latest)
      } catch (error) {
        if (!hasStatus(error, 412) || attempt === attemptsMax) throw error
        if (!latest) throw taken(wanted.name)
      }
    }
  }

  // findLatest also looks under the name of a write whose response was lost. It knows a dashboard that it has created by a panel's id.
  private async findLatest(): Promise<SavedView | undefined> {
    const known = this.name === undefined ? undefined : await findView(this.name)
    const lost = this.unconfirmed?.after
    if (known || !lost) return known
    const found = await findView(lost.name)
    if (!found?.panels.some((p) => lost.panels.some((own) => own.id === p.id && same(own.queries, p.queries)))) return undefined
    this.name = found.name
    return found
  }

  private async write(text: string, wanted: Named, before?: SavedView): Promise<SavedView> {
    const earlier = this.unconfirmed
    this.unconfirmed = { before, after: { ...wanted, version: 0 } }
    const after = await putView(before?.name ?? wanted.name, wanted, before?.version).catch((error) => {
      if (error instanceof ApiError && error.status < 500) this.unconfirmed = earlier
      throw error
    })
    this.unconfirmed = undefined
    this.name = after.name
    await record(text, { before, after })
    return after
  }

  // confirm ends a save that has nothing to write. If a write without a response did the work, Undo gets that write now.
  private async confirm(text: string, latest: SavedView): Promise<SavedView> {
    const lost = this.unconfirmed
    this.unconfirmed = undefined
    if (lost) await record(text, { ...lost, after: { ...lost.after!, version: latest.version } })
    return latest
  }
}

// findSuccessor only makes a guess, which the user has to confirm.
async function findSuccessor(seen: SavedView): Promise<string | undefined> {
  const { views } = (await listViews()).data
  const newer = views.filter((v) => !v.error && v.version > seen.version).sort((a, b) => b.version - a.version)
  for (const { name } of newer.slice(0, candidatesMax)) {
    const shared = (await findView(name))?.panels.filter((p) => seen.panels.some((old) => old.id === p.id && same(old.queries, p.queries)))
    if (shared && 2 * shared.length >= seen.panels.length) return name
  }
}

// waysOn returns the buttons that lead out of a failed save, for FormProblem.
export function waysOn(error: Error | undefined, save: (way: Way) => void): Record<string, () => void> {
  if (!(error instanceof Gone)) return { 'Save mine anyway': () => save({ force: true }) }
  const { successor } = error
  return { ...(successor && { [`Save it in “${successor}”`]: () => save({ into: successor }) }), 'Create the dashboard again': () => save({ revive: true }) }
}
