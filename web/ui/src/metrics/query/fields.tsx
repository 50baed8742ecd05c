// The fields that the forms of a dashboard are made of.

import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { useHalfTyped } from '../../shared/form'

interface FieldProps { label: string; value?: string | number; hint?: string; numeric?: boolean; onSet(text: string): void }

// Field reports its text on Enter or when it loses the focus, so that no half selector reaches the server.
export function Field({ label, value = '', hint, numeric, onSet }: FieldProps) {
  const [text, setText] = useState(String(value))
  useEffect(() => setText(String(value)), [value])
  const [typing, setTyping] = useState(false)
  useHalfTyped(typing && text !== String(value))
  const kind = numeric ? ({ type: 'number', step: 'any' } as const) : ({ type: 'text' } as const)
  return (
    <label>
      {label}
      <input {...kind} value={text} placeholder={hint} spellcheck={false} autocapitalize="off"
        onInput={(e) => { setText(e.currentTarget.value); setTyping(true) }} onChange={(e) => { setTyping(false); onSet(e.currentTarget.value.trim()) }} />
    </label>
  )
}

export function Pick({ label, value = '', names, onSet }: { label: string; value?: string; names: Record<string, string>; onSet(value: string): void }) {
  return (
    <label>
      {label}
      <select value={value} onChange={(e) => onSet(e.currentTarget.value)}>
        {Object.entries(names).map(([option, name]) => <option key={option} value={option}>{name}</option>)}
        {!(value in names) && <option>{value}</option>}
      </select>
    </label>
  )
}

export const Tick = ({ label, value, onSet }: { label: string; value?: boolean; onSet(value?: true): void }) =>
  <label class="tick"><input type="checkbox" checked={!!value} onChange={() => onSet(!value || undefined)} /> {label}</label>

export const NumberField = ({ onSet, ...field }: { label: string; value?: number; hint?: string; onSet(value?: number): void }) =>
  <Field numeric {...field} onSet={(text) => onSet(text === '' ? undefined : Number(text))} />

interface ListProps<T> {
  name: string
  all?: T[]
  fields(item: T, set: (change: Partial<T>) => void, index: number): ComponentChildren
  onChange(next?: T[]): void
}

// FieldList has a line of fields for each item. It reports an empty list as none.
export function FieldList<T>({ name, all = [], fields, onChange }: ListProps<T>) {
  return all.map((item, i) => (
    <div key={i} class="view-fields mapping" role="group" aria-label={`${name} ${i + 1}`}>
      {fields(item, (change) => onChange(all.with(i, { ...item, ...change })), i)}
      <button type="button" onClick={() => onChange(all.length > 1 ? all.toSpliced(i, 1) : undefined)}>Remove</button>
    </div>
  ))
}
