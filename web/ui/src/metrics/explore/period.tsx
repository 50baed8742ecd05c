// The range of time of the explore page: a length from a list, or any two times.

import { useState } from 'preact/hooks'
import { useUTC } from '../../shared/store'
import { fixedMoment, formatDuration, parseTime } from '../../shared/time'
import { RangeFields } from '../../shared/timefield'
import { ends, ranges, type Period } from './place'

export function PeriodFields({ period, onGo }: { period: Period; onGo(change: Period): void }) {
  const [utc] = useUTC()
  const [wrong, setWrong] = useState(false)
  // A period that ends now keeps only its length. The field From still shows a typed date, so that To is read against that date.
  const [typed, setTyped] = useState({ from: '', range: '' })
  const shown = !period.end && typed.range === period.range ? { from: typed.from, to: 'now' } : ends(period)
  const set = (from: string, to: string) => {
    const now = Date.now()
    const [start, end] = [from, to].map((text) => Math.floor((parseTime(text, now, utc) ?? NaN) / 1000) * 1000)
    setWrong(Number.isNaN(end - start))
    setTyped({ from, range: end > start ? formatDuration(end - start) : '' })
    // An end before the start moves the range and keeps its length.
    if (!Number.isNaN(end - start)) onGo({ range: end > start ? formatDuration(end - start) : period.range, end: to === 'now' ? '' : fixedMoment(end) })
  }
  return (
    <>
      <select aria-label="Range" value={period.range} onChange={(e) => onGo({ range: e.currentTarget.value })}>
        {[...new Set([...ranges, period.range])].map((r) => <option key={r} value={r}>{period.end ? r : `last ${r}`}</option>)}
      </select>
      <RangeFields range={shown} onSet={set} />
      {wrong && <span class="warning" role="alert">Write a time such as now-2h, yesterday 22:00 or 2026-01-31 22:00.</span>}
    </>
  )
}
