// The query page: any number of expressions over one range of time.

import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { useRestricted } from '../../shared/access'
import { midnightMs, type Range } from '../../graph/answers'
import { withMetric } from '../../graph/variables'
import { ApiError } from '../../shared/api'
import type { Pace } from '../../graph/results'
import { mayCloseForms } from '../../shared/leaving'
import { giveUpMs, retryMs, useStanding } from '../../shared/load'
import { PanelView, useForms } from './panel'
import { Problem } from '../../shared/parts'
import { decodeQuery, encodeQuery, newPanel, panelsMax, pushRoute, replaceRoute, type Panel, type QueryState, type Route } from '../../shared/route'
import { queryAddress, ShareButton } from './share'
import { useChange, useStored, useUTC } from '../../shared/store'
import { autoStep, fixedTime, formatDuration, parseDuration, parseTime } from '../../shared/time'
import { RangeFields, TimeField } from '../../shared/timefield'
import { Menus, useMenus } from './menus'
import '../../graph/views.css'

const ranges = ['1m', '5m', '15m', '30m', '1h', '3h', '6h', '12h', '1d', '2d', '7d', '30d', '90d']
const pointsMin = 360 // With fewer, a phone would have longer rate windows than in Grafana, and so other numbers.
const refreshes = ['', '5s', '10s', '30s', '1m', '5m']
const currentMaxMs = 60e3 // With a slower refresh, the page shows the age of its values.

// including adds a dashboard's own value to a menu.
const including = (menu: string[], value: string) => (value === '' || menu.includes(value) ? menu : [...menu, value])

// resolve turns the texts of the address into milliseconds, as of now.
export function resolve(s: QueryState, now: number, utc: boolean, points: number): Range | string {
  const from = parseTime(s.from, now, utc)
  const to = parseTime(s.to, now, utc)
  if (from === null) return `“${s.from}” is not a time: write now-1h, 19:40, 2026-01-31 12:00 or seconds since 1970`
  if (to === null) return `“${s.to}” is not a time: write now, now-1h, 19:40, 2026-01-31 12:00 or seconds since 1970`
  if (from >= to) return 'The range ends before it begins'
  let step = autoStep(to - from, points)
  if (s.step !== '') {
    const wanted = parseDuration(s.step)
    if (wanted === null || wanted <= 0) return `“${s.step}” is not a step: write 15s or 5m`
    step = wanted / 1000
  }
  // Steps that stand still let the server reuse what it has computed. A range that lies
  // between two has the one before it.
  const origin = s.step !== '' && step % 86400 === 0 ? midnightMs(to, utc) : 0 // Chosen days are those of the page's time zone.
  const aligned = origin + Math.min(Math.ceil((from - origin) / 1000 / step), Math.floor((to - origin) / 1000 / step)) * step * 1000
  return { from: aligned, to: aligned + Math.floor((to - aligned) / 1000 / step) * step * 1000, step }
}

export type Times = ReturnType<typeof useTimes>

// useTimes keeps the moment that all panels of a page share, and draws the controls of their range.
export function useTimes(state: QueryState, change: (next: QueryState, route?: typeof replaceRoute) => void) {
  const [utc] = useUTC()
  const [unfolded, setUnfolded] = useState(false) // a phone and a dashboard show only the first controls
  const [tick, setTick] = useState(0)
  const [now, setNow] = useState(() => Date.now())

  const points = Math.max(pointsMin, Math.min(600, Math.floor((innerWidth - 120) / 2.5)))
  const range = useMemo(() => resolve(state, now, utc, points), [state.from, state.to, state.step, now, utc, points])

  const run = () => {
    setNow(Date.now())
    setTick((n) => n + 1)
  }
  // A refresh would give up the queries under way: one that takes longer never had an answer.
  const pace = useRef<Pace>({ underWay: 0, unreached: 0 }).current
  const every = parseDuration(state.refresh)
  useEffect(() => {
    const refresh = () => {
      if (!document.hidden) setNow((asked) => (pace.underWay === 0 || Date.now() - asked > giveUpMs ? Date.now() : asked))
    }
    const retry = setInterval(() => pace.unreached > 0 && refresh(), retryMs)
    if (!every) return () => clearInterval(retry)
    const timer = setInterval(refresh, every)
    document.addEventListener('visibilitychange', refresh)
    return () => {
      clearInterval(retry)
      clearInterval(timer)
      document.removeEventListener('visibilitychange', refresh)
    }
  }, [every])
  const asksNothing = state.panels.every((panel) => panel.expr.trim() === '')
  useStanding({ askedAt: now, old: false, again: asksNothing || (every && every <= currentMaxMs) ? undefined : run })

  const setRange = (from: string, to: string) => {
    change({ ...state, from: fixedTime(from, utc), to: fixedTime(to, utc) }, pushRoute)
    setNow(Date.now())
    setTick((n) => n + 1)
  }
  const absolute = (from: number, to: number) => setRange(String(Math.round(from / 1000)), String(Math.round(to / 1000)))
  const shift = (share: number) => {
    if (typeof range === 'string') return
    const d = (range.to - range.from) * share
    absolute(range.from + d, range.to + d)
  }
  const zoom = (factor: number) => {
    if (typeof range === 'string') return
    const middle = (range.from + range.to) / 2
    const half = ((range.to - range.from) / 2) * factor
    // Zooming adds no future, and takes none away that the user has gone to.
    absolute(middle - half, Math.min(middle + half, Math.max(range.to, Date.now())))
  }
  const quick = state.to === 'now' && state.from.startsWith('now-') ? state.from.slice(4) : ''
  const second = Math.floor(now / 1000) * 1000

  const toolbar = (more?: ComponentChildren, address = queryAddress) => (
    <>
      <div class={unfolded ? 'toolbar times' : 'toolbar times folded'} data-custom={quick === ''} role="group" aria-label="Time range">
        <button type="button" title="Earlier" aria-label="Earlier" onClick={() => shift(-0.5)}>‹</button>
        <select aria-label="Range up to now" value={quick} onChange={(e) => e.currentTarget.value && setRange('now-' + e.currentTarget.value, 'now')}>
          <option value="" disabled>custom</option>
          {including(ranges, quick).map((r) => <option key={r} value={r}>last {r}</option>)}
        </select>
        <button type="button" title="Later" aria-label="Later" onClick={() => shift(0.5)}>›</button>
        <button type="button" title="Zoom in" aria-label="Zoom in" onClick={() => zoom(0.5)}>+</button>
        <button type="button" title="Zoom out" aria-label="Zoom out" onClick={() => zoom(2)}>−</button>
        <button type="button" class="unfold" aria-expanded={unfolded} onClick={() => setUnfolded(!unfolded)}>More</button>
        <RangeFields range={state} onSet={setRange} />
        <TimeField label="Step" value={state.step} hint={typeof range === 'string' ? '' : formatDuration(range.step * 1000)} onSet={(v) => { change({ ...state, step: v }); run() }} />
        <label>
          Refresh{' '}
          <select value={state.refresh} onChange={(e) => change({ ...state, refresh: e.currentTarget.value })}>
            {including(refreshes, state.refresh).map((r) => <option key={r} value={r}>{r || 'off'}</option>)}
          </select>
        </label>
        <button type="button" class="primary" onClick={run}>Run all</button>
        <ShareButton state={state} now={second} utc={utc} address={address} />
        {more}
      </div>
      {typeof range === 'string' && <Problem error={new ApiError(range, 'bad_data', 0)} />}
    </>
  )
  const zoomTo = (from: number, to: number) => absolute(from * 1000, to * 1000)
  const at = parseTime(state.to, second, utc) ?? second
  const since = parseTime(state.from, second, utc) ?? second
  return { range: typeof range === 'string' ? null : range, since, at, tick, pace, run, shift, zoomTo, toolbar }
}

