// The one way to load. Each load tells the page how current it is, and the frame shows that (frame/age.tsx).

import { createContext } from 'preact'
import { useContext, useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, NoResponse, type Reply } from './api'

type Load<T> = (signal: AbortSignal) => Promise<Reply<T>>

export interface Loaded<T> { data?: T; warnings?: string[]; error?: Error; loading: boolean; again(): void }

// State keeps the last data after a failure. key and askedAt belong to that data.
interface State<T> extends Omit<Loaded<T>, 'again'> { key?: string; askedAt?: number; tookMs?: number }

// Standing is what a load tells the page.
export interface Standing {
  askedAt?: number // of the values that are shown, if there are any
  old: boolean // newer values have failed, or are late
  error?: Error
  again?(): void // set if the values do not refresh by themselves
}

const quickMs = 500
export const retryMs = 5000
export const giveUpMs = 300e3 // A connection may die without a sign. The server ends a query far earlier by default.

// isOutage tells a server that is away, or a proxy that says so, from one that refuses a request.
export const isOutage = (error?: Error) => error instanceof NoResponse || (error instanceof ApiError && error.status === 502)

// isAway also counts a server that has returned from an outage, and is not ready yet. Any other 503 may mean overload, which asking again would add to.
export const isAway = (error: Error, wasAway: boolean) => isOutage(error) || (wasAway && error instanceof ApiError && error.status === 503)

export const isRefusal = (error?: Error) => error instanceof ApiError && error.status < 500

// useData loads values that change: when its key changes, and again every so many milliseconds. Without a key it asks nothing.
// The values are old while newer ones fail or are late. Values that do not refresh show their age.
export function useData<T>(key: string | undefined, load: Load<T>, every = 0): Loaded<T> & { old: boolean } {
  const { state, waiting, again } = useRequests(key, load, every)
  const { error, loading, askedAt, tookMs } = state
  // What was found for another key is no old answer to a request that the server refuses.
  const shown = askedAt !== undefined && (state.key === key || !isRefusal(error))
  // A first answer may rightly take long, unless it is one that the page asks for again and again.
  const late = useLate(waiting && (shown || every > 0), tookMs)
  const old = late || (shown && !!error)
  useStanding({ askedAt: shown ? askedAt : undefined, old, error, again: every > 0 ? undefined : again })
  return { ...(shown && { data: state.data, warnings: state.warnings }), error, loading, again, old }
}

// useLookup is useData for what has no age: a text of the manual, a suggestion, or what a form starts from.
export function useLookup<T>(key: string | undefined, load: Load<T>, every = 0): Loaded<T> {
  const { state: { data, warnings, error, loading }, again } = useRequests(key, load, every)
  return { data, warnings, error, loading, again }
}

// useCode loads a part of the application when it is wanted.
export const useCode = <T>(load: () => Promise<T>, wanted = true) => useLookup(wanted ? 'code' : undefined, async () => ({ data: await load() }))

// useRequests has one request open at most. After an outage it asks again by itself.
function useRequests<T>(key: string | undefined, load: Load<T>, every: number) {
  const [state, setState] = useState<State<T>>({ loading: true })
  const [waiting, setWaiting] = useState(false)
  const [turn, setTurn] = useState(0)
  useEffect(() => {
    if (key === undefined) {
      setWaiting(false)
      return setState({ loading: false })
    }
    const control = new AbortController()
    let timer: ReturnType<typeof setTimeout>
    let slow: ReturnType<typeof setTimeout>
    let away = false
    const run = async () => {
      const askedAt = Date.now()
      // A quick refresh draws the page once, and not twice.
      slow = setTimeout(() => setWaiting(true), quickMs)
      const outcome = await attempt(load, control.signal)
      if (control.signal.aborted) return
      clearTimeout(slow)
      setWaiting(false)
      away = outcome instanceof Error && isAway(outcome, away)
      if (outcome instanceof Error) {
        setState((last) => ({ ...last, error: outcome, loading: false }))
        ofLoads.add(outcome)
      } else {
        setState({ data: outcome.data, warnings: outcome.warnings, loading: false, key, askedAt, tookMs: Date.now() - askedAt })
      }
      const pauseMs = away ? Math.min(every || retryMs, retryMs) : every
      if (pauseMs > 0) timer = setTimeout(repeat, pauseMs)
    }
    const repeat = async () => {
      await whenSeen()
      if (!control.signal.aborted) await run()
    }
    setState((last) => ({ ...last, loading: true }))
    void run()
    return () => {
      control.abort()
      clearTimeout(timer)
      clearTimeout(slow)
    }
  }, [key, turn, every])
  return { state, waiting, again: () => setTurn((n) => n + 1) }
}

// whenSeen lets a tab in the background wait with its requests.
export async function whenSeen() {
  if (document.hidden) await new Promise((seen) => document.addEventListener('visibilitychange', seen, { once: true }))
}

async function attempt<T>(load: Load<T>, signal: AbortSignal): Promise<Reply<T> | Error> {
  const patience = new AbortController()
  const timer = setTimeout(() => patience.abort(new NoResponse('The server has not responded in five minutes.')), giveUpMs)
  try {
    return await load(AbortSignal.any([signal, patience.signal]))
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error))
  } finally {
    clearTimeout(timer)
  }
}

// lateMs is how long a request waits before the page says so. A request that is always slow, or has no answer yet, gets longer.
const lateMs = (tookMs = Infinity) => Math.min(30_000, Math.max(10_000, 2 * tookMs))

// useLate finds a server that hangs. Only an open request can be late, since a hidden tab does not ask.
export function useLate(waiting: boolean, tookMs?: number): boolean {
  const [late, setLate] = useState(false)
  useEffect(() => {
    if (!waiting) return setLate(false)
    const timer = setTimeout(() => setLate(true), lateMs(tookMs))
    return () => clearTimeout(timer)
  }, [waiting])
  return waiting && late
}

const ofLoads = new WeakSet<Error>() // and not of changes, whose failure always shows
const loads = new Set<{ current: Standing }>()
const watchers = new Set<() => void>()
const tell = () => watchers.forEach((watcher) => watcher())

export const standings = () => [...loads].map((load) => load.current)

// useStanding makes a load count for the page.
export function useStanding(standing: Standing) {
  const latest = useRef(standing)
  latest.current = standing
  if (standing.error) ofLoads.add(standing.error)
  useEffect(() => {
    loads.add(latest)
    tell()
    return () => {
      loads.delete(latest)
      tell()
    }
  }, [standing.old])
}

// usePageOld reports whether anything on the page is old. Most callers need not know most of the time.
function usePageOld(wanted: boolean): boolean {
  const find = () => wanted && standings().some((s) => s.old)
  const [, setOld] = useState(find)
  useEffect(() => {
    if (!wanted) return
    const watcher = () => setOld(find())
    watchers.add(watcher)
    watcher()
    return () => {
      watchers.delete(watcher)
    }
  }, [wanted])
  return find()
}

// Old says whether the values are old that the buttons below it use. So a slow graph does not keep anybody from silencing an alert.
export const Old = createContext<boolean | undefined>(undefined)

// useOld is for a button that uses loaded values. Outside of Old, any old value of the page counts.
export function useOld(): boolean {
  const own = useContext(Old)
  const page = usePageOld(own === undefined)
  return own ?? page
}

// useTold reports whether the frame tells of an error, so that no panel needs to repeat it.
export const useTold = (error?: Error) => usePageOld(isOutage(error) && ofLoads.has(error!))
