// A change of stored data: a dialog with its fields, and then the question whether to make it.

import type { ComponentChildren } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useAccess } from '../../shared/access'
import { ApiError, read, request } from '../../shared/api'
import { beginning, visible } from '../../shared/format'
import { Problem } from '../../shared/parts'
import './browse.css'

// askKV returns the response of a route below /kv/, or throws its refusal.
export async function askKV(path: string, options: RequestInit = {}): Promise<Response> {
  const response = await request('./kv/' + path, options)
  if (!response.ok) await read(response)
  return response
}

// useWriting says why the caller may not write; it is empty if they may.
export function useWriting(): string {
  const { data } = useAccess()
  if (!data) return 'Your scopes are not known yet.'
  return data.scopes.includes('write') ? '' : `Changes need the scope write, which ${data.user} does not have.`
}

// named shortens a name for a title or a question.
export const named = (name: string) => beginning(visible(name), 120)

interface Question {
  title: string
  question: string // what will happen
  verb: string // of the button that confirms
  danger?: boolean
  children?: ComponentChildren // fields; without them the dialog begins with the question
  act(): Promise<void>
  anyway?(): Promise<void> // deletes whatever is stored; it is offered once act has met a changed value
  onClose(done: boolean): void
}

export function Ask({ title, question, verb, danger, children, act, anyway, onClose }: Question) {
  const dialog = useRef<HTMLDialogElement>(null)
  const done = useRef(false)
  const [confirming, setConfirming] = useState(!children)
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<Error>()
  const id = useId()
  useLayoutEffect(() => dialog.current!.showModal(), [])
  // The focus is never on the button that confirms, so a second Enter changes nothing. Neither does a double click.
  useLayoutEffect(() => {
    dialog.current!.querySelector<HTMLElement>(confirming ? '.retreat' : ':is(input, textarea, select):enabled')?.focus()
  }, [confirming, error])
  const changed = error instanceof ApiError && error.status === 412
  const forced = changed ? anyway : undefined
  const confirm = async () => {
    setBusy(true)
    try {
      await (forced ?? act)()
      done.current = true
      dialog.current?.close()
    } catch (e) {
      setError(e as Error)
      setConfirming(!children)
    }
    setBusy(false)
  }
  const close = () => dialog.current!.close()
  return (
    <dialog ref={dialog} class="change-data" aria-labelledby={id} onClose={() => onClose(done.current)}
      onCancel={(e) => { if (busy) e.preventDefault() }}>
      <form onSubmit={(e) => { e.preventDefault(); setError(undefined); setConfirming(true) }}>
        <h2 id={id}>{title}</h2>
        {children && <fieldset disabled={confirming}>{children}</fieldset>}
        <Problem error={error} />
        {changed && <p class="note">Cancel to see what is stored.</p>}
        {confirming ? <>
          <p class="question" role="alert">{question}</p>
          <div class="toolbar" key="confirm">
            <button type="button" class="retreat" disabled={busy} onClick={children ? () => setConfirming(false) : close}>
              {children ? 'Back' : 'Cancel'}
            </button>
            <button type="button" class={danger ? 'danger' : 'primary'} disabled={busy}
              onClick={(e) => { if (e.detail < 2) void confirm() }}>{forced ? 'Delete anyway' : verb}</button>
          </div>
        </> : (
          <div class="toolbar" key="edit">
            <button type="button" onClick={close}>Cancel</button>
            <button type="submit" class="primary">Continue</button>
          </div>
        )}
      </form>
    </dialog>
  )
}

interface FieldProps { label: string; value: string; set(value: string): void; hint?: string; rows?: number; required?: boolean }

// Field is a line of a form, or several.
export function Field({ label, value, set, hint, rows, required }: FieldProps) {
  const both = { value, required, placeholder: hint, spellcheck: false, autocapitalize: 'off' } as const
  return (
    <label class="field"><span>{label}</span>
      {rows ? <textarea {...both} aria-label={label} rows={rows} onInput={(e) => set(e.currentTarget.value)} />
        : <input {...both} onInput={(e) => set(e.currentTarget.value)} />}
    </label>
  )
}

// Reasons says, once each, why buttons are disabled.
export const Reasons = ({ all }: { all: (string | undefined)[] }) => (
  <>{[...new Set(all)].map((r) => r && <p key={r} class="note reason-off">{visible(r[0]!.toUpperCase() + r.slice(1).replace(/\.?$/, '.'))}</p>)}</>
)

// Pager leads to the first page and to the next. The browser's way back leads to the one before.
export const Pager = ({ first, next }: { first?: string; next?: string }) => (
  first || next ? (
    <div class="toolbar pager">
      {first && <a key="first" class="button" href={first}>First page</a>}
      {next && <a key="next" class="button" href={next}>Next page</a>}
    </div>
  ) : null
)

// useArrival moves the focus to what a link has opened, which on a narrow screen is elsewhere.
export function useArrival<T extends HTMLElement>() {
  const element = useRef<T>(null)
  useLayoutEffect(() => element.current?.focus(), [])
  return element
}
