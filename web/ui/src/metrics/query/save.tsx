// The form of the Query page that adds its panels to a dashboard. It never replaces a panel.

import { useRef, useState } from 'preact/hooks'
import { DashboardEdit, waysOn, type Way } from '../../graph/edit'
import { newID, withNewIDs } from '../../graph/panelids'
import { checkParses } from '../../graph/parsing'
import { findView, listViews, mayNotSave, nameMax, newRefresh, toContent, viewLink } from '../../graph/saved'
import { fill, type Bindings } from '../../graph/variables'
import { NameField } from '../../graph/naming'
import { useAccess } from '../../shared/access'
import { hasWords } from '../../shared/data'
import { closing, FormProblem, Mistake, Progress, useForm } from '../../shared/form'
import { beginning, count, counted, visible } from '../../shared/format'
import { useLookup } from '../../shared/load'
import { Problem } from '../../shared/parts'
import type { QueryState } from '../../shared/route'

interface Props { state: QueryState; bindings?: Bindings; onChange(next: QueryState): void; onClose(): void }

export function SaveForm({ state, bindings, onChange, onClose }: Props) {
  const refusal = mayNotSave(useAccess().data)
  const list = useLookup('views', listViews)
  const [target, setTarget] = useState('') // empty for a new dashboard
  const [name, setName] = useState('')
  // Each target keeps its edit, so that a repeated save finds what an earlier one has stored.
  const [{ id, edits }] = useState(() => ({ id: newID(), edits: new Map([['', new DashboardEdit()]]) }))
  // A range that was zoomed into would show the past for ever.
  const content = withNewIDs(toContent(state.to === 'now' && state.from.startsWith('now-') ? state : { ...state, from: 'now-1h', to: 'now' }), id)
  // The panels and their titles are kept in the address, so only the target and the name can be lost.
  const form = useForm([target, target ? '' : name, content], { untouched: ['', '', content], place: [] })
  const { cancel, onKeyDown } = closing(form, onClose)
  const fault = content.panels.length === 0 ? 'Write an expression first.' : ''

  const add = async (way?: Way) => {
    if (!edits.has(target)) {
      const found = await findView(target)
      if (!found) throw new Mistake(`Somebody has deleted or renamed the dashboard “${target}”. Choose another.`)
      edits.set(target, new DashboardEdit(found))
    }
    const edit = edits.get(target)!
    const view = edit.seen!
    const lacking = new Map([...(bindings ?? [])].filter(([variable]) => !view.variables?.some((v) => v.name === variable)))
    const added = content.panels.map((p) => ({ ...p, queries: p.queries.map((text) => fill(text, lacking, null, state.variables).expr) }))
    return edit.save(`The Query page has added ${counted(added.length, 'panel')}.`, { panels: [...view.panels, ...added] }, way)
  }
  const create = (way?: Way) => edits.get('')!.save(`“${name.trim()}” is created.`, { ...content, name: name.trim(), refresh: content.refresh || newRefresh }, way)
  const save = (way?: Way) => form.save(async () => {
    await checkParses(content.panels.flatMap((p) => p.queries), { variables: state.variables, bindings })
    return (target ? add(way) : create(way)).finally(list.again)
  }, (view) => { location.hash = viewLink(view.name) })
  const retitle = (i: number, title: string) => onChange({ ...state, panels: state.panels.with(i, { ...state.panels[i], title }) })
  const outcome = target
    ? `The dashboard keeps its panels, range and menus.${content.variables ? ' A variable that it lacks is replaced by its present value.' : ''}`
    : `It opens with the last ${content.from!.slice('now-'.length)}, for all users of this tenant.`
  if (refusal) return <p class="warning" role="status">{refusal}</p>
  return (
    <form class="card saving" aria-label="Add to a dashboard" onSubmit={(e) => { e.preventDefault(); save() }} onKeyDown={onKeyDown}>
      <Target names={list.data?.views.filter((v) => !v.error).map((v) => v.name) ?? []} value={target} onSet={(next) => { setTarget(next); form.dismiss() }} />
      {!target && <NameField value={name} onInput={setName} />}
      <div class="titles">
        {state.panels.map((p, i) => p.expr.trim() !== '' && (
          <label key={i}>
            <span>Title of panel {i + 1}</span>
            <input maxLength={nameMax} value={p.title ?? ''} placeholder={beginning(p.expr, 80)} onInput={(e) => retitle(i, e.currentTarget.value)} />
          </label>
        ))}
      </div>
      <FormProblem form={form} ways={waysOn(form.error, save)} />
      <Problem error={form.error ? undefined : list.error} />
      <Progress form={form} />
      <div class="toolbar">
        <button type="submit" class="primary" disabled={fault !== '' || !bindings}>{target ? 'Add to the dashboard' : 'Save the dashboard'}</button>
        <button type="button" onClick={cancel}>Cancel</button>
        <span class="note" role="status">{fault || outcome}</span>
      </div>
    </form>
  )
}

const searchFromNames = 9

// Target is the menu of the dashboards. Its search reads as that of their list, and never changes the choice.
function Target({ names, value, onSet }: { names: string[]; value: string; onSet(name: string): void }) {
  const [search, setSearch] = useState('')
  const menu = useRef<HTMLSelectElement>(null)
  const found = names.filter((name) => hasWords(name, search))
  const offered = value === '' || found.includes(value) ? found : [value, ...found]
  // Enter would save to the dashboard that was chosen before the search.
  const toMenu = (e: KeyboardEvent) => {
    if (e.key !== 'Enter') return
    e.preventDefault()
    menu.current!.focus()
  }
  return (
    <>
      {names.length >= searchFromNames && (
        <label>
          Search dashboards
          <input type="search" placeholder="words of the name" value={search} onInput={(e) => setSearch(e.currentTarget.value)} onKeyDown={toMenu} />
        </label>
      )}
      <label>
        Add to
        <select ref={menu} value={value} onChange={(e) => onSet(e.currentTarget.value)}>
          <option value="">a new dashboard</option>
          {offered.map((name) => <option key={name} value={name}>{visible(name)}</option>)}
        </select>
      </label>
      {search !== '' && <span class="note" role="status">The search finds {count(found.length)} of {counted(names.length, 'dashboard')}.</span>}
    </>
  )
}
