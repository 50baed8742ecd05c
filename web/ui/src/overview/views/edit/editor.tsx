// The form in which a user adds or edits one panel of a dashboard, with a live preview. saved.tsx loads this module on demand. The
// module also exports the form Settings, so that both forms come in one download.
//
// EditPanel and NewDashboard decide how a panel is saved. Both render PanelForm, which holds the unsaved panel.
// In names, a view is a dashboard. A Panel is the form in which the UI holds a panel, and a SavedPanel is the form that the server
// stores.

import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { letter } from '../../../graph/answers'
import { DashboardEdit, Gone, waysOn, type Way } from '../../../graph/edit'
import { newID } from '../../../graph/panelids'
import { checkParses } from '../../../graph/parsing'
import { nameMax, newRefresh, panelName, toState, type SavedView } from '../../../graph/saved'
import { Editor } from '../../../metrics/query/editor'
import { Field, Tick } from '../../../metrics/query/fields'
import { StylesForm, ThresholdFields, UnitFields, unitsOf } from '../../../metrics/query/forms'
import { withExpressions, withNewExpression, withoutExpression } from '../../../metrics/query/panel'
import { expressions } from '../../../metrics/query/questions'
import { FormProblem, Mistake, Progress, useForm } from '../../../shared/form'
import { unitNames, visible, type Unit } from '../../../shared/format'
import { Warnings } from '../../../shared/parts'
import { expressionsMax, newPanel, type Panel } from '../../../shared/route'
import type { SavedPanel, Style, Variable } from '../../../shared/view'
import { Shown, type Shared } from '../shown'
import { commonUnit, kindOf, kinds, namedVariables, toSaved, typedOf, withKind, withUnit } from './draft'
import { NameField } from '../../../graph/naming'
import './editor.css'

export { Settings } from './settings'

// shared is what all panels of the dashboard have in common, such as the time range and the values of the variables.
interface Common { shared: Shared; cancelLink: string; onSaved: OnSaved }

// OnSaved gets the saved dashboard and the index of the saved panel. It gets no index after "Save and add another".
type OnSaved = (view: SavedView, place?: number) => void

// Stored is the dashboard after a save, and the id of the saved panel.
interface Stored { view: SavedView; id: string }

// EditPanel edits the panel at index of a saved dashboard. Without an index, it adds a panel at the end.
export function EditPanel({ view, index, ...common }: Common & { view: SavedView; index?: number }) {
  // view changes when others save. seen stays the version that this edit started from.
  const [{ seen, edit, freshID }] = useState(() => ({ seen: view, edit: new DashboardEdit(view), freshID: newID() }))
  const original = index === undefined ? undefined : seen.panels[index]
  const [first] = useState(() => (original ? toState({ panels: [original] }).panels[0] : newPanel()))
  const add = async (panel: SavedPanel, way?: Way) =>
    ({ id: freshID, view: await edit.save(`${panelName(panel)} is added.`, { panels: [...seen.panels, { ...panel, id: freshID }] }, way) })
  if (index === undefined) return <PanelForm {...common} heading="Add a panel" first={first} store={add} adding />
  if (!original) return <p class="empty">This dashboard has no such panel. <a href={common.cancelLink}>Show the dashboard</a></p>
  const replace = async (panel: SavedPanel, way?: Way) =>
    ({ id: original.id!, view: await edit.save(`${panelName(panel)} is saved.`, { panels: seen.panels.with(index, { ...panel, id: original.id }) }, way) })
  return <PanelForm {...common} heading="Edit the panel" first={first} store={replace} storeAsNew={(panel) => add({ ...panel, section: undefined, collapsed: undefined })} />
}

// NewDashboard asks for a name and a first panel, and creates the dashboard with both, since a dashboard needs a panel. onVariables
// reports the variables that the expressions use, so that the page can show their drop-downs before the save.
export function NewDashboard({ onVariables, ...common }: Common & { onVariables(all: Variable[]): void }) {
  const [name, setName] = useState('')
  const [{ edit, id }] = useState(() => ({ edit: new DashboardEdit(), id: newID() }))
  const create = async (panel: SavedPanel, way?: Way) => {
    const content = { name: name.trim(), refresh: newRefresh, variables: namedVariables(panel.queries), panels: [{ ...panel, id }] }
    return { id, view: await edit.save(`“${content.name}” is created.`, content, way) }
  }
  return (
    <PanelForm {...common} heading="The first panel" first={newPanel()} name={name} store={create} onRun={(texts) => onVariables(namedVariables(texts))} adding>
      <div class="card view-fields">
        <NameField value={name} onInput={setName} />
        <span class="note">A matcher such as <code>{'{instance="$instance"}'}</code> in this panel gives the dashboard a menu. Settings has the range and further variables.</span>
      </div>
    </PanelForm>
  )
}

