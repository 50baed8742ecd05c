// Fields for times, which take effect with Enter or when they lose the focus.

import { useState } from 'preact/hooks'
import { useChange, useUTC } from './store'
import { shownTime, typedEnd, typedStart, type Ends } from './time'

// RangeFields is From and To on every page, so that the same words mean the same times.
// A time of day gets its date at once, and the field shows that date.
export function RangeFields({ range, hints, onSet }: { range: Ends; hints?: Ends; onSet(from: string, to: string): void }) {
  const [utc] = useUTC()
  const { from, to } = range
  return (
    <>
      <TimeField label="From" value={shownTime(from, utc)} hint={hints?.from} onSet={(v) => onSet(typedStart(v, range, Date.now(), utc), to)} />
      <TimeField label="To" value={shownTime(to, utc)} hint={hints?.to} onSet={(v) => onSet(from, typedEnd(v, range, Date.now(), utc))} />
    </>
  )
}

export function TimeField({ label, value, hint, onSet }: { label: string; value: string; hint?: string; onSet(v: string): void }) {
  const [text, setText] = useState(value)
  useChange(value, () => setText(value))
  return (
    <label>
      {label}{' '}
      <input class={label === 'Step' ? 'short' : ''} value={text} placeholder={hint} spellcheck={false} onInput={(e) => setText(e.currentTarget.value)}
        onBlur={() => text !== value && onSet(text)} onKeyDown={(e) => e.key === 'Enter' && onSet(text)} />
    </label>
  )
}
