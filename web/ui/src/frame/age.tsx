// Says how old the values of the page are, unless they are current. It lies over the page, so that no button moves when it comes.

import { useEffect, useState } from 'preact/hooks'
import { formatNumber } from '../shared/format'
import { isOutage, standings, useOld, type Standing } from '../shared/load'
import { useUTC } from '../shared/store'
import { formatTime } from '../shared/time'
import './age.css'

const currentMs = 30_000 // Values that do not refresh count as current for so long.

const oldest = (all: Standing[]) => Math.min(...all.map((s) => s.askedAt ?? Infinity))

export function Age() {
  const [utc] = useUTC()
  const [, redraw] = useState({})
  useOld() // draws it at once
  useEffect(() => {
    const timer = setInterval(() => redraw({}), 1000)
    return () => clearInterval(timer)
  }, [])
  const old = standings().filter((s) => s.old)
  const resting = standings().filter((s) => s.again)
  const since = oldest(old.length > 0 ? standings() : resting)
  if (old.length === 0 && Date.now() - since < currentMs) return null
  const age = since < Infinity && `${formatNumber(Math.round((Date.now() - since) / 1000), 'seconds', 2)} old, from ${formatTime(since - since % 1000, utc)}`
  const refresh = resting.length > 0 && <button type="button" onClick={() => resting.forEach((s) => s.again!())}>Load again</button>
  if (old.length === 0) return <p class="age note"><span>The values are {age}.</span>{refresh}</p>
  // The age stands outside the alert, or a screen reader would repeat it each second.
  return (
    <p class="age problem stale">
      <b role="alert">{old.some((s) => isOutage(s.error)) ? 'The server does not respond.' : 'The server sends no new data.'}</b>
      {age && <span>The values are up to {age}.</span>}
      {refresh}
    </p>
  )
}
