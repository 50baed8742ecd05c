// The form of the Query page that adds its panels to a dashboard. It never replaces a panel.

import { useState } from 'preact/hooks'
import { listViews, mayNotSave, nameMax, toContent, viewLink, type SavedView } from '../../graph/saved'
import { fill, type Bindings } from '../../graph/variables'
import { createDashboard, updateDashboard, useSaving } from '../../graph/changes'
import { NameField } from '../../graph/naming'
import { useAccess } from '../../shared/access'
import { beginning, counted, visible } from '../../shared/format'
import { useLookup } from '../../shared/load'
import { Problem } from '../../shared/parts'
import type { QueryState } from '../../shared/route'

interface Props { state: QueryState; bindings?: Bindings; onChange(next: QueryState): void; onClose(): void }

export function SaveForm({ state, bindings, onChange, onClose }: Props) {
  const refusal = mayNotSave(useAccess().data)
  const list = useLookup('views', listViews)
  const [target, setTarget] = useState('') // empty for a new dashboard
  const [name, setName] = useState('')
  const { run, error, dismiss } = useSaving()
  // A range that was zoomed into would show the past for ever.
  const content = toContent(state.to === 'now' && state.from.startsWith('now-') ? state : { ...state, from: 'now-1h', to: 'now' })
  const fault = content.panels.length === 0 ? 'Write an expression first.' : ''

  const withPanels = (view: SavedView) => {
    const lacking = new Map([...(bindings ?? [])].filter(([variable]) => !view.variables?.some((v) => v.name === variable)))
    const added = content.panels.map((p) => ({ ...p, queries: p.queries.map((text) => fill(text, lacking, null, state.variables).expr) }))
    return { ...view, panels: [...view.panels, ...added] }
  }
  const save = async () => {
    const view = await (target ? updateDashboard(target, `The Query page has added ${counted(content.panels.length, 'panel')}.`, withPanels) : createDashboard(name.trim(), content))
    location.hash = viewLink(view.name)
  }
  const submit = (e: Event) => {
    e.preventDefault()
    void run(save)
  }
  const retitle = (i: number, title: string) => onChange({ ...state, panels: state.panels.with(i, { ...state.panels[i], title }) })
  const outcome = target
    ? `The dashboard keeps its panels, range and menus.${content.variables ? ' A variable that it lacks is replaced by its present value.' : ''}`
    : `It opens with the last ${content.from!.slice('now-'.length)}, for all users of this tenant.`
  if (refusal) return <p class="warning" role="status">{refusal}</p>
  return (
    <form class="card saving" aria-label="Add to a dashboard" onSubmit={submit} onKeyDown={(e) => e.key === 'Escape' && onClose()}>
      <label>
        Add to
        <select value={target} onChange={(e) => { setTarget(e.currentTarget.value); dismiss() }}>
          <option value="">a new dashboard</option>
          {list.data?.views.filter((v) => !v.error).map((v) => <option key={v.name} value={v.name}>{visible(v.name)}</option>)}
        </select>
      </label>
      {!target && <NameField value={name} onInput={setName} />}
      <div class="titles">
        {state.panels.map((p, i) => p.expr.trim() !== '' && (
          <label key={i}>
            <span>Title of panel {i + 1}</span>
            <input maxLength={nameMax} value={p.title ?? ''} placeholder={beginning(p.expr, 80)} onInput={(e) => retitle(i, e.currentTarget.value)} />
          </label>
        ))}
      </div>
      <Problem error={error ?? list.error} />
      <div class="toolbar">
        <button type="submit" class="primary" disabled={fault !== '' || !bindings}>{target ? 'Add to the dashboard' : 'Save the dashboard'}</button>
        <button type="button" onClick={onClose}>Cancel</button>
        <span class="note" role="status">{fault || outcome}</span>
      </div>
    </form>
  )
}
