// The menus in which people choose the values of variables. This code comes with the first variable.

import { useEffect, useRef, useState } from 'preact/hooks'
import { hasWords } from '../../shared/data'
import { count, counted, visible } from '../../shared/format'
import type { Variable } from '../../shared/view'
import { amongOffered, boundValues, choose, isAll, repeatedOver, textsKey, usable, type Bindings } from '../../graph/variables'

export { loadMenus } from './offers'

const boxesMax = 100 // that are drawn; a search finds the others
const searchFromValues = 10

export function Choices({ all, offers, onChange }: { all: Variable[]; offers?: Bindings; onChange(next: Variable[]): void }) {
  return (
    <div class="toolbar variables" role="group" aria-label="Variables">
      {usable(all).filter((v) => !v.hidden).map((own) => {
        const v = repeatedOver(own, all) ? amongOffered(own, offers?.get(own.name) ?? []) : own
        const Menu = v.kind === 'text' ? TypedValue : v.multiple ? SeveralValues : OneValue
        // A chosen value stays in the menu without samples, as that of a host that is down.
        const offered = [...new Set([...(offers?.get(v.name) ?? []), ...(v.values ?? [])])]
        const chosen = isAll(v, offered) ? [] : boundValues(v, offered)
        const names = new Map(offers?.get(textsKey(v.name))?.map((text, i) => [offered[i], text]))
        return (
          <Menu key={v.name} name={visible(v.title || v.name)} offered={offered} chosen={chosen} textOf={(value) => visible(names.get(value) ?? value)}
            onChoose={(values) => onChange(choose(all, v.name, values))} />
        )
      })}
    </div>
  )
}

interface MenuProps { name: string; offered: string[]; chosen: string[]; textOf(value: string): string; onChoose(values: string[]): void }

function TypedValue({ name, chosen: [value = ''], onChoose }: MenuProps) {
  const [text, setText] = useState(value)
  useEffect(() => setText(value), [value])
  return (
    <label>
      {name}{' '}
      <input value={text} spellcheck={false} autocapitalize="off" onInput={(e) => setText(e.currentTarget.value)} onChange={(e) => onChoose([e.currentTarget.value])} />
    </label>
  )
}

function OneValue({ name, offered, chosen, textOf, onChoose }: MenuProps) {
  return (
    <label>
      {name}{' '}
      <select aria-label={name} value={chosen[0] ?? offered[0] ?? ''} onChange={(e) => onChoose([e.currentTarget.value])}>
        {offered.length === 0 && <option value="">no values</option>}
        {offered.map((value) => <option key={value} value={value}>{/^\$__((rate_)?interval$|auto_)/.test(value) ? 'auto' : textOf(value)}</option>)}
      </select>
    </label>
  )
}

function SeveralValues({ name, offered, chosen, textOf, onChoose }: MenuProps) {
  const [open, setOpen] = useState(false)
  const [search, setSearch] = useState('')
  const box = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const control = new AbortController()
    const leave = (e: Event) => e.composedPath().includes(box.current!) || setOpen(false)
    for (const kind of ['click', 'focusin']) addEventListener(kind, leave, { signal: control.signal })
    return () => control.abort()
  }, [])
  const close = () => {
    setOpen(false)
    box.current!.querySelector('button')!.focus()
  }
  const toggle = (value: string) => onChoose(chosen.includes(value) ? chosen.filter((other) => other !== value) : [...chosen, value])
  const found = offered.filter((value) => hasWords(textOf(value), search))
  const summary = chosen.length > 2 ? counted(chosen.length, 'value') : chosen.map(textOf).join(', ') || (offered.length > 0 ? 'All' : 'no values')
  return (
    <div class="several" ref={box} tabIndex={-1} onKeyDown={(e) => e.key === 'Escape' && close()}>
      {name} <button type="button" aria-label={`${name}: ${summary}`} aria-expanded={open} onClick={() => setOpen(!open)}>{summary} ▾</button>
      {open && (
        <div class="card" role="group" aria-label={`Values of ${name}`}>
          {(offered.length >= searchFromValues || search !== '') && (
            <input type="search" aria-label="Find values" placeholder="Find values" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />
          )}
          <label><input type="checkbox" checked={chosen.length === 0} onClick={(e) => (chosen.length > 0 ? onChoose([]) : e.preventDefault())} /> <b>All</b></label>
          {found.slice(0, boxesMax).map((value) => (
            <label key={value}><input type="checkbox" checked={chosen.includes(value)} onChange={() => toggle(value)} /> {textOf(value)}</label>
          ))}
          {found.length > boxesMax && <span class="note">Search to find the other {count(found.length - boxesMax)}.</span>}
        </div>
      )}
    </div>
  )
}
