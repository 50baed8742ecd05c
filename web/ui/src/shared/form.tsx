// The one way to edit. Each form that stores something calls useForm with what the user has typed.
//
// 1. A form with changes asks before it is left (leaving.ts). A form without changes never asks.
// 2. Saves run one after the other, and none is dropped. Only the repetition of a running save is ignored, as in a double click.
// 3. A failed save leaves the form as it is. FormProblem says why, and offers the ways out of a conflict.
//
// A save whose response was lost is sent again by the user. The form's own code has to make that store one thing.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { ApiError, NoResponse } from './api'
import { visible } from './format'
import { askToDiscard, watchForm } from './leaving'
import { Problem } from './parts'
import './form.css'

// Conflict says that somebody else has changed the same thing.
export class Conflict extends ApiError {
  constructor(message: string) {
    super(message, 'conflict', 412)
  }
}

// Mistake is a fault in what was typed, which the form finds before it sends anything.
export class Mistake extends ApiError {
  constructor(message: string) {
    super(message, 'conflict', 0)
  }
}

export const hasStatus = (error: unknown, status: number) => error instanceof ApiError && error.status === status

const patienceMs = 60_000

// inTime ends the wait for a server that hangs, so that later saves get their turn.
function inTime<T>(work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new NoResponse('The server has not responded in a minute.')), patienceMs)
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

// useSaves runs saves in their order. It ignores one that has the key of the last unfinished save.
export function useSaves() {
  const queue = useRef({ keys: [] as string[], last: Promise.resolve() }).current
  const [saving, setSaving] = useState(false)
  const [error, setError] = useState<Error>()
  const run = (key: string, work: () => Promise<unknown>) => {
    if (queue.keys.at(-1) === key) return
    queue.keys.push(key)
    setSaving(true)
    queue.last = queue.last.then(async () => {
      setError(undefined)
      await inTime(work()).catch(setError)
      queue.keys.shift()
      setSaving(queue.keys.length > 0)
    })
  }
  return { run, saving, error, dismiss: () => setError(undefined) }
}

// Some fields tell their form of a text only when they lose the focus. Until then they are listed here.
const halfTyped = new Set<object>()

// useHalfTyped makes a field's text count as a change of the open form while the form does not know it.
export function useHalfTyped(unreported: boolean) {
  const field = useRef(null)
  useLayoutEffect(() => {
    if (!unreported) return
    halfTyped.add(field)
    return () => void halfTyped.delete(field)
  }, [unreported])
}

interface Options {
  untouched?: unknown // what a form without changes holds, if that is not its first value
  place?: string[] // see OpenForm
}

export type Form = ReturnType<typeof useForm>

// useForm takes the values of all fields, in any shape that JSON can write.
export function useForm(typed: unknown, { untouched, place }: Options = {}) {
  const text = JSON.stringify(typed) ?? ''
  // The listeners of the window and a running save read these between two renders.
  const held = useRef({ first: text, typed: text, settled: undefined as string | undefined, stored: false, open: true }).current
  held.typed = text
  if (untouched !== undefined) held.first = JSON.stringify(untouched)
  const changed = () => halfTyped.size > 0 || held.typed !== (held.settled ?? held.first)
  const { run, ...outcome } = useSaves()
  useLayoutEffect(() => {
    const unwatch = watchForm({ changed, place })
    return () => {
      held.open = false
      unwatch()
    }
  }, [])

  // save calls store, and then done. It leaves done out if the user has left, or has typed on meanwhile, since done may close the form.
  const save = <T,>(store: () => Promise<T>, done?: (result: T) => void) => run(text, async () => {
    const result = await store()
    held.settled = text
    held.stored = true
    if (held.open && !changed()) done?.(result)
  })
  // discard gives the changes up without a question, as when the edited thing is deleted.
  const discard = () => {
    held.settled = held.typed
    halfTyped.clear()
  }
  // mayClose is for Cancel and Escape. It asks if there are changes.
  const mayClose = () => {
    if (changed() && !askToDiscard()) return false
    discard()
    return true
  }
  return { ...outcome, changed: changed(), stored: held.stored, save, discard, mayClose }
}

// closing returns the handlers of a form that Cancel and Escape close.
export function closing(form: Form, close: () => void) {
  const cancel = () => form.mayClose() && close()
  return { cancel, onKeyDown: (e: KeyboardEvent) => e.key === 'Escape' && cancel() }
}

// FormProblem says why the last save failed. ways are the buttons that lead out of a conflict, by their texts.
export function FormProblem({ form: { error }, ways = {} }: { form: Pick<Form, 'error'>; ways?: Record<string, (() => void) | undefined> }) {
  const offered = hasStatus(error, 412) ? Object.entries(ways).filter(([, way]) => way) : []
  return (
    <>
      <Problem error={error} />
      {error instanceof NoResponse && <p class="note">The form keeps what you have typed. Try again: that stores nothing twice.</p>}
      {offered.length > 0 && <p class="toolbar">{offered.map(([text, way]) => <button key={text} type="button" onClick={way}>{visible(text)}</button>)}</p>}
    </>
  )
}

// Progress tells of a save that takes long, and of one after which the form has stayed open because the user typed on.
export function Progress({ form: { saving, stored, changed, error } }: { form: Form }) {
  const text = saving ? 'Saving…' : stored && changed && !error ? 'The form now edits what you have stored. Your later changes need another save.' : ''
  return <p class="note form-progress" role="status">{text}</p>
}
