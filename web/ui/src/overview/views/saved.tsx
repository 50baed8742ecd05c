// A saved dashboard, with the ways to change it, and a new one.

import { useEffect, useMemo, useState } from 'preact/hooks'
import { getView, mayNotSave, toState, viewLink, type SavedView } from '../../graph/saved'
import { keepPanels } from '../../graph/sections'
import { useAccess } from '../../shared/access'
import { visible } from '../../shared/format'
import { Problem, useData, Warnings } from '../../shared/parts'
import { formatRoute, type Route } from '../../shared/route'
import type { SavedPanel, Variable } from '../../shared/view'
import { Board } from './board'
import { hasStatus, saveChange, undo, useChanges, useSaving, type Change } from '../../graph/changes'
import { PanelMenu, panelName } from './edit/menu'
import { ViewList } from './list'
import type { Placed } from './panels'
import type { Shared } from './shown'

const followMs = 15_000
const noticeMs = 12_000

type Report = Pick<Change, 'text' | 'at'>

const useEditor = (wanted: boolean) => useData(wanted ? 'editor' : undefined, async () => ({ data: await import('./edit/editor') }))

// withEdit keeps the range and the menus of the address. The parameter edit is a panel's place, new or settings.
function withEdit(route: Route, edit?: string | number, name?: string): string {
  const p = new URLSearchParams(route.parameters)
  if (name) p.set('name', name)
  if (edit === undefined) p.delete('edit')
  else p.set('edit', String(edit))
  return formatRoute('views', p)
}

// useLatest follows what anybody saves. It returns the same object as long as the version stays.
function useLatest(name: string) {
  const { data: loaded, error } = useData(name, (signal) => getView(name, signal), followMs)
  const [written, setWritten] = useState<SavedView>()
  const latest = written && written.version >= (loaded?.version ?? 0) ? written : loaded
  return { view: useMemo(() => latest, [latest?.version]), error, setWritten }
}

export function Saved({ name, route }: { name: string; route: Route }) {
  const { view, error, setWritten } = useLatest(name)
  const access = useAccess().data
  const refusal = mayNotSave(access)
  const edit = refusal ? null : route.parameters.get('edit')
  const code = useEditor(edit !== null)
  const lastChange = useChanges().find((change) => change.after?.name === name)
  const saving = useSaving()
  const [returnTo, setReturnTo] = useState<{ index: number }>()
  const [added, setAdded] = useState(0) // gives each further panel an empty editor
  const [undone, setUndone] = useState<Report>()
  const own = useMemo(() => view && { ...toState(view), saved: name }, [view])
  if (!view || !own) return error ? <><Problem error={error} /><ViewList /></> : <p class="empty">Loading…</p>

  const show = (next?: SavedView) => {
    if (next?.name === name) setWritten(next)
    else location.hash = next ? viewLink(next.name) : '#/views'
  }
  const setPanels = async (text: string, panels: SavedPanel[]) => show(await saveChange(view, text, { panels }))
  const arrange = (moved: Placed[]) => setPanels('The order is saved.', moved.map(({ saved, section, collapsed }) => ({ ...view.panels[saved], section, collapsed })))
  const menuFor = (index: number) => {
    const panel = view.panels[index]
    const duplicate = () => setPanels(`${panelName(panel)} is duplicated.`, view.panels.toSpliced(index + 1, 0, { ...panel, section: undefined, collapsed: undefined }))
    const remove = () => setPanels(`${panelName(panel)} is removed.`, keepPanels(view.panels, (other) => other !== panel))
    return (
      <PanelMenu panel={panel} index={index} editLink={withEdit(route, index)} onDuplicate={() => saving.run(duplicate)}
        onRemove={view.panels.length > 1 ? () => saving.run(remove) : undefined} />
    )
  }
  const panelSaved = (next: SavedView, index?: number) => {
    show(next)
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
    if (edit === 'settings') return <code.data.Settings {...common} chosen={shared.state.variables} onSaved={settingsSaved} />
    return <code.data.EditPanel key={`${edit} ${added}`} {...common} shared={shared} index={edit === 'new' ? undefined : Number(edit)} onSaved={panelSaved} />
  }
  const undoLast = () => saving.run(async () => {
    show(await undo(lastChange!))
    setUndone({ text: `Undone: ${lastChange!.text}`, at: Date.now() })
  })
  const report = undone && undone.at >= (lastChange?.at ?? 0) ? undone : lastChange
  const mayChange = access && !refusal && edit === null
  const tools = mayChange && (
    <>
      {lastChange && <button type="button" title={visible(lastChange.text)} aria-label="Undo the last change" onClick={undoLast}>Undo</button>}
      <a class="button" href={withEdit(route, 'new')}>Add a panel</a>
      <a class="button" href={withEdit(route, 'settings')}>Settings</a>
    </>
  )
  return (
    <>
      {hasStatus(error, 404) && <Warnings all={['Somebody has deleted or renamed this dashboard. This is its last version.']} />}
      <Board title={visible(name)} own={own} route={route} tools={tools} editor={edit === null ? undefined : editor} returnTo={returnTo}
        menuFor={mayChange ? menuFor : undefined} onArrange={mayChange && view.panels.length > 1 ? arrange : undefined} />
      <Notice change={report} error={saving.error} onUndo={mayChange && report === lastChange ? undoLast : undefined} onDismiss={saving.dismiss} />
    </>
  )
}

// Notice reports a change for some seconds at the bottom of the window, since the page's head may be out of sight.
function Notice({ change, error, onUndo, onDismiss }: { change?: Report; error?: Error; onUndo?(): void; onDismiss(): void }) {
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

export function Unsaved({ route }: { route: Route }) {
  const code = useEditor(true)
  const [variables, setVariables] = useState<Variable[]>([])
  const own = useMemo(() => toState({ variables, panels: [] }), [JSON.stringify(variables)])
  const onSaved = (view: SavedView, index?: number) => location.replace(withEdit(route, index === undefined ? 'new' : undefined, view.name))
  const editor = (shared: Shared) =>
    (code.data ? <code.data.NewDashboard shared={shared} cancelLink="#/views" onVariables={setVariables} onSaved={onSaved} /> : <Problem error={code.error} />)
  return <Board title="New dashboard" own={own} route={route} editor={editor} />
}