interface FormProps extends Common {
  heading: string
  first: Panel
  adding?: boolean
  children?: ComponentChildren
  name?: string // of a new dashboard, as it is typed
  store(panel: SavedPanel, way?: Way): Promise<Stored>
  storeAsNew?(panel: SavedPanel): Promise<Stored> // after somebody else has changed the same panel
  onRun?(texts: string[]): void
}

// PanelForm starts with the panel first. It shows the title, the expressions, the preview and the options.
function PanelForm({ shared, cancelLink, heading, first, adding, name, children, store, storeAsNew, onSaved, onRun }: FormProps) {
  const [panel, setPanel] = useState(first)
  // ran has the expressions as they were last run. The preview uses these, so that it sends no half-typed query.
  const [ran, setRan] = useState(expressions(first))
  // derived has the unit that the preview has worked out for each expression. It applies where the user chooses none.
  const [derived, setDerived] = useState<Unit[]>([])
  const form = useForm([name, typedOf(panel)], { place: ['name', 'edit'] })
  const element = useRef<HTMLFormElement>(null)
  useEffect(() => {
    scrollTo(0, 0)
    if (!element.current!.contains(document.activeElement)) element.current!.querySelector('input')!.focus({ preventScroll: true })
  }, [])
  const run = (next: Panel) => {
    setPanel(next)
    setRan(expressions(next))
    onRun?.(expressions(next))
  }
  const save = (write: (saved: SavedPanel) => Promise<Stored>, another = false) => {
    if (!element.current!.reportValidity()) return
    const checked = async () => {
      const saved = toSaved(panel)
      if (!saved) throw new Mistake('Write an expression first.')
      await checkParses(saved.queries, { variables: shared.state.variables, bindings: shared.bindings }, expressions(first))
      return write(saved)
    }
    form.save(checked, ({ view, id }) => onSaved(view, another ? undefined : Math.max(0, view.panels.findIndex((p) => p.id === id))))
  }
  const ways = {
    ...(storeAsNew && !(form.error instanceof Gone) && { 'Save mine as a new panel': () => save(storeAsNew) }),
    ...waysOn(form.error, (way) => save((saved) => store(saved, way))),
  }
  // unknown has the variables that the expressions use and the dashboard lacks. A new dashboard, which passes onRun, creates them
  // itself.
  const unknown = onRun ? [] : namedVariables(ran).filter(({ name }) => !shared.state.variables?.some((v) => v.name === name))
  // A new key remounts the preview, which then queries again and works out the units. The key changes when other expressions are run,
  // and when the user sets or clears a unit ('short' is the default).
  const previewKey = JSON.stringify([ran, unitsOf(panel, []).map((unit) => unit === 'short')])
  return (
    <form ref={element} class="panel-editor" aria-label={heading} onSubmit={(e) => e.preventDefault()}>
      {children}
      <div class="toolbar">
        <h2 class="spread">{heading}</h2>
        <a class="button" href={cancelLink}>Cancel</a>
        {adding && <button type="button" onClick={() => save(store, true)}>Save and add another</button>}
        <button type="button" class="primary" onClick={() => save(store)}>Save</button>
      </div>
      <FormProblem form={form} ways={ways} />
      <Progress form={form} />
      <div class="editor-grid">
        <TitleAndKind panel={panel} onChange={setPanel} />
        <div class="card expressions">
          <Expressions panel={panel} onChange={setPanel} onRun={run} />
          <Warnings all={unknown.map((v) => `This dashboard has no variable $${v.name}. Save the panel, and add the variable in Settings.`)} />
        </div>
        <div class="section saved preview" role="region" aria-label="Preview">
          {ran.join('').trim() === '' ? <p class="card empty">Write an expression and press Enter to see the panel.</p> : (
            <div class="board">
              <Shown key={previewKey} {...shared} panel={withExpressions({ ...panel, width: undefined }, ran)} figure={false} thrifty={false}
                preview={{ onUnits: setDerived, onRewrite: (texts) => run(withExpressions(panel, texts)) }} />
            </div>
          )}
        </div>
        <Options panel={panel} derived={derived} onChange={setPanel} />
      </div>
    </form>
  )
}

interface PartProps { panel: Panel; onChange(next: Panel): void }

