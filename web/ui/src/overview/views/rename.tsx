// The form in the list of dashboards that gives one of them another name.

import { useEffect, useRef, useState } from 'preact/hooks'
import { DashboardEdit } from '../../graph/edit'
import { findView, nameFault, nameMax } from '../../graph/saved'
import { closing, FormProblem, Mistake, useForm } from '../../shared/form'

export function RenameForm({ name, onRenamed, onClose }: { name: string; onRenamed(): void; onClose(): void }) {
  const [text, setText] = useState(name)
  const wanted = text.trim()
  const form = useForm(wanted)
  const { cancel, onKeyDown } = closing(form, onClose)
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => field.current!.focus(), [])
  const edit = useRef<DashboardEdit | undefined>(undefined)
  const rename = async () => {
    if (!edit.current) {
      const seen = await findView(name)
      if (!seen) throw new Mistake(`Somebody has deleted or renamed the dashboard “${name}”.`)
      edit.current = new DashboardEdit(seen)
    }
    await edit.current.save(`“${name}” is called “${wanted}”.`, { name: wanted })
  }
  return (
    <form class="toolbar slim" onSubmit={(e) => { e.preventDefault(); form.save(rename, onRenamed) }} onKeyDown={onKeyDown}>
      <input ref={field} aria-label="New name" required maxLength={nameMax} readOnly={form.saving} value={text} onInput={(e) => setText(e.currentTarget.value)} />
      <button type="submit" class="primary" disabled={wanted === name || nameFault(wanted) !== ''}>Rename</button>
      <button type="button" onClick={cancel}>Cancel</button>
      <span class="note">{nameFault(wanted) || 'Links with the old name stop working.'}</span>
      <FormProblem form={form} />
    </form>
  )
}
