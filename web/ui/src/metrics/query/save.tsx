// The form of the Query page that saves its panels as a view.

import { useEffect, useRef, useState } from 'preact/hooks'
import { useAccess } from '../../shared/access'
import { ApiError } from '../../shared/api'
import { beginning, visible } from '../../shared/format'
import { Problem } from '../../shared/parts'
import type { QueryState } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { shownTime, toSecond } from '../../shared/time'
import { getView, mayNotSave, nameFault, nameMax, putView, toContent, viewLink, type SavedView } from '../../graph/saved'

interface Props { state: QueryState; onChange(next: QueryState): void; onClose(): void }

export function SaveForm({ state, onChange, onClose }: Props) {
  const [utc] = useUTC()
  const refusal = mayNotSave(useAccess().data)
  const [text, setText] = useState(state.saved?.name ?? '')
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<Error>()
  const [other, setOther] = useState<SavedView | 'deleted'>() // what the server has instead of the expected version
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => field.current?.focus(), [])
  const name = text.trim()
  const own = state.saved?.name === name ? state.saved.version : undefined
  const content = toContent(state)
  const fault = refusal || nameFault(name) || (content.panels.length === 0 ? 'Write an expression first.' : '')

  const save = async (version?: number) => {
    setBusy(true)
    setError(undefined)
    setOther(undefined)
    try {
      const { data } = await putView(name, content, version)
      onChange({ ...state, saved: { name, version: data.version } })
      location.hash = viewLink(name)
    } catch (e) {
      if (!(e instanceof ApiError) || e.status !== 412) setError(e as Error)
      else await getView(name).then((r) => setOther(r.data), (e) => (e.status === 404 ? setOther('deleted') : setError(e)))
    }
    setBusy(false)
  }
  const submit = (e: Event) => {
    e.preventDefault()
    if (!busy) void save(own)
  }
  const retitle = (i: number, title: string) => onChange({ ...state, panels: state.panels.with(i, { ...state.panels[i], title }) })
  return (
    <form class="card saving" aria-label="Save as a dashboard" onSubmit={submit} onKeyDown={(e) => e.key === 'Escape' && onClose()}>
      <label>
        <b>Dashboard name</b>
        <input ref={field} required maxLength={nameMax} value={text} onInput={(e) => { setText(e.currentTarget.value); setOther(undefined) }} />
      </label>
      <div class="titles">
        {state.panels.map((p, i) => p.expr.trim() !== '' && (
          <label key={i}>
            <span>Title of panel {i + 1}</span>
            <input maxLength={nameMax} value={p.title ?? ''} placeholder={beginning(p.expr, 80)} onInput={(e) => retitle(i, e.currentTarget.value)} />
          </label>
        ))}
      </div>
      <label>
        <span>Mark deployments</span>
        <input value={state.deployments ?? ''} placeholder={'optional, such as process_start_time_seconds{job="shop"}'} spellcheck={false} autocapitalize="off"
          onInput={(e) => onChange({ ...state, deployments: e.currentTarget.value })} />
      </label>
      <Problem error={error} />
      {other && (
        <div class="problem" role="alert">
          <b>Not saved</b>
          {other === 'deleted' ? <span>Somebody has deleted or renamed this dashboard since you opened it.</span> : (
            <span>
              {visible(other.author || 'Somebody')} saved {own ? 'this dashboard' : 'a dashboard with this name'} at {toSecond(utc)(other.changed!)}
              {own ? ', after you opened it' : ''}. <a href={viewLink(name)} target="_blank">Look at it</a>, or choose another name.
            </span>
          )}
          <button type="button" class="danger" onClick={() => void save(other === 'deleted' ? undefined : other.version)}>
            {other === 'deleted' ? 'Save it again' : 'Replace it with mine'}
          </button>
        </div>
      )}
      <div class="toolbar">
        <button type="submit" class="primary" disabled={fault !== ''}>{own ? 'Overwrite the dashboard' : 'Save the dashboard'}</button>
        <button type="button" onClick={onClose}>Cancel</button>
        <span class="note" role="status">
          {fault || `It opens with the range ${shownTime(state.from, utc)} to ${shownTime(state.to, utc)}, for all users of this tenant.`}
        </span>
      </div>
    </form>
  )
}
