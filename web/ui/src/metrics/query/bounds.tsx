// The input field for a bound in a panel's options, which is a threshold or the end of an axis. The user types the number with its
// unit, such as 20%, 500ms or 2GiB. The panel stores the plain number, such as 0.2.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { commaFault, inUnit, onAxis, plainNumber, thresholdPromQL } from '../../alerting/units'
import { useHalfTyped } from '../../shared/form'
import { formatNumber, unitNames, type Unit } from '../../shared/format'

// basicUnit returns 'short', the unit of plain numbers, for any unit that is not one of the standard ones.
const basicUnit = (unit: string) => (Object.hasOwn(unitNames, unit) ? (unit as Unit) : 'short')

// readBound parses what the user typed for a panel with this unit. It returns the number, undefined for an empty text, or an error
// message.
export function readBound(typed: string, unit: string): number | string | undefined {
  // A custom unit such as si:W or suffix:rpm has a symbol, which the user may type after the number.
  const symbol = /^(?:si|suffix):(.+)/.exec(unit)?.[1]
  const trimmed = typed.trim()
  if (trimmed === '') return undefined
  const text = symbol && trimmed.endsWith(symbol) ? trimmed.slice(0, -symbol.length) : trimmed
  // thresholdPromQL translates the text into PromQL, and plainNumber turns that into a number, or null.
  const value = plainNumber(thresholdPromQL(text, basicUnit(unit)) ?? '')
  if (value === null) return commaFault(text) || `Write a number such as ${inUnit[basicUnit(unit)].example}, or choose a unit that fits “${trimmed}”.`
  // In a panel of ratios, 80 means 8000 %. The user has most likely forgotten the percent sign.
  const isDoubtfulShare = unit === 'ratio' && Math.abs(value) > 1 && !text.endsWith('%')
  return isDoubtfulShare ? `For a share, ${value} means ${formatNumber(value, unit)}. Write ${value}%, or ${formatNumber(value, unit)} if you mean that.` : value
}

// writeBound formats a stored number with its unit, for display in the field.
const writeBound = (value: number | undefined, unit: string) => (value === undefined ? '' : onAxis(String(value), basicUnit(unit)))

// onSet is told whether the value comes from a change of the unit, and not from the user.
interface Props { label: string; value?: number; unit: string; hint?: string; onSet(value: number | undefined, reread: boolean): void }

// BoundField calls onSet when the user commits a valid text. An invalid text stays in the field with its error message, and keeps the
// form from saving. What the user has typed is read again when the unit changes: 70% stays 70 %, and 70 never turns into 7000 %.
export function BoundField({ label, value, unit, hint, onSet }: Props) {
  // typed is the text that is not accepted yet. While it is undefined, the field shows the stored value.
  const [typed, setTyped] = useState<string>()
  const [fault, setFault] = useState('')
  const field = useRef<HTMLInputElement>(null)
  const accepted = useRef<{ text: string; value?: number } | undefined>(undefined)
  const commit = (text: string, reread = false) => {
    const bound = readBound(text, unit)
    setFault(typeof bound === 'string' ? bound : '')
    setTyped(typeof bound === 'string' ? text : undefined)
    if (typeof bound === 'string') return
    accepted.current = { text, value: bound }
    onSet(bound, reread)
  }
  // The unit is unknown for a moment while a preview loads. The value may have changed from outside, as when a list moves up.
  const reread = () => {
    if (fault) commit(typed!, true)
    else if (typed === undefined && accepted.current && accepted.current.value === value && unit !== 'short') commit(accepted.current.text, true)
  }
  const latest = useRef(reread)
  latest.current = reread
  // Each field takes a turn of its own, since its onSet builds on the panel that the field before it has changed.
  useLayoutEffect(() => {
    const timer = setTimeout(() => latest.current())
    return () => clearTimeout(timer)
  }, [unit])
  useLayoutEffect(() => field.current!.setCustomValidity(fault), [fault])
  useHalfTyped(typed !== undefined && typed !== writeBound(value, unit))
  return (
    <>
      <label>
        {label}
        <input ref={field} value={typed ?? writeBound(value, unit)} placeholder={hint} aria-invalid={fault !== ''} spellcheck={false} autocapitalize="off"
          onInput={(e) => setTyped(e.currentTarget.value)} onChange={(e) => commit(e.currentTarget.value)} onBlur={() => typed !== undefined && commit(typed)} />
      </label>
      {fault && <span class="note warning" role="alert">{fault}</span>}
    </>
  )
}
