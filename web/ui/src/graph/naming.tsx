// Two components that ask the user for the name of a dashboard: the input field, and the form behind "Edit a copy".

import { useEffect, useRef, useState } from 'preact/hooks'
import { closing, FormProblem, useForm } from '../shared/form'
import type { Content } from '../shared/view'
import { DashboardEdit } from './edit'
import { newID, withNewIDs } from './panelids'
import { nameFault, nameMax, viewLink } from './saved'

// NameField is the input for a dashboard's name, and takes the focus when it appears. nameFault says why the server would refuse a
// name, or returns ''. The browser shows that text and does not submit the form.
export function NameField({ value, onInput }: { value: string; onInput(text: string): void }) {
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => field.current!.focus({ preventScroll: true }), [])
  const check = (input: HTMLInputElement) => {
    input.setCustomValidity(input.value.trim() === '' ? 'Enter a name.' : nameFault(input.value.trim()))
    onInput(input.value)
  }
  return <label>Dashboard name<input ref={field} required maxLength={nameMax} value={value} onInput={(e) => check(e.currentTarget)} /></label>
}

// CopyForm saves a built-in dashboard, which is read-only, as a new dashboard of the user. Then it opens the copy. title and content
// are those of the built-in dashboard.
export function CopyForm({ title, content, onClose }: { title: string; content: Content; onClose(): void }) {
  const [name, setName] = useState(`Copy of ${title}`)
  const [{ edit, id }] = useState(() => ({ edit: new DashboardEdit(), id: newID() }))
  const form = useForm(name, { place: ['builtin'] })
  const { cancel, onKeyDown } = closing(form, onClose)
  const submit = (e: Event) => {
    e.preventDefault()
    const copy = { ...withNewIDs(content, id), name: name.trim() }
    form.save(() => edit.save(`“${copy.name}” is created.`, copy), (view) => { location.hash = viewLink(view.name) })
  }
  return (
    <form class="card" aria-label="Copy the dashboard" onSubmit={submit} onKeyDown={onKeyDown}>
      <div class="view-fields">
        <NameField value={name} onInput={setName} />
        <button type="submit" class="primary">Save the copy</button>
        <button type="button" onClick={cancel}>Cancel</button>
      </div>
      <FormProblem form={form} />
    </form>
  )
}
