// Says how old the numbers of a page are while no new ones come.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { Reply } from './api'
import { formatNumber } from './format'
import { useData } from './parts'
import { useUTC } from './store'
import { formatTime } from './time'

// lateMs is how long a request waits before the page says so. A request that is always slow, or has no answer yet, gets longer.
export const lateMs = (tookMs: number) => Math.min(30_000, Math.max(10_000, 2 * (tookMs || Infinity)))

// usePolled is useData with a notice for a server that hangs. Only an open request can be late, since a hidden tab seldom asks.
export function usePolled<T>(key: string, load: (signal: AbortSignal) => Promise<Reply<T>>, every: number) {
  const last = useRef({ answeredAt: Infinity, tookMs: 0 })
  const [late, setLate] = useState(false)
  const polled = useData(key, async (signal) => {
    const askedAt = Date.now()
    const timer = setTimeout(() => setLate(true), lateMs(last.current.tookMs))
    const reply = await load(signal).finally(() => clearTimeout(timer))
    last.current = { answeredAt: Date.now(), tookMs: Date.now() - askedAt }
    setLate(false)
    return reply
  }, every)
  return { ...polled, stale: late && <Stale since={last.current.answeredAt} /> }
}

// Stale takes the time of the oldest answer, which is Infinity if none has come.
export function Stale({ since }: { since: number }) {
  const [utc] = useUTC()
  const [now, setNow] = useState(Date.now)
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000)
    return () => clearInterval(timer)
  }, [])
  const age = formatNumber(Math.round((now - since) / 1000), 'seconds', 2)
  // The age stands outside the alert, or a screen reader would repeat it each second.
  return (
    <p class="problem stale">
      <b role="alert">The server sends no new data.</b>
      {since < Infinity && <span>The values below are up to {age} old, from {formatTime(since - since % 1000, utc)}.</span>}
    </p>
  )
}
