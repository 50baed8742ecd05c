// The list of views, where they are created, imported, renamed and deleted.

import { useMemo, useRef, useState } from 'preact/hooks'
import { useChanges, type Change } from '../../graph/changes'
import { applicationsViewLink, hostsViewLink, kubernetesViewLink, listViews, mayNotSave, nodeViewLink, servicesViewLink, viewLink, type Entry } from '../../graph/saved'
import { deleteDashboard, undo } from '../../graph/undo'
import { useAccess } from '../../shared/access'
import { Action } from '../../shared/action'
import { useHasApplications, useHasKubernetes } from '../../shared/applications'
import { hasWords } from '../../shared/data'
import { useSaves } from '../../shared/form'
import { count, counted, visible } from '../../shared/format'
import { mayCloseForms } from '../../shared/leaving'
import { useData } from '../../shared/load'
import { useParameter } from '../../shared/parameter'
import { Card, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { toSecond } from '../../shared/time'
import { Import } from './import'
import { RenameForm } from './rename'
import { useTabTitle } from './tab'

const firstRows = 200
const byName = new Intl.Collator()

export function ViewList() {
  const { data, error, again, old } = useData('views', listViews)
  const refusal = mayNotSave(useAccess().data)
  const applications = useHasApplications()
  const kubernetes = useHasKubernetes()
  useTabTitle('Dashboards')
  const [search, setSearch] = useParameter('search')
  const [done, setDone] = useState('')
  const [rows, setRows] = useState(firstRows)
  const status = useRef<HTMLDivElement>(null)
  const report = (text = '') => {
    setDone(text)
    status.current?.focus()
    again()
  }
  const undoing = useSaves()
  // The second half of a double click would meet the next change, which has moved up.
  const takeBack = (change: Change, e: MouseEvent) => e.detail < 2 && undoing.run(String(change.at), async () => {
    setDone('')
    await undo(change).finally(again)
    report(`“${visible(change.before!.name)}” is back.`)
  })
  const all = useMemo(() => (data?.views ?? []).toSorted((a, b) => byName.compare(a.name, b.name)), [data])
  const shown = all.filter((v) => hasWords(v.name, search))
  const builtIn = [
    { name: 'All hosts', link: hostsViewLink, note: 'one table, with the worst host first' },
    { name: 'One host', link: nodeViewLink, note: 'CPU, load, memory, disks and network' },
    { name: 'Services', link: servicesViewLink, note: 'targets, sites, certificates and services, with the worst first' },
    { name: 'Applications', link: applicationsViewLink, note: 'requests, errors and durations from OpenTelemetry', absent: !applications },
    { name: 'Kubernetes', link: kubernetesViewLink, note: 'what is broken, and each namespace, workload, pod and node', absent: !kubernetes },
  ].filter((v) => !v.absent && hasWords(`${v.name} ${v.note}`, search))
  const find = <input type="search" aria-label="Search dashboards" placeholder="words of the name" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />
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
      <button type="button" ref={importer} disabled={!!refusal || old} aria-expanded={importing} onClick={() => mayCloseForms() && setImporting(!importing)}>Import from Grafana…</button>
      {!refusal && <a class="button primary" href="#/views?edit=new">New dashboard</a>}
    </div>
  )
  const list = (
    <Card title="Dashboards" aside={tools}>
      <Problem error={undoing.error ?? error} />
      <div role="status" ref={status} tabIndex={-1} style={{ outline: 'none' }}>
        {undoable.map((change) => (
          <p key={change.at} class="toolbar slim">
            {visible(change.text)}
            <button type="button" aria-label={`Undo: ${visible(change.text)}`} disabled={!!refusal || old} onClick={(e) => takeBack(change, e)}>Undo</button>
          </p>
        ))}
        {(done || refusal) && <p class="note">{done} {refusal}</p>}
      </div>
      <ul class="views">
        {builtIn.map((v) => <li key={v.name}><div><a href={v.link}>{v.name}</a><span class="note">Built in: {v.note}</span></div></li>)}
        {shown.slice(0, rows).map((v) => <Row key={v.name} view={v} off={!!refusal || old} refusal={refusal} onDone={report} onFailed={again} />)}
      </ul>
      {shown.length > rows && <p><button type="button" onClick={() => setRows(2 * rows)}>Show more dashboards ({count(shown.length - rows)} left)</button></p>}
    </Card>
  )
  return <>{importing && <Import onImported={again} onClose={closeImport} />}{list}</>
}

interface RowProps { view: Entry; off: boolean; refusal: string; onDone(text?: string): void; onFailed(): void }

function Row({ view, off, refusal, onDone, onFailed }: RowProps) {
  const when = toSecond(useUTC()[0])
  const [renaming, setRenaming] = useState(false)
  const row = useRef<HTMLLIElement>(null)
  const close = () => {
    setRenaming(false)
    setTimeout(() => row.current?.querySelector('button')?.focus())
  }
  const name = visible(view.name)
  const remove = () => deleteDashboard(view).catch((error) => {
    onFailed()
    throw error
  })
  return (
    <li ref={row}>
      <div>
        <a href={viewLink(view.name)}>{name}</a>
        <span class="note">
          {visible(view.error ?? `${counted(view.panels, 'panel')}, saved ${when(view.changed!)}${view.author ? ` by ${view.author}` : ''}`)}
        </span>
      </div>
      {renaming ? <RenameForm name={view.name} onRenamed={() => onDone()} onClose={close} /> : (
        <div class="toolbar slim">
          <button type="button" aria-label={`Rename ${name}`} disabled={off || !!view.error} onClick={() => setRenaming(true)}>Rename</button>
          <Action name="Delete" label={`Delete ${name}`} title="Delete the dashboard" verb="Delete the dashboard" danger refusal={refusal} act={remove}
            question={`Delete “${view.name}” for everybody? ${view.error ? 'It is damaged, so Undo cannot bring it back.' : 'This browser can undo that for a day.'}`}
            onDone={() => onDone(view.error && `“${name}” is deleted.`)} />
        </div>
      )}
    </li>
  )
}
