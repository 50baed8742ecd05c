// The expressions that this browser has asked and kept: listed, searched, chosen and
// forgotten.

import { useEffect, useRef, useState } from 'preact/hooks'
import { beginning, visible } from '../../shared/format'
import { useCode } from '../../shared/load'
import { forget, useStored } from '../../shared/store'

const exprMax = 400 // characters of an expression that are shown

interface Props { onPick(expr: string): void; onClose(): void }

export function History({ onPick, onClose }: Props) {
  const { data: code } = useCode(() => import('../../promql/expression'))
  const [favourites, setFavourites] = useStored<string[]>('favourites', [])
  const [past] = useStored<string[]>('history', [])
  const [text, setText] = useState('')
  const list = useRef<HTMLDivElement>(null)
  const field = useRef<HTMLInputElement>(null)
  useEffect(() => field.current?.focus(), [])
  const has = (e: string) => text.toLowerCase().split(/\s+/).every((word) => e.toLowerCase().includes(word))
  const others = past.filter((e) => !favourites.includes(e))
  const [kept, asked] = [favourites.filter(has), others.filter(has)]
  const walk = (e: KeyboardEvent) => {
    if (e.key === 'Escape') return onClose()
    if (e.key !== 'ArrowDown' && e.key !== 'ArrowUp') return
    e.preventDefault()
    const all = [...list.current!.querySelectorAll<HTMLElement>('input, .pick')]
    const here = (document.activeElement?.closest('li')?.querySelector('.pick') ?? document.activeElement) as HTMLElement
    all[all.indexOf(here) + (e.key === 'ArrowDown' ? 1 : -1)]?.focus()
  }
  const row = (expr: string, favourite: boolean) => (
    <li key={expr}>
      <button type="button" class="pick" title={expr.length > exprMax ? visible(expr) : undefined} onClick={() => onPick(expr)}>
        {code ? <code.Expression inline text={beginning(expr, exprMax)} /> : <code>{beginning(visible(expr), exprMax)}</code>}
      </button>
      <button type="button" class="plain" aria-pressed={favourite} aria-label={favourite ? 'Forget this favourite' : 'Keep as a favourite'} title={favourite ? 'Forget this favourite' : 'Keep as a favourite'}
        onClick={() => setFavourites(favourite ? favourites.filter((f) => f !== expr) : [expr, ...favourites])}>{favourite ? '★' : '☆'}</button>
      {!favourite && <button type="button" class="plain" aria-label="Remove from the history" title="Remove from the history" onClick={() => forget(expr)}>×</button>}
    </li>
  )
  return (
    <div class="past" ref={list} role="region" aria-label="History" onKeyDown={walk}>
      <div class="toolbar slim">
        <input type="search" class="wide" aria-label="Search the history" placeholder="Search the history and favourites" value={text}
          ref={field} onInput={(e) => setText(e.currentTarget.value)} />
        {others.length > 0 && <button type="button" onClick={() => forget()}>Clear history</button>}
      </div>
      {kept.length > 0 && <><h3>Favourites</h3><ul>{kept.map((e) => row(e, true))}</ul></>}
      {asked.length > 0 && <><h3>Recent queries</h3><ul>{asked.map((e) => row(e, false))}</ul></>}
      {kept.length + asked.length === 0 && <p class="empty">{text ? 'No query matches.' : 'No query has been run yet.'}</p>}
    </div>
  )
}
