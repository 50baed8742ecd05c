// The form Settings of a saved dashboard: its name, default time range, step, refresh interval and variables. It can also delete the
// dashboard. Only this form saves the range and the variables. The controls above the panels change just the URL.
//
// In names, a view is a dashboard. A menu is the drop-down of a variable. saved.tsx shows this form in place of the panels.

import { useState } from 'preact/hooks'
import { DashboardEdit, waysOn, type Way } from '../../../graph/edit'
import { NameField } from '../../../graph/naming'
import { checkMenus, checkParses } from '../../../graph/parsing'
import { toContent, toState, type SavedView } from '../../../graph/saved'
import { deleteDashboard } from '../../../graph/undo'
import { references, variableFault, withMetric, type Bindings } from '../../../graph/variables'
import { Field, Tick } from '../../../metrics/query/fields'
import { VariablesForm } from '../../../metrics/query/forms'
import { resolve } from '../../../metrics/query/query'
import { FormProblem, Mistake, Progress, useForm, useHalfTyped, useSaves } from '../../../shared/form'
import { Problem, Warnings } from '../../../shared/parts'
import { canonical } from '../../../shared/same'
import { useUTC } from '../../../shared/store'
import { formatDuration, typedDuration } from '../../../shared/time'
import { RangeFields } from '../../../shared/timefield'
import type { Variable } from '../../../shared/view'

interface Props {
  view: SavedView
  chosen?: Variable[] // the menus as the user has set them
  bindings?: Bindings
  cancelLink: string
  onSaved(view: SavedView): void
}

// Each open browser runs all queries of the dashboard at each refresh.
const refreshMinMs = 1000

// storedRefresh writes what was typed in the notation that is stored. A text that is no duration stays, for refreshFault.
function storedRefresh(text: string): string {
  const ms = typedDuration(text)
  return text === 'off' ? '' : ms ? formatDuration(ms) : text
}

function refreshFault(text: string): string {
  const ms = typedDuration(text)
  if (text !== '' && !ms) return `“${text}” is not an interval: write 30s or 5m`
  return ms && ms < refreshMinMs ? `A refresh every ${text} would overload the server: write 1s or more` : ''
}

// expressionsOf lists the PromQL that this form edits.
const expressionsOf = ({ deployments, variables = [] }: SavedView) => [deployments ?? '', ...variables.map((v) => v.match ?? '')]

// missed names the variables that an edit has removed or renamed, although a panel uses them.
function missed(before: SavedView, after: SavedView): string[] {
  const used = new Set(before.panels.flatMap((p) => p.queries).flatMap((text) => references(text)))
  return (before.variables ?? []).map((v) => v.name).filter((name) => used.has(name) && !after.variables?.some((v) => v.name === name))
}

export function Settings({ view, chosen, bindings, cancelLink, onSaved }: Props) {
  // seen is the dashboard as it was when the form opened, and draft has the user's edits. edit saves only their difference, so it keeps
  // what other people have changed meanwhile.
  const [{ seen, edit }] = useState(() => ({ seen: view, edit: new DashboardEdit(view) }))
  const [draft, setDraft] = useState(view)
  // keepChosen is the checkbox that saves the menus' current values as their defaults.
  const [keepChosen, setKeepChosen] = useState<true>()
  const [utc] = useUTC()
  const state = toState(draft)
  const form = useForm(canonical([draft.name, state, keepChosen]), { place: ['name', 'edit'] })
  const deleting = useSaves()
  // The fields of the range report a time only when they lose the focus.
  const [typingTime, setTypingTime] = useState(false)
  useHalfTyped(typingTime)
  const set = (change: Partial<SavedView>) => setDraft({ ...draft, ...change })
  // withMetric lets a new variable take its values from the first metric of the dashboard that uses it.
  const setVariables = (all: Variable[]) => set({ variables: all.map((v) => withMetric(v, seen.panels.flatMap((p) => p.queries))) })

  // fault returns the message for the first invalid setting, if there is one. resolve returns a string for an invalid range.
  const fault = () => {
    const range = resolve(state, Date.now(), utc, 1)
    if (typeof range === 'string') return range
    return (draft.refresh !== seen.refresh && refreshFault(state.refresh)) || draft.variables?.map(variableFault).find(Boolean)
  }
  // withChoice gives a variable the values that its menu has now. A variable without multiple choice keeps only the first.
  const withChoice = (v: Variable) => ({ ...v, values: chosen?.find((other) => other.name === v.name)?.values?.slice(0, v.multiple ? undefined : 1) })
  const save = (way?: Way) => form.save(async () => {
    const mistake = fault()
    if (mistake) throw new Mistake(mistake)
    await checkParses(expressionsOf(draft), { variables: draft.variables, bindings }, expressionsOf(seen))
    await checkMenus(draft.variables, bindings, seen.variables)
    const { variables } = toContent({ ...state, variables: keepChosen ? draft.variables?.map(withChoice) : draft.variables })
    return edit.save('The settings are saved.', { ...draft, name: draft.name.trim(), variables }, way)
  }, onSaved)
  const remove = () => deleting.run('delete', async () => {
    await deleteDashboard(view)
    form.discard()
    location.hash = '#/views'
  })
  const setRange = (from: string, to: string) => {
    setTypingTime(false)
    set({ from, to })
  }
  // A relative end begins with "now" or a minus sign. Any other end is a fixed time.
  const isFixed = !/^\s*(now|-)/.test(state.to)
  return (
    <form class="panel-editor" aria-label="Settings" onSubmit={(e) => { e.preventDefault(); save() }}>
      <div class="toolbar">
        <h2 class="spread">Settings</h2>
        <a class="button" href={cancelLink}>Cancel</a>
        <button type="submit" class="primary">Save</button>
      </div>
      <FormProblem form={form} ways={waysOn(form.error, save)} />
      <Progress form={form} />
      <div class="card">
        <div class="view-fields">
          <NameField value={draft.name} onInput={(name) => set({ name })} />
          <Field label="Default step" value={state.step} hint="automatic" onSet={(step) => set({ step })} />
          <Field label="Refresh every" value={state.refresh} hint="off, or such as 30s" onSet={(text) => set({ refresh: storedRefresh(text) })} />
        </div>
        <fieldset class="view-fields opening" onInput={() => setTypingTime(true)} onFocusOut={() => setTypingTime(false)}>
          <legend>Opens with the range</legend>
          <RangeFields range={state} onSet={setRange} />
        </fieldset>
        <div class="view-fields">
          <Field label="Mark deployments" value={draft.deployments} hint={'process_start_time_seconds{job="shop"}'} onSet={(deployments) => set({ deployments })} />
        </div>
        {isFixed && <Warnings all={['The range ends at a fixed time, so nobody will see current values.']} />}
        {draft.name.trim() !== seen.name && <p class="note">Links with the old name stop working.</p>}
      </div>
      <h3>Variables</h3>
      <VariablesForm all={draft.variables ?? []} onChange={setVariables} />
      <Warnings all={missed(seen, draft).map((name) => `A panel uses $${name}, which is no longer a variable.`)} />
      {!!seen.variables?.length && <p><Tick label="Open with the values that the menus have now" value={keepChosen} onSet={setKeepChosen} /></p>}
      <button type="button" class="danger" onClick={remove}>Delete the dashboard</button>
      <Problem error={deleting.error} />
    </form>
  )
}
