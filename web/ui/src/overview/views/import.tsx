// The import of a Grafana dashboard. The server converts it, and reports what it left out or changed.

import { useEffect, useRef, useState } from 'preact/hooks'
import { nameFault, nameMax, viewLink } from '../../graph/saved'
import { ApiError, read, request } from '../../shared/api'
import { counted, visible } from '../../shared/format'
import { manualLink } from '../../shared/manuallinks'
import { Card, Problem } from '../../shared/parts'

interface Note { kind: 'left_out' | 'changed' | 'redrawn'; subject: string; title?: string; section?: string; reason: string }
interface Report {
  name: string; action: keyof typeof outcomes; renamed_from?: string
  panels: number; kept: number; changed: number; left_out: number; notes: Note[]
}

const outcomes = { created: 'is imported', updated: 'is updated', unchanged: 'is up to date', replaced: 'is replaced' }
const mebibytesMax = 8

async function upload(body: Blob, name: string, overwrite: boolean): Promise<Report> {
  // A browser may lose the server's refusal while it still sends.
  if (body.size > mebibytesMax * 2 ** 20) throw new ApiError(`A Grafana dashboard may have at most ${mebibytesMax} MiB.`, 'too_large', 413)
  const parameters = new URLSearchParams({ ...(name && { name }), ...(overwrite && { overwrite: 'true' }) })
  const response = await request(`./api/v1/import/grafana?${parameters}`, { method: 'POST', body, headers: { 'Content-Type': 'application/json' } })
  return (await read<Report>(response)).data
}

export function Import({ onImported, onClose }: { onImported(): void; onClose(): void }) {
  const [report, setReport] = useState<Report>()
  const done = (next: Report) => {
    setReport(next)
    onImported()
  }
  return report ? <Outcome report={report} onAnother={() => setReport(undefined)} /> : <ImportForm onDone={done} onClose={onClose} />
}

function ImportForm({ onDone, onClose }: { onDone(report: Report): void; onClose(): void }) {
  const [source, setSource] = useState<Blob>()
  const [name, setName] = useState('')
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<Error>()
  const file = useRef<HTMLInputElement>(null)
  const pasted = useRef<HTMLTextAreaElement>(null)
  useEffect(() => file.current?.focus(), [])
  // The form never holds both a file and a text.
  const take = (next: Blob | undefined, other: { value: string }) => {
    other.value = ''
    setSource(next)
    setError(undefined)
  }
  const run = async (e: Event, overwrite = false) => {
    e.preventDefault()
    if (busy) return
    setBusy(true)
    setError(undefined)
    await upload(source!, name.trim(), overwrite).then(onDone, setError)
    setBusy(false)
  }
  const fault = nameFault(name.trim())
  return (
    <Card title="Import a Grafana dashboard" aside={<a href={manualLink('metrics/FROM-GRAFANA')}>What is imported?</a>}>
      <form class="saving" onSubmit={run} onKeyDown={(e) => e.key === 'Escape' && onClose()}>
        <label>YAML or JSON file<input ref={file} type="file" accept=".json,.yaml,.yml" onChange={(e) => take(e.currentTarget.files?.[0], pasted.current!)} /></label>
        <label>Or paste JSON<textarea ref={pasted} rows={4} wrap="off" spellcheck={false} onInput={(e) => take(new Blob([e.currentTarget.value]), file.current!)} /></label>
        <label>
          Dashboard name
          <input maxLength={nameMax} placeholder="its title in Grafana" value={name} onInput={(e) => { setName(e.currentTarget.value); setError(undefined) }} />
        </label>
        <Problem error={error} />
        <div class="toolbar">
          <button type="submit" class="primary" disabled={!source || fault !== ''}>Import the dashboard</button>
          {error instanceof ApiError && error.status === 409 && <button type="button" class="danger" onClick={(e) => void run(e, true)}>Overwrite</button>}
          <button type="button" onClick={onClose}>Cancel</button>
          <span class="note" role="status">{busy ? 'Importing…' : fault || 'Importing a dashboard again updates it.'}</span>
        </div>
      </form>
    </Card>
  )
}

const headings = { left_out: 'Left out', changed: 'Changed', redrawn: 'The same numbers, drawn differently' }

function subject({ subject, title, section }: Note): string {
  if (subject === 'panel') return [section, title || 'A panel without a title'].filter(Boolean).join(' / ')
  return subject === 'variable' ? `Variable ${title}` : 'The dashboard'
}

function Outcome({ report, onAnother }: { report: Report; onAnother(): void }) {
  const opener = useRef<HTMLAnchorElement>(null)
  useEffect(() => opener.current?.focus(), [])
  return (
    <Card title={`“${report.name}” ${outcomes[report.action]}`} class={report.kept < report.panels ? 'imported verdict warn' : 'imported verdict'}>
      <p role="status">{counted(report.panels, 'panel')}: <b>{report.kept} kept</b>, {report.changed} changed, {report.left_out} left out.</p>
      {report.renamed_from && <p>Its name was “{visible(report.renamed_from)}”.</p>}
      <div class="toolbar">
        <a class="button primary" ref={opener} href={viewLink(report.name)}>Open the dashboard</a>
        <button type="button" onClick={onAnother}>Import another</button>
      </div>
      {Object.entries(headings).map(([kind, heading]) => {
        const notes = report.notes.filter((note) => note.kind === kind)
        return notes.length > 0 && (
          <details key={kind} open={kind !== 'redrawn'}>
            <summary>{heading} ({notes.length})</summary>
            <ul>{notes.map((note, i) => <li key={i}>{visible(subject(note))} <div class="note">{visible(note.reason)}</div></li>)}</ul>
          </details>
        )
      })}
    </Card>
  )
}
