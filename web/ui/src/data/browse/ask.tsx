// What the pages for keys, documents and topics share: requests, fields and small controls.

import { useLayoutEffect, useRef } from 'preact/hooks'
import { useAccess } from '../../shared/access'
import { read, request } from '../../shared/api'
import { beginning, visible } from '../../shared/format'
import { useOld } from '../../shared/load'
import './browse.css'

// askKV returns the response of a route below /kv/, or throws its refusal.
export async function askKV(path: string, options: RequestInit = {}): Promise<Response> {
  const response = await request('./kv/' + path, options)
  if (!response.ok) await read(response)
  return response
}

// useWriting says why the caller may not write now; it is empty if they may.
export function useWriting(): string {
  const { data } = useAccess()
  const old = useOld()
  if (old) return 'Changes are off while the page shows old values.'
  if (!data) return 'Your scopes are not known yet.'
  return data.scopes.includes('write') ? '' : `Changes need the scope write, which ${data.user} does not have.`
}

// named shortens a name for a title or a question.
export const named = (name: string) => beginning(visible(name), 120)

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
