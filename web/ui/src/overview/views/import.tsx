// The import of a Grafana dashboard. The server converts it, and reports what it left out or changed.

import { useEffect, useRef, useState } from 'preact/hooks'
import { record, type Change } from '../../graph/changes'
import { findView, nameFault, nameMax, viewLink, type SavedView } from '../../graph/saved'
import { undo } from '../../graph/undo'
import { ApiError, read, request } from '../../shared/api'
import { closing, FormProblem, hasStatus, useForm, useSaves } from '../../shared/form'
import { counted, visible } from '../../shared/format'
import { manualLink } from '../../shared/manuallinks'
import { Card, Problem } from '../../shared/parts'

interface Note { kind: 'left_out' | 'changed' | 'redrawn'; subject: string; title?: string; section?: string; reason: string }
interface Report {
  name: string; action: keyof typeof outcomes; renamed_from?: string
  panels: number; kept: number; changed: number; left_out: number; notes: Note[]
  overwritten?: Change // not from the server: what Undo takes back
}

const outcomes = { created: 'is imported', updated: 'is updated', unchanged: 'is up to date', replaced: 'is replaced' }
const mebibytesMax = 8

async function upload(body: Blob, name: string, flags: Record<string, string> = {}): Promise<Report> {
  // A browser may lose the server's refusal while it still sends.
  if (body.size > mebibytesMax * 2 ** 20) throw new ApiError(`A Grafana dashboard may have at most ${mebibytesMax} MiB.`, 'too_large', 413)
  const parameters = new URLSearchParams({ ...(name && { name }), ...flags })
  const response = await request(`./api/v1/import/grafana?${parameters}`, { method: 'POST', body, headers: { 'Content-Type': 'application/json' } })
  return (await read<Report>(response)).data
}

// overwrite keeps the dashboard that it replaces for Undo. It notes that dashboard in replaced first, since after a lost response the
// next attempt finds only the import.
async function overwrite(body: Blob, name: string, replaced: Map<string, SavedView>): Promise<Report> {
  const planned = await upload(body, name, { overwrite: 'true', dry_run: 'true' })
  const present = planned.action === 'replaced' && await findView(planned.name).catch((error) => {
    if (!hasStatus(error, 500)) throw error // A damaged dashboard has no content to bring back.
  })
  if (present) replaced.set(present.name, present)
  const report = await upload(body, name, { overwrite: 'true' })
  const before = replaced.get(report.name)
  const after = before && await findView(report.name)
  return after ? { ...report, action: 'replaced', overwritten: await record(`An import has replaced “${report.name}”.`, { before, after }) } : report
}

export function Import({ onImported, onClose }: { onImported(): void; onClose(): void }) {
  const [report, setReport] = useState<Report>()
  const done = (next: Report) => {
    setReport(next)
    onImported()
  }
  return report ? <Outcome report={report} onUndone={onImported} onAnother={() => setReport(undefined)} /> : <ImportForm onDone={done} onClose={onClose} />
}

function ImportForm({ onDone, onClose }: { onDone(report: Report): void; onClose(): void }) {
  // turn tells one file or text from the one before it.
  const [source, setSource] = useState<{ body: Blob; turn: number }>()
  const [name, setName] = useState('')
  const [replaced] = useState(() => new Map<string, SavedView>())
  const form = useForm([source?.turn, name])
  const { cancel, onKeyDown } = closing(form, onClose)
  const file = useRef<HTMLInputElement>(null)
  const pasted = useRef<HTMLTextAreaElement>(null)
  useEffect(() => file.current?.focus(), [])
  // The form never holds both a file and a text.
  const take = (next: Blob | undefined, other: { value: string }) => {
    other.value = ''
    setSource(next?.size ? { body: next, turn: (source?.turn ?? 0) + 1 } : undefined)
    form.dismiss()
  }
  const submit = (e: Event) => {
    e.preventDefault()
    form.save(() => upload(source!.body, name.trim()), onDone)
  }
  const overwriting = hasStatus(form.error, 409) || (!!form.error && replaced.size > 0)
  const fault = nameFault(name.trim())
  return (
    <Card title="Import a Grafana dashboard" aside={<a href={manualLink('metrics/FROM-GRAFANA')}>What is imported?</a>}>
      <form class="saving" onSubmit={submit} onKeyDown={onKeyDown}>
        <label>YAML or JSON file<input ref={file} type="file" accept=".json,.yaml,.yml" onChange={(e) => take(e.currentTarget.files?.[0], pasted.current!)} /></label>
        <label>Or paste JSON<textarea ref={pasted} rows={4} wrap="off" spellcheck={false} onInput={(e) => take(new Blob([e.currentTarget.value]), file.current!)} /></label>
        <label>
          Dashboard name
          <input maxLength={nameMax} placeholder="its title in Grafana" value={name} onInput={(e) => { setName(e.currentTarget.value); form.dismiss() }} />
        </label>
        <FormProblem form={form} />
        <div class="toolbar">
          <button type="submit" class="primary" disabled={!source || fault !== ''}>Import the dashboard</button>
          {overwriting && <button type="button" class="danger" onClick={() => form.save(() => overwrite(source!.body, name.trim(), replaced), onDone)}>Overwrite</button>}
          <button type="button" onClick={cancel}>Cancel</button>
          <span class="note" role="status">{form.saving ? 'Importing…' : fault || 'Importing a dashboard again updates it.'}</span>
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

function Outcome({ report, onAnother, onUndone }: { report: Report; onAnother(): void; onUndone(): void }) {
  const undoing = useSaves()
  const [undone, setUndone] = useState(false)
  const takeBack = () => undoing.run('undo', async () => {
    await undo(report.overwritten!)
    setUndone(true)
    onUndone()
  })
  const opener = useRef<HTMLAnchorElement>(null)
  useEffect(() => opener.current?.focus(), [])
  if (undone) return <p class="note" role="status">The import is undone: <a href={viewLink(report.name)}>{visible(report.name)}</a> is back.</p>
  return (
    <Card title={`“${report.name}” ${outcomes[report.action]}`} class={report.kept < report.panels ? 'imported verdict warn' : 'imported verdict'}>
      <p role="status">{counted(report.panels, 'panel')}: <b>{report.kept} kept</b>, {report.changed} changed, {report.left_out} left out.</p>
      {report.renamed_from && <p>Its name was “{visible(report.renamed_from)}”.</p>}
      <div class="toolbar">
        <a class="button primary" ref={opener} href={viewLink(report.name)}>Open the dashboard</a>
        <button type="button" onClick={onAnother}>Import another</button>
        {report.overwritten && <button type="button" onClick={takeBack}>Undo</button>}
      </div>
      <Problem error={undoing.error} />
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
