// The list of views, where they are created, imported, renamed and deleted.

import { useEffect, useRef, useState } from 'preact/hooks'
import { useAccess } from '../../shared/access'
import { ApiError } from '../../shared/api'
import { useHasApplications, useHasKubernetes } from '../../shared/applications'
import { hasWords } from '../../shared/data'
import { counted, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { toSecond } from '../../shared/time'
import { deleteDashboard, undo, updateDashboard, useChanges } from '../../graph/changes'
import { Import } from './import'
import { useTabTitle } from './tab'
import { applicationsViewLink, hostsViewLink, kubernetesViewLink, listViews, mayNotSave, nameFault, nameMax, nodeViewLink, servicesViewLink, viewLink, type Entry } from '../../graph/saved'

export function ViewList() {
  const { data, error, again } = useData('views', listViews)
  const refusal = mayNotSave(useAccess().data)
  const applications = useHasApplications()
  const kubernetes = useHasKubernetes()
  useTabTitle('Dashboards')
  const [search, setSearch] = useState('')
  const [done, setDone] = useState('')
  const [failed, setFailed] = useState<Error>()
  const status = useRef<HTMLDivElement>(null)
  const act = async (work: Promise<unknown>, text = '') => {
    setDone('')
    setFailed(undefined)
    await work.then(() => setDone(text), (e: Error) => setFailed(e instanceof ApiError && [404, 412].includes(e.status)
      ? new ApiError('Somebody has changed this dashboard in the meantime. The list shows its current state.', 'conflict', e.status) : e))
    status.current?.focus()
    again()
  }
  const all = data?.views ?? []
  const shown = all.filter((v) => hasWords(v.name, search)).sort((a, b) => a.name.localeCompare(b.name))
  const builtIn = [
    { name: 'All hosts', link: hostsViewLink, note: 'one table, with the worst host first' },
    { name: 'One host', link: nodeViewLink, note: 'CPU, load, memory, disks and network' },
    { name: 'Services', link: servicesViewLink, note: 'targets, sites, certificates and services, with the worst first' },
    { name: 'Applications', link: applicationsViewLink, note: 'requests, errors and durations from OpenTelemetry', absent: !applications },
    { name: 'Kubernetes', link: kubernetesViewLink, note: 'what is broken, and each namespace, workload, pod and node', absent: !kubernetes },
  ].filter((v) => !v.absent && hasWords(`${v.name} ${v.note}`, search))
  const find = <input type="search" aria-label="Search dashboards" placeholder="words of the name" onInput={(e) => setSearch(e.currentTarget.value)} />
  const changes = useChanges()
  // A deletion is offered while its name is free, and a new name until the dashboard changes again.
  const undoable = changes.filter(({ before, after }, i) => {
    if (!before || !data || changes.slice(0, i).some((later) => later.before?.name === before.name)) return false
    if (!after) return !all.some((v) => v.name === before.name)
    return after.name !== before.name && all.some((v) => v.version === after.version)
  })
  const [importing, setImporting] = useState(false)
  const importer = useRef<HTMLButtonElement>(null)
  const closeImport = () => {
    setImporting(false)
    importer.current?.focus()
  }
  const tools = (
    <div class="toolbar">
      {(all.length > 8 || search !== '') && find}
      <button type="button" ref={importer} disabled={!!refusal} aria-expanded={importing} onClick={() => setImporting(!importing)}>Import from Grafana…</button>
      {!refusal && <a class="button primary" href="#/views?edit=new">New dashboard</a>}
    </div>
  )
  const list = (
    <Card title="Dashboards" aside={tools}>
      <Problem error={failed ?? error} />
      <div role="status" ref={status} tabIndex={-1} style={{ outline: 'none' }}>
        {undoable.map((change) => (
          <p key={change.at} class="toolbar slim">
            {visible(change.text)}
            <button type="button" aria-label={`Undo: ${visible(change.text)}`} disabled={!!refusal} onClick={() => act(undo(change), `“${visible(change.before!.name)}” is back.`)}>Undo</button>
          </p>
        ))}
        {(done || refusal) && <p class="note">{done} {refusal}</p>}
      </div>
      <ul class="views">
        {builtIn.map((v) => <li key={v.name}><div><a href={v.link}>{v.name}</a><span class="note">Built in: {v.note}</span></div></li>)}
        {shown.map((v) => <Row key={`${v.version} ${v.name}`} view={v} refusal={refusal} act={act} />)}
      </ul>
    </Card>
  )
  return <>{importing && <Import onImported={again} onClose={closeImport} />}{list}</>
}

function Row({ view, refusal, act }: { view: Entry; refusal: string; act(work: Promise<unknown>, text?: string): void }) {
  const when = toSecond(useUTC()[0])
  const [doing, setDoing] = useState<'' | 'rename' | 'delete'>('')
  const [text, setText] = useState(view.name)
  const row = useRef<HTMLLIElement>(null)
  const touched = useRef(false)
  useEffect(() => {
    if (touched.current) row.current?.querySelector<HTMLElement>(doing === 'delete' ? 'button:last-of-type' : 'input, button')?.focus()
    touched.current = true
  }, [doing])
  const name = visible(view.name)
  const wanted = text.trim()
  const submit = (e: Event) => {
    e.preventDefault()
    if (doing === 'delete') act(deleteDashboard(view), view.error && `“${name}” is deleted.`)
    else act(updateDashboard(view.name, `“${view.name}” is called “${wanted}”.`, (latest) => ({ ...latest, name: wanted })))
  }
  return (
    <li ref={row}>
      <div>
        <a href={viewLink(view.name)}>{name}</a>
        <span class="note">
          {visible(view.error ?? `${counted(view.panels, 'panel')}, saved ${when(view.changed!)}${view.author ? ` by ${view.author}` : ''}`)}
        </span>
      </div>
      {doing === '' ? (
        <div class="toolbar slim">
          <button type="button" aria-label={`Rename ${name}`} disabled={!!(refusal || view.error)} onClick={() => setDoing('rename')}>Rename</button>
          <button type="button" aria-label={`Delete ${name}`} disabled={!!refusal} onClick={() => setDoing('delete')}>Delete</button>
        </div>
      ) : (
        <form class="toolbar slim" onSubmit={submit} onKeyDown={(e) => e.key === 'Escape' && setDoing('')}>
          {doing === 'delete' ? <span>Delete it for everybody?</span>
            : <input aria-label="New name" required maxLength={nameMax} value={text} onInput={(e) => setText(e.currentTarget.value)} />}
          {doing === 'delete' ? <button type="submit" class="danger">Delete the dashboard</button>
            : <button type="submit" class="primary" disabled={wanted === view.name || nameFault(wanted) !== ''}>Rename</button>}
          <button type="button" onClick={() => setDoing('')}>Cancel</button>
          {doing === 'rename' && <span class="note">{nameFault(wanted) || 'Links with the old name stop working.'}</span>}
        </form>
      )}
    </li>
  )
}