export function QueryPage({ route }: { route: Route }) {
  const [last, setLast] = useStored('last', '')
  const current = () => decodeQuery(route.parameters.size > 0 ? route.parameters : new URLSearchParams(last))
  const [state, setState] = useState(current)
  const [saving, setSaving] = useState(false)
  const restricted = useRestricted()
  const saver = useRef<HTMLButtonElement>(null)
  // Panels have numbers, since the place of one changes when another is removed.
  const numbers = useRef({ next: 0, inUse: [] as number[] }).current
  while (numbers.inUse.length < state.panels.length) numbers.inUse.push(numbers.next++)

  const change = (edited: QueryState, route = replaceRoute) => {
    const texts = edited.panels.flatMap((p) => [p.expr, ...p.more])
    const next = { ...edited, variables: edited.variables?.map((v) => withMetric(v, texts)) }
    // The bare address stands for the latest state, so Back would not undo this step.
    if (route === pushRoute && !location.hash.includes('?')) replaceRoute('query', encodeQuery(state))
    setState(next)
    setLast(encodeQuery(next).toString())
    route('query', encodeQuery(next))
  }
  const setPanel = (i: number, p: Panel, route = replaceRoute) => change({ ...state, panels: state.panels.with(i, p) }, route)
  const remove = (i: number) => {
    numbers.inUse.splice(i, 1)
    change({ ...state, panels: state.panels.toSpliced(i, 1) }, pushRoute)
  }
  const { range, since, at, tick, pace, run, shift, zoomTo, toolbar } = useTimes(state, change)
  useChange(route, () => { setState(current()); run() })
  const menus = useMenus(state.variables, { range, since, at, tick })
  const [defining, setDefining] = useState(false)
  const forms = useForms(defining || saving)
  const closeForm = () => {
    setSaving(false)
    saver.current?.focus()
  }
  const several = state.panels.length > 1
  const editor = (panel: Panel, i: number) => (
    <PanelView key={numbers.inUse[i]} index={i} panel={panel} range={range} since={since} at={at} tick={tick} pace={pace}
      variables={menus.all} bindings={menus.bindings} onZoom={zoomTo} onPan={shift} onClose={several ? () => remove(i) : undefined}
      onChange={(p) => setPanel(i, p)} onRewrite={(p) => { setPanel(i, p, pushRoute); run() }} onRun={run} />
  )

  return (
    <>
      {toolbar(<>
        <button type="button" aria-expanded={defining} onClick={() => setDefining(!defining)}>Variables…</button>
        {!restricted && <button type="button" ref={saver} aria-expanded={saving} onClick={() => mayCloseForms() && setSaving(!saving)}>Add to dashboard…</button>}
      </>)}
      {saving && forms.data && <forms.data.SaveForm state={state} bindings={menus.bindings} onChange={change} onClose={closeForm} />}
      <Problem error={forms.error} />
      {defining && forms.data && <forms.data.VariablesForm all={menus.all} onChange={(variables) => change({ ...state, variables })} />}
      <Menus menus={menus} onChange={(variables) => change({ ...state, variables }, pushRoute)} />
      {state.panels.map(editor)}
      <p><button type="button" disabled={state.panels.length >= panelsMax} onClick={() => change({ ...state, panels: [...state.panels, newPanel()] })}>Add an expression</button></p>
    </>
  )
}
