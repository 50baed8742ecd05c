// The one way to destroy: a dialog that names what it will touch, asks first, and acts once.

import { render, type ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ApiError } from './api'
import { visible } from './format'
import { Problem } from './parts'
import './action.css'

export interface Question {
  title: string
  question: string // names what will be touched, and what will happen to it
  verb: string // of the button that confirms
  danger?: boolean
  children?: ComponentChildren // fields, or details of what will be touched
  review?: boolean // the question is a step of its own, after the fields
  act(fields: Record<string, string>): Promise<unknown> // gets the fields that have a name
  anyway?(): Promise<unknown> // deletes whatever is stored; it is offered once act has met a changed value
}

// ask opens a dialog outside the page, and tells whether it has acted. The dialog keeps the
// question as it was at the click, so a list that moves below it cannot change its subject.
export function ask(question: Question): Promise<boolean> {
  const host = document.body.appendChild(document.createElement('div'))
  return new Promise((resolve) => {
    const leave = () => host.querySelector('dialog')?.close()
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
  const open = async () => {
    if (await ask({ title, ...question })) onDone?.()
  }
  return (
    <button type="button" class={look} aria-label={label} aria-haspopup="dialog" disabled={Boolean(refusal)} title={refusal || undefined}
      onClick={() => void open()}>{name}</button>
  )
}

// dropSecondClick keeps the second half of a double click from a button that it was not meant for.
function dropSecondClick(e: MouseEvent) {
  if (e.detail < 2) return
  e.preventDefault()
  e.stopPropagation()
}

// Ask is the dialog itself, for a component whose fields have a state.
export function Ask({ title, question, verb, danger, children, review, act, anyway, onClose }: Question & { onClose(done: boolean): void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const progress = useRef<'open' | 'sent' | 'done'>('open')
  const [confirming, setConfirming] = useState(!review)
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<Error>()
  const id = useId()
  const reviewing = Boolean(review) && confirming
  useLayoutEffect(() => dialog.current!.showModal(), [])
  // The focus is never on the button that confirms, so a second Enter changes nothing.
  useLayoutEffect(() => {
    dialog.current!.querySelector<HTMLElement>(':is(input, textarea, select):enabled, .retreat')?.focus()
  }, [confirming, error])
  const changed = error instanceof ApiError && error.status === 412
  const forced = changed ? anyway : undefined
  const confirm = async (form: HTMLFormElement) => {
    if (progress.current !== 'open') return
    progress.current = 'sent'
    setBusy(true)
    try {
      await (forced ?? act)(Object.fromEntries(new FormData(form)) as Record<string, string>)
      progress.current = 'done'
      addEventListener('click', dropSecondClick, { capture: true, once: true })
      close()
    } catch (e) {
      progress.current = 'open'
      setError(e as Error)
      setConfirming(!review)
      setBusy(false)
    }
  }
  const submit = (e: Event) => {
    e.preventDefault()
    if (confirming) return void confirm(e.currentTarget as HTMLFormElement)
    setError(undefined)
    setConfirming(true)
  }
  const close = () => dialog.current?.close()
  const unanswered = error && (!(error instanceof ApiError) || error.kind === 'network' || [502, 504].includes(error.status))
  return (
    <dialog ref={dialog} class="action" aria-labelledby={id} onClose={() => onClose(progress.current === 'done')}>
      <form onSubmit={submit}>
        <h2 id={id}>{visible(title)}</h2>
        {children && <fieldset disabled={reviewing}>{children}</fieldset>}
        {confirming && <p class="question" role="alert">{visible(question)}</p>}
        <Problem error={error} />
        {changed && <p class="note">Cancel to see what is stored.</p>}
        {unanswered && <p class="note">The server may have got the request. Look before you repeat it.</p>}
        {busy && <p class="note" role="status"><span class="spinner" /> The request is sent. Closing this does not take it back.</p>}
        <div class="toolbar" key={String(confirming)}>
          {reviewing && !busy
            ? <button type="button" class="retreat" onClick={() => setConfirming(false)}>Back</button>
            : <button type="button" class="retreat" onClick={close}>{busy ? 'Close' : 'Cancel'}</button>}
          <button type="submit" class={danger && confirming ? 'danger' : 'primary'} disabled={busy} onClick={dropSecondClick}>
            {!confirming ? 'Continue' : forced ? 'Delete anyway' : verb}
          </button>
        </div>
      </form>
    </dialog>
  )
}
