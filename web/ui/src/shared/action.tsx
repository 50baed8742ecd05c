// The one way to destroy: a dialog that names what it will touch, asks first, and acts once.

import { render, type ComponentChildren, type RefObject } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ApiError } from './api'
import { hasStatus, useForm } from './form'
import { visible } from './format'
import { useOld } from './load'
import { Problem } from './parts'
import './action.css'

type Fields = Record<string, string> // those that have a name

export interface Question {
  title: string
  question: string // names what will be touched, and what will happen to it
  verb: string // of the button that confirms
  danger?: boolean
  children?: ComponentChildren // fields, or details of what will be touched
  review?: boolean // the question is a step of its own, after the fields
  act(fields: Fields, repeated: boolean): Promise<unknown> // repeated: an earlier attempt got no response
  anyway?(fields: Fields): Promise<unknown> // acts on whatever is stored; it is offered once act has met a changed value
}

// ask opens a dialog outside the page, and tells whether it has acted. The dialog keeps the
// question as it was at the click, so a list that moves below it cannot change its subject.
export function ask(question: Question): Promise<boolean> {
  const host = document.body.appendChild(document.createElement('div'))
  return new Promise((resolve) => {
    // The address is the old one again if the user has chosen to stay with a form.
    const leave = (e: HashChangeEvent) => location.href !== e.oldURL && host.querySelector('dialog')?.close()
    const closed = (done: boolean) => {
      removeEventListener('hashchange', leave)
      render(null, host)
      host.remove()
      resolve(done)
    }
    addEventListener('hashchange', leave)
    render(<Ask {...question} onClose={closed} />, host)
  })
}

interface ActionProps extends Omit<Question, 'title'> {
  name: string // of the button
  title?: string // of the dialog, if that is not the name
  label?: string // tells a screen reader the button of one row from the others
  class?: string
  refusal?: string // why the button is off
  onDone?(): void
}

// Action is a button that asks.
export function Action({ name, title = name, label, class: look, refusal, onDone, ...question }: ActionProps) {
  const off = useOld() ? 'The page shows old values.' : refusal
  const open = async () => {
    if (await ask({ title, ...question })) onDone?.()
  }
  return (
    <button type="button" class={look} aria-label={label} aria-haspopup="dialog" disabled={Boolean(off)} title={off || undefined}
      onClick={() => void open()}>{name}</button>
  )
}

// dropSecondClick keeps the second half of a double click from a button that it was not meant for.
function dropSecondClick(e: MouseEvent) {
  if (e.detail < 2) return
  e.preventDefault()
  e.stopPropagation()
}

// isUnanswered reports whether a request that has failed may still have taken effect.
const isUnanswered = (error: unknown) => !(error instanceof ApiError) || error.status >= 500

const valuesOf = (dialog: HTMLElement) =>
  [...dialog.querySelectorAll<HTMLInputElement>('input, textarea, select')].map((field) => (field.type === 'checkbox' ? field.checked : field.value))

// useTyped makes a form of all fields in a dialog, whoever keeps their state.
function useTyped(dialog: RefObject<HTMLDialogElement | null>) {
  const [untouched, setUntouched] = useState<unknown[]>([])
  const [typed, setTyped] = useState(untouched)
  useLayoutEffect(() => {
    const first = valuesOf(dialog.current!)
    setUntouched(first)
    setTyped(first)
  }, [])
  return { form: useForm(typed, { untouched }), onInput: () => setTyped(valuesOf(dialog.current!)) }
}

// Ask is the dialog itself, for a component whose fields have a state.
export function Ask({ title, question, verb, danger, children, review, act, anyway, onClose }: Question & { onClose(done: boolean): void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const past = useRef({ done: false, unanswered: false }).current
  const [confirming, setConfirming] = useState(!review)
  const { form, onInput } = useTyped(dialog)
  const { error, saving } = form
  const id = useId()
  const changed = hasStatus(error, 412)
  const forced = changed ? anyway : undefined
  const reviewing = Boolean(review) && confirming
  useLayoutEffect(() => dialog.current!.showModal(), [])
  useLayoutEffect(() => {
    if (!error) return
    past.unanswered ||= isUnanswered(error)
    if (review && !forced) setConfirming(false) // A failure leads back to the fields, unless there is a way on.
  }, [error])
  // The focus is never on the button that confirms, so a second Enter changes nothing.
  useLayoutEffect(() => {
    dialog.current!.querySelector<HTMLElement>(':is(input, textarea, select):enabled, .retreat')?.focus()
  }, [confirming, saving])
  const close = () => dialog.current?.close()
  const cancel = () => form.mayClose() && close()
  // A browser closes a dialog at the third Escape in a row, even if the event cancel is prevented.
  const onKeyDown = (e: KeyboardEvent) => {
    if (e.key !== 'Escape' || e.isComposing) return
    e.preventDefault()
    cancel()
  }
  const finish = () => {
    past.done = true
    addEventListener('click', dropSecondClick, { capture: true, once: true })
    close()
  }
  const submit = (e: Event) => {
    e.preventDefault()
    if (!confirming) {
      form.dismiss()
      return setConfirming(true)
    }
    const fields = Object.fromEntries(new FormData(e.currentTarget as HTMLFormElement)) as Fields
    form.save(() => (forced ? forced(fields) : act(fields, past.unanswered)), finish)
  }
  return (
    <dialog ref={dialog} class="action" aria-labelledby={id} onClose={() => onClose(past.done)}
      onKeyDown={onKeyDown} onCancel={(e) => form.mayClose() || e.preventDefault()}>
      <form onSubmit={submit} onInput={onInput}>
        <h2 id={id}>{visible(title)}</h2>
        {children && <fieldset disabled={reviewing || saving}>{children}</fieldset>}
        {confirming && <p class="question" role="alert">{visible(question)}</p>}
        <Problem error={error} />
        {changed && <p class="note"><a href={location.href} target="_blank">See what is stored</a> in a new tab.</p>}
        {error && isUnanswered(error) && <p class="note">The request may have taken effect.</p>}
        {saving && <p class="note" role="status"><span class="spinner" /> The request is sent. Closing this does not take it back.</p>}
        <div class="toolbar" key={String(confirming)} onClickCapture={dropSecondClick}>
          {reviewing && !saving && <button type="button" class="retreat" onClick={() => setConfirming(false)}>Back</button>}
          {(!reviewing || saving || changed) && <button type="button" class="retreat" onClick={cancel}>{saving ? 'Close' : 'Cancel'}</button>}
          <button type="submit" class={danger && confirming ? 'danger' : 'primary'} disabled={saving}>
            {!confirming ? 'Continue' : forced ? `${verb.split(' ')[0]} anyway` : verb}
          </button>
        </div>
      </form>
    </dialog>
  )
}
