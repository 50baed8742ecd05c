// The field for a threshold or the end of an axis. It takes a number as the panel writes it, such as 20%, 500ms or 2GiB.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { inUnit, onAxis, plainNumber, thresholdPromQL } from '../../alerting/units'
import { formatNumber, unitNames, type Unit } from '../../shared/format'

const basicUnit = (unit: string) => (Object.hasOwn(unitNames, unit) ? (unit as Unit) : 'short')

// readBound returns a number, undefined for an empty text, or a sentence that says what is wrong.
export function readBound(typed: string, unit: string): number | string | undefined {
  const symbol = /^(?:si|suffix):(.+)/.exec(unit)?.[1]
  const trimmed = typed.trim()
  if (trimmed === '') return undefined
  const text = symbol && trimmed.endsWith(symbol) ? trimmed.slice(0, -symbol.length) : trimmed
  const value = plainNumber(thresholdPromQL(text, basicUnit(unit)) ?? '')
  if (value === null) return `Write a number such as ${inUnit[basicUnit(unit)].example}, or choose a unit that fits “${trimmed}”.`
  const isDoubtfulShare = unit === 'ratio' && Math.abs(value) > 1 && !text.endsWith('%')
  return isDoubtfulShare ? `For a share, ${value} means ${formatNumber(value, unit)}. Write ${value}%, or ${formatNumber(value, unit)} if you mean that.` : value
}

const writeBound = (value: number | undefined, unit: string) => (value === undefined ? '' : onAxis(String(value), basicUnit(unit)))

interface Props { label: string; value?: number; unit: string; hint?: string; onSet(value?: number): void }

// BoundField keeps a text that it cannot read, and so stops its form from saving. It tries again with another unit.
export function BoundField({ label, value, unit, hint, onSet }: Props) {
  const [typed, setTyped] = useState<string>()
  const [fault, setFault] = useState('')
  const field = useRef<HTMLInputElement>(null)
  const commit = (text: string) => {
    const bound = readBound(text, unit)
    setFault(typeof bound === 'string' ? bound : '')
    if (typeof bound === 'string') return
    setTyped(undefined)
    onSet(bound)
  }
  useLayoutEffect(() => field.current!.setCustomValidity(fault), [fault])
  useLayoutEffect(() => {
    if (fault) commit(typed!)
  }, [unit])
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
