// The pages of the dashboards that users make. Saved shows a stored dashboard, with the buttons to edit it and to undo. Unsaved is the
// page "New dashboard". page.tsx chooses between them by the URL, and both render a Board (board.tsx).
//
// In names, a view is a dashboard. The URL parameter edit says which form is open: a panel's index, "new" or "settings".

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { loadedAt, useChanges, type Change } from '../../graph/changes'
import { DashboardEdit } from '../../graph/edit'
import { newID } from '../../graph/panelids'
import { getView, mayNotSave, newRefresh, panelName, toState, viewLink, type SavedView } from '../../graph/saved'
import { keepPanels } from '../../graph/sections'
import { undo } from '../../graph/undo'
import { useAccess } from '../../shared/access'
import { hasStatus, useSaves } from '../../shared/form'
import { visible } from '../../shared/format'
import { useCode, useData } from '../../shared/load'
import { Problem, Warnings } from '../../shared/parts'
import { formatRoute, type Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import type { SavedPanel, Variable } from '../../shared/view'
import { Board } from './board'
import { PanelMenu } from './edit/menu'
import { ViewList } from './list'
import type { Shared } from './shown'

// followMs is how often the page reloads the dashboard, to show what others have saved. noticeMs is how long a Notice stays.
const followMs = 15_000
const noticeMs = 12_000

type Report = Pick<Change, 'text' | 'at'>

// useEditor downloads the code of the editor once it is wanted, so that people who only look at dashboards never load it.
const useEditor = (wanted: boolean) => useCode(() => import('./edit/editor'), wanted)

// withEdit returns the current URL with another value of edit, or without it, and optionally with another dashboard name. The time
// range and the variables stay.
function withEdit(route: Route, edit?: string | number, name?: string): string {
  const p = new URLSearchParams(route.parameters)
  if (name) p.set('name', name)
  if (edit === undefined) p.delete('edit')
  else p.set('edit', String(edit))
  return formatRoute('views', p)
}

// useLatest polls the dashboard, and returns its newest version. setWritten shows the user's own save at once, without waiting for the
// next poll. The object stays the same while the version does, so that a poll does not reset the panels.
function useLatest(name: string) {
  const { data: loaded, error, old, again } = useData(name, (signal) => getView(name, signal), followMs)
  const [written, setWritten] = useState<SavedView>()
  const latest = written && written.version >= (loaded?.version ?? 0) ? written : loaded
  const wrote = (view: SavedView) => {
    setWritten(view)
    if (error) again() // The save has shown that the last poll's failure is over.
  }
  return { view: useMemo(() => latest, [latest?.version]), error, old, setWritten: wrote }
}

export function Saved({ name, route }: { name: string; route: Route }) {
  const { view, error, old, setWritten } = useLatest(name)
  const access = useAccess().data
  // refusal says why this user may not save dashboards. It is empty if they may.
  const refusal = mayNotSave(access)
  const edit = refusal ? null : route.parameters.get('edit')
  const code = useEditor(edit !== null)
  const lastChange = useChanges().find((change) => change.after?.name === name)
  const saving = useSaves()
  // An action that has failed is kept, so that its repetition finds a write whose response was lost.
  const unfinished = useRef<{ key: string; write(): Promise<SavedView> } | undefined>(undefined)
  // returnTo is the panel to go back to after the editor closes.
  const [returnTo, setReturnTo] = useState<{ index: number }>()
  const [added, setAdded] = useState(0) // gives each further panel an empty editor
  const [undone, setUndone] = useState<Report>()
  // A reload, or the opening of a form, ends the notice of an earlier change.
  const [noticedFrom, setNoticedFrom] = useState(loadedAt)
  useChange(edit, () => edit !== null && setNoticedFrom(Date.now()))
  const own = useMemo(() => view && { ...toState(view), saved: name }, [view])
  if (!view || !own) return error ? <><Problem error={error} /><ViewList /></> : <p class="empty">Loading…</p>

  // show displays the result of a save or an undo. If that has renamed or deleted the dashboard, it goes to the new name or to the
  // list.
  const show = (next?: SavedView) => {
    if (next?.name === name) setWritten(next)
    else location.hash = next ? viewLink(next.name) : '#/views'
  }
  const setPanels = (key: string, text: string, panels: SavedPanel[]) => saving.run(key, async () => {
    if (unfinished.current?.key !== key) {
      const change = new DashboardEdit(view)
      unfinished.current = { key, write: () => change.save(text, { panels }) }
    }
    const next = await unfinished.current.write().catch((error) => {
      if (hasStatus(error, 412)) unfinished.current = undefined
      throw error
    })
    unfinished.current = undefined
    show(next)
  })
  const menuFor = (index: number) => {
    const panel = view.panels[index]
    const duplicate = () => setPanels(`duplicate ${panel.id} of ${view.version}`, `${panelName(panel)} is duplicated.`,
      view.panels.toSpliced(index + 1, 0, { ...panel, id: newID(), section: undefined, collapsed: undefined }))
    const remove = () => setPanels(`remove ${panel.id} of ${view.version}`, `${panelName(panel)} is removed.`, keepPanels(view.panels, (other) => other !== panel))
    return <PanelMenu panel={panel} index={index} editLink={withEdit(route, index)} old={old} onDuplicate={duplicate} onRemove={view.panels.length > 1 ? remove : undefined} />
  }
  // panelSaved gets no index after "Save and add another". The editor then stays open, and starts empty.
  const panelSaved = (next: SavedView, index?: number) => {
    if (next.name !== name) return location.replace(withEdit(route, index === undefined ? 'new' : undefined, next.name))
    setWritten(next)
    if (index === undefined) return setAdded(added + 1)
    setReturnTo({ index })
    location.replace(withEdit(route))
  }
  const settingsSaved = (next: SavedView) => {
    if (next.name === name) setWritten(next)
    location.replace(viewLink(next.name))
  }
  const editor = (shared: Shared) => {
    if (!code.data) return code.error ? <Problem error={code.error} /> : <p class="empty">Loading…</p>
    const common = { view, cancelLink: withEdit(route) }
    if (edit === 'settings') return <code.data.Settings {...common} chosen={shared.state.variables} bindings={shared.bindings} onSaved={settingsSaved} />
    return <code.data.EditPanel key={`${edit} ${added}`} {...common} shared={shared} index={edit === 'new' ? undefined : Number(edit)} onSaved={panelSaved} />
  }
  // The second half of a double click would undo the change before this one.
  const undoLast = (e: MouseEvent) => e.detail < 2 && saving.run('undo', async () => {
    show(await undo(lastChange!))
    setUndone({ text: `Undone: ${lastChange!.text}`, at: Date.now() })
  })
  // The notice reports the last undo or the last change, whichever is newer.
  const report = undone && undone.at >= (lastChange?.at ?? 0) ? undone : lastChange
  // Beside the form of a stored thing, it would read as the result of that form. After "Save and add another" it is the only sign.
  const told = report && report.at >= noticedFrom && (edit === null || edit === 'new') ? report : undefined
  const mayChange = access && !refusal && edit === null
  const tools = mayChange && (
    <>
      {lastChange && <button type="button" title={visible(lastChange.text)} aria-label="Undo the last change" disabled={old} onClick={undoLast}>Undo</button>}
      <a class="button" href={withEdit(route, 'new')}>Add a panel</a>
      <a class="button" href={withEdit(route, 'settings')}>Settings</a>
    </>
  )
  return (
    <>
      {hasStatus(error, 404) && <Warnings all={['Somebody has deleted or renamed this dashboard. This is its last version.']} />}
      <Board title={visible(name)} own={own} route={route} tools={tools} editor={edit === null ? undefined : editor} returnTo={returnTo}
        menuFor={mayChange ? menuFor : undefined} arrangeable={mayChange && view.panels.length > 1 ? { view, old, onSaved: show } : undefined} />
      <Notice change={told} error={saving.error} onUndo={mayChange && !old && report === lastChange ? undoLast : undefined} onDismiss={saving.dismiss} />
    </>
  )
}

// Notice reports a change for some seconds at the bottom of the window, since the page's head may be out of sight.
function Notice({ change, error, onUndo, onDismiss }: { change?: Report; error?: Error; onUndo?(e: MouseEvent): void; onDismiss(): void }) {
  const [, redraw] = useState({})
  const leftMs = change ? change.at + noticeMs - Date.now() : 0
  useEffect(() => {
    if (leftMs <= 0) return
    const timer = setTimeout(() => redraw({}), leftMs + 50)
    return () => clearTimeout(timer)
  }, [change?.at])
  if (error) return <div class="change-notice"><div><Problem error={error} /><button type="button" onClick={onDismiss}>Close</button></div></div>
  return (
    <div class="change-notice" role="status">
      {change && leftMs > 0 && <div>{visible(change.text)}{onUndo && <button type="button" onClick={onUndo}>Undo</button>}</div>}
    </div>
  )
}

// Unsaved shows the editor for the first panel of a new dashboard. After the save, it goes to the page of the stored dashboard.
export function Unsaved({ route }: { route: Route }) {
  const refusal = mayNotSave(useAccess().data)
  const code = useEditor(!refusal)
  const [variables, setVariables] = useState<Variable[]>([])
  const own = useMemo(() => toState({ variables, refresh: newRefresh, panels: [] }), [JSON.stringify(variables)])
  const onSaved = (view: SavedView, index?: number) => location.replace(withEdit(route, index === undefined ? 'new' : undefined, view.name))
  const editor = (shared: Shared) =>
    (code.data ? <code.data.NewDashboard shared={shared} cancelLink="#/views" onVariables={setVariables} onSaved={onSaved} /> : <Problem error={code.error} />)
  if (refusal) return <ViewList /> // It says why.
  return <Board title="New dashboard" own={own} route={route} editor={editor} />
}
