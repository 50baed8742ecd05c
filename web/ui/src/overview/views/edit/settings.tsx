// The form Settings of a saved dashboard: its name, default time range, step, refresh interval and variables. It can also delete the
// dashboard. Only this form saves the range and the variables. The controls above the panels change just the URL.
//
// In names, a view is a dashboard. A menu is the drop-down of a variable. saved.tsx shows this form in place of the panels.

import { useRef, useState } from 'preact/hooks'
import { toContent, toState, type SavedView } from '../../../graph/saved'
import { variableFault, withMetric } from '../../../graph/variables'
import { Field, Tick } from '../../../metrics/query/fields'
import { VariablesForm } from '../../../metrics/query/forms'
import { resolve } from '../../../metrics/query/query'
import { ApiError } from '../../../shared/api'
import { Problem, Warnings } from '../../../shared/parts'
import { useUTC } from '../../../shared/store'
import { fixedTime, parseDuration, shownTime } from '../../../shared/time'
import type { Variable } from '../../../shared/view'
import { deleteDashboard, saveChange, useSaving } from '../../../graph/changes'
import { NameField } from '../../../graph/naming'

interface Props {
  view: SavedView
  chosen?: Variable[] // the menus as the user has set them
  cancelLink: string
  onSaved(view: SavedView): void
}

export function Settings({ view, chosen, cancelLink, onSaved }: Props) {
  // seen is the dashboard as it was when the form opened, and draft has the user's edits. saveChange saves only their difference, so
  // it keeps what other people have changed meanwhile.
  const [seen] = useState(view)
  const [draft, setDraft] = useState(view)
  // keepChosen is the checkbox that saves the menus' current values as their defaults.
  const [keepChosen, setKeepChosen] = useState<true>()
  const [utc] = useUTC()
  const { run, error } = useSaving()
  const form = useRef<HTMLFormElement>(null)
  const state = toState(draft)
  const set = (change: Partial<SavedView>) => setDraft({ ...draft, ...change })
  // withMetric lets a new variable take its values from the first metric of the dashboard that uses it.
  const setVariables = (all: Variable[]) => set({ variables: all.map((v) => withMetric(v, seen.panels.flatMap((p) => p.queries))) })

  // fault returns the message for the first invalid setting, if there is one. resolve returns a string for an invalid range.
  const fault = () => {
    const range = resolve(state, Date.now(), utc, 1)
    if (typeof range === 'string') return range
    if (state.refresh && !parseDuration(state.refresh)) return `“${state.refresh}” is not an interval: write 30s or 5m`
    return draft.variables?.map(variableFault).find(Boolean)
  }
  // withChoice gives a variable the values that its menu has now. A variable without multiple choice keeps only the first.
  const withChoice = (v: Variable) => ({ ...v, values: chosen?.find((other) => other.name === v.name)?.values?.slice(0, v.multiple ? undefined : 1) })
  const save = () => run(async () => {
    if (!form.current!.reportValidity()) return
    const mistake = fault()
    if (mistake) throw new ApiError(mistake, 'conflict', 0)
    const { variables } = toContent({ ...state, variables: keepChosen ? draft.variables?.map(withChoice) : draft.variables })
    onSaved(await saveChange(seen, 'The settings are saved.', { ...draft, name: draft.name.trim(), variables }))
  })
  const remove = () => run(async () => {
    await deleteDashboard(view)
    location.hash = '#/views'
  })
  // A relative end begins with "now" or a minus sign. Any other end is a fixed time.
  const isFixed = !/^\s*(now|-)/.test(state.to)
  return (
    <form ref={form} class="panel-editor" aria-label="Settings" onSubmit={(e) => e.preventDefault()}>
      <div class="toolbar">
        <h2 class="spread">Settings</h2>
        <a class="button" href={cancelLink}>Cancel</a>
        <button type="button" class="primary" onClick={save}>Save</button>
      </div>
      <Problem error={error} />
      <div class="card">
        <div class="view-fields">
          <NameField value={draft.name} onInput={(name) => set({ name })} />
          <Field label="Opens from" value={shownTime(state.from, utc)} onSet={(text) => set({ from: fixedTime(text, utc) })} />
          <Field label="Opens up to" value={shownTime(state.to, utc)} onSet={(text) => set({ to: fixedTime(text, utc) })} />
          <Field label="Default step" value={state.step} hint="automatic" onSet={(step) => set({ step })} />
          <Field label="Refresh every" value={state.refresh} hint="off, or such as 30s" onSet={(text) => set({ refresh: text === 'off' ? '' : text })} />
        </div>
        <div class="view-fields">
          <Field label="Mark deployments" value={draft.deployments} hint={'process_start_time_seconds{job="shop"}'} onSet={(deployments) => set({ deployments })} />
        </div>
        {isFixed && <Warnings all={['The range ends at a fixed time, so nobody will see current values.']} />}
        {draft.name.trim() !== seen.name && <p class="note">Links with the old name stop working.</p>}
      </div>
      <h3>Variables</h3>
      <VariablesForm all={draft.variables ?? []} onChange={setVariables} />
      {!!seen.variables?.length && <p><Tick label="Open with the values that the menus have now" value={keepChosen} onSet={setKeepChosen} /></p>}
      <button type="button" class="danger" onClick={remove}>Delete the dashboard</button>
    </form>
  )
}