// withStyle changes the style, such as the legend or the thresholds, of the expression at index.
const withStyle = (panel: Panel, index: number, change: Style): Panel =>
  ({ ...panel, styles: expressions(panel).map((_, i) => ({ ...panel.styles?.[i], ...(i === index && change) })) })

const TitleAndKind = ({ panel, onChange }: PartProps) => (
  <div class="card view-fields title-and-kind">
    <label>Title<input maxLength={nameMax} value={panel.title ?? ''} onInput={(e) => onChange({ ...panel, title: e.currentTarget.value })} /></label>
    <fieldset>
      <legend>Kind</legend>
      {kinds.map((kind) => (
        <label key={kind} class="tick"><input type="radio" name="kind" checked={kindOf(panel) === kind} onChange={() => onChange(withKind(panel, kind))} /> {kind}</label>
      ))}
    </fieldset>
  </div>
)

// Expressions has a row for each PromQL expression, lettered A, B and so on. Typing calls onChange. Enter, or leaving the field, calls
// onRun, which also updates the preview. panel.layout is set for a table or a number, which has names instead of a legend.
function Expressions({ panel, onChange, onRun }: PartProps & { onRun(next: Panel): void }) {
  const texts = expressions(panel)
  return (
    <>
      <h3>Expressions</h3>
      {texts.map((text, i) => (
        <div key={`${i} of ${texts.length}`} class="expression-row">
          <div class="ask" onFocusOut={() => onRun(panel)}>
            <i class="letter" aria-hidden="true">{letter(i)}</i>
            <Editor value={text} error="" label={`Expression ${letter(i)}`} onChange={(typed) => onChange(withExpressions(panel, texts.with(i, typed)))} onRun={() => onRun(panel)} />
          </div>
          <div class="view-fields">
            <Field label={`${panel.layout ? 'Name' : 'Legend'} of ${letter(i)}`} value={panel.styles?.[i]?.name} hint={panel.layout ? 'optional' : '{{instance}}'}
              onSet={(name) => onChange(withStyle(panel, i, { name }))} />
            {texts.length > 1 && <button type="button" aria-label={`Remove expression ${letter(i)}`} onClick={() => onRun(withoutExpression(panel, i))}>×</button>}
          </div>
        </div>
      ))}
      <div class="toolbar slim">
        <button type="button" disabled={texts.length >= expressionsMax} onClick={() => onRun(withNewExpression(panel))}>Add an expression</button>
        <button type="button" onClick={() => onRun(panel)}>Run</button>
      </div>
    </>
  )
}

// Options has the unit and the thresholds. The rarer settings are behind "More options".
function Options({ panel, derived, onChange }: PartProps & { derived: Unit[] }) {
  const [more, setMore] = useState(false)
  const units = unitsOf(panel, derived)
  const unit = commonUnit(panel)
  const automatic = unit === '' && derived[0] ? `automatic: ${unitNames[derived[0]]}` : 'automatic'
  const thresholds = (own: string, i: number) => (
    <div key={i} class="view-fields" role="group" aria-label={`Thresholds of ${letter(i)}`}>
      {units.length > 1 && <span class="note">{letter(i)} {visible(panel.styles?.[i]?.name ?? '')}</span>}
      <ThresholdFields style={panel.styles?.[i] ?? {}} unit={own} set={(change) => onChange(withStyle(panel, i, change))} />
    </div>
  )
  return (
    <div class="card options">
      <div class="view-fields">
        <UnitFields value={unit ?? 'differs by expression'} unset={automatic} states={!!panel.layout} onSet={(chosen) => onChange(withUnit(panel, chosen))} />
      </div>
      <h3>Thresholds</h3>
      {panel.layout || kindOf(panel) === 'Graph' ? units.map(thresholds) : <p class="note">Only a graph, a number or a table with columns shows thresholds.</p>}
      <button type="button" aria-expanded={more} onClick={() => setMore(!more)}>More options</button>
      {more && kindOf(panel) === 'Graph' && (
        <div class="view-fields">
          <Tick label="stacked" value={panel.drawing === 'stacked'} onSet={(stacked) => onChange({ ...panel, drawing: stacked ? 'stacked' : 'lines' })} />
          <Tick label="exemplars" value={panel.exemplars} onSet={(exemplars) => onChange({ ...panel, exemplars: !!exemplars })} />
          <Tick label="and a week before" value={panel.week} onSet={(week) => onChange({ ...panel, week: !!week })} />
        </div>
      )}
      {more && <StylesForm look={panel} units={units} onChange={(look) => onChange({ ...panel, ...look })} inEditor />}
    </div>
  )
}
