// Small pieces that several pages use.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { ApiError } from './api'
import { beginning, count, visible } from './format'
import { useTold } from './load'

// kinds are the API's types of errors in words.
const kinds: Record<string, string> = {
  bad_data: 'The request is invalid', execution: 'This cannot be evaluated', canceled: 'The query was cancelled', timeout: 'This took too long',
  unavailable: 'The server is unavailable', not_found: 'Not found', internal: 'The server has failed', network: 'No response',
  conflict: 'Nothing was changed',
  precondition_failed: 'Conflict with another change', unauthorized: 'The login is refused', forbidden: 'This is not allowed',
  too_large: 'This is too large',
}

export function Problem({ error }: { error?: Error }) {
  const told = useTold(error)
  if (!error || told) return null
  const kind = error instanceof ApiError ? error.kind : 'network'
  const title = kinds[kind] ?? kind
  return (
    <div class="problem" role="alert">
      <b>{title}</b>
      <span>{visible(error.message.replace(/^invalid parameter "query": (?=\d+:\d+: )/, ''))}</span>
    </div>
  )
}

// Warnings says what a response lacks, such as the part of a shard that is away.
export const Warnings = ({ all }: { all?: string[] }) => <>{all?.map((text) => <p key={text} class="warning">{visible(text)}</p>)}</>

export function Card({ title, aside, children, class: more = '' }: { title: string; aside?: ComponentChildren; children: ComponentChildren; class?: string }) {
  return (
    <section class={`card ${more}`}>
      <header>
        <h2>{visible(title)}</h2>
        {aside}
      </header>
      {children}
    </section>
  )
}

const [longMax, nameMax] = [400, 200] // characters

// Long shows a text of any length: the beginning, and all of it when asked.
export function Long({ text, title, draw = String }: { text: string; title?: string; draw?(shown: string): ComponentChildren }) {
  const [whole, setWhole] = useState(false)
  const safe = visible(text)
  return (
    <div class="long">
      <code title={title && beginning(visible(title), longMax)}>{draw(whole ? safe : beginning(safe, longMax))}</code>
      {safe.length > longMax && <button type="button" class="link more" aria-expanded={whole} onClick={() => setWhole(!whole)}>{whole ? 'Show less' : `Show all ${count(safe.length)} characters`}</button>}
    </div>
  )
}

// breakable lets a browser break a long name after its words instead of within them.
export const breakable = (name: string) => beginning(visible(name), nameMax).split(/(?<=[_.:/=,-])(?=\w)/).flatMap((part, i) => (i > 0 ? [<wbr key={i} />, part] : [part]))

// Bars lists names with amounts, the largest first as they come, drawn as bars.
export function Bars({ rows, unit, onPick }: { rows: { name: string; value: number; text?: string }[]; unit: string; onPick?(name: string): void }) {
  const most = Math.max(1, ...rows.map((r) => r.value))
  if (rows.length === 0) return <p class="empty">Nothing here yet.</p>
  return (
    <table class="bars">
      <thead class="unseen"><tr><th>Name</th><th>{unit}</th></tr></thead>
      <tbody>
        {rows.map((r) => (
          <tr key={r.name}>
            <td title={r.name.length > nameMax ? visible(r.name) : undefined}>
              <div class="bar" style={{ width: `${(r.value / most) * 100}%` }} />
              {onPick ? <button type="button" class="link" onClick={() => onPick(r.name)}>{breakable(r.name)}</button> : <span>{breakable(r.name)}</span>}
            </td>
            <td class="number" title={unit}>{r.text ?? count(r.value)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

export function Facts({ rows }: { rows: [string, ComponentChildren][] }) {
  return (
    <dl class="facts">
      {rows.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

export function download(name: string, type: string, content: BlobPart) {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([content], { type }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 1000)
}
