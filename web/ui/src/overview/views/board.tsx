// Board renders any dashboard, saved or built in: the heading with its buttons, the time controls, the drop-downs of the variables
// (called menus), and the panels. saved.tsx and the pages of the built-in dashboards pass it their content.
//
// A dashboard comes with its own time range and variable values (own). What the user chooses instead is kept in the URL (the address),
// so that a link shows the same to everybody. In names, a view is a dashboard. A deployment is a marked time in the graphs at which a
// new version went live.

import type { ComponentChildren } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { ask } from '../../graph/answers'
import type { Place } from '../../graph/links'
import { mayNotSave, toContent, variableParameter } from '../../graph/saved'
import { isAll, type Bindings } from '../../graph/variables'
import { Menus, useMenus } from '../../metrics/query/menus'
import { useTimes, type Times } from '../../metrics/query/query'
import { useQuestions } from '../../metrics/query/questions'
import { useAccess } from '../../shared/access'
import { series } from '../../shared/data'
import { mayCloseForms } from '../../shared/leaving'
import { useLookup } from '../../shared/load'
import { Problem, Warnings } from '../../shared/parts'
import { formatRoute, newPanel, type QueryState, type Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import { parseTime } from '../../shared/time'
import { DeploymentList, findDeployments } from './deployments'
import { CopyForm } from '../../graph/naming'
import type { Arrangeable } from './order'
import { Panels, type Editing } from './panels'
import type { Shared } from './shown'
import { useSticky } from './steady'
import { useTabTitle } from './tab'
import '../../graph/views.css'
import './board.css'

const timeNames = ['from', 'to', 'step', 'refresh'] as const

// withAddress returns a dashboard's state with the times and variable values from the URL parameters p in place of its own. An empty
// parameter selects no value. With keepValues, a variable that has values keeps them, because the caller has already taken them from
// the URL.
export function withAddress(own: QueryState, p: URLSearchParams, keepValues = false): QueryState {
  const variables = own.variables?.map((v) => {
    if (keepValues && v.values) return v
    // Links to a host may also say instance=.
    const given = p.getAll(v.name === 'instance' && !p.has(variableParameter(v.name)) ? v.name : variableParameter(v.name))
    return given.length > 0 ? { ...v, values: given.filter(Boolean).slice(0, v.multiple ? undefined : 1) } : v
  })
  return { ...own, variables, ...Object.fromEntries(timeNames.filter((name) => p.has(name)).map((name) => [name, p.get(name)])) }
}

// rangeOf returns the start and the end of the time range, in Unix milliseconds. A time that cannot be parsed counts as now.
export function rangeOf(state: QueryState, utc: boolean): [number, number] {
  const [from, to] = [state.from, state.to].map((text) => parseTime(text, Date.now(), utc) ?? Date.now())
  return [Math.min(from, to), to]
}

interface BoardProps extends Editing {
  // own is the dashboard's content and defaults. instead is shown in place of the panels, such as a note that there is no data.
  title: string; own: QueryState; route: Route; instead?: ComponentChildren; keepValues?: boolean
  parents?(place: Place): [title: string, link: string][] // the dashboards that lead to this one
  subject?: string // the variable whose value goes into the title of the browser's tab
  rollouts?: boolean // says "rollout" for the marks, since "deployment" means something else in Kubernetes
  instances?: string[] // the values to offer for the variable instance, if no single label has them all
  edit?: string // the text of the button that copies a built-in dashboard
  tools?: ComponentChildren // the buttons of a saved dashboard
  editor?(shared: Shared): ComponentChildren // takes the place of the panels
  arrangeable?: Arrangeable
}

// Board has no state of its own for the times and the variables. It writes each change to the URL, and renders from there.
export function Board(props: BoardProps) {
  const { title, own, route, edit, instead, keepValues, parents, subject, rollouts, instances, tools, editor, menuFor, returnTo, arrangeable } = props
  const state = useMemo(() => withAddress(own, route.parameters, keepValues), [own, route])
  // address returns the URL for a state. It has the chosen values, and those times that differ from the dashboard's own.
  const address = (next: QueryState) => {
    const p = new URLSearchParams(route.parameters)
    for (const name of timeNames) {
      if (next[name] === own[name]) p.delete(name)
      else p.set(name, next[name])
    }
    for (const { name, values } of next.variables ?? []) {
      p.delete(variableParameter(name))
      // If the user has cleared a variable that has a saved value, write an empty parameter. Otherwise the saved value would return.
      if (!values && !own.variables?.find((v) => v.name === name)?.values) continue
      for (const value of values?.length ? values : ['']) p.append(variableParameter(name), value)
    }
    return formatRoute('views', p)
  }
  const change = (next: QueryState) => { location.hash = address(next) }
  const times = useTimes(state, change)
  useChange(route, times.run)
  const menus = useMenus(state.variables, times)
  const offered = instances?.length ? new Map([...(menus.offered ?? []), ['instance', instances]]) : menus.offered
  // pinned spells out the current value of each variable, for the link that the user shares. A variable without a choice takes the
  // first value of its menu, and that may be another one when somebody opens the link.
  const pinned = state.variables?.map((v) => (isAll(v, menus.bindings?.get(v.name)) ? v : { ...v, values: menus.bindings?.get(v.name) ?? v.values }))
  const deployments = useDeployments(state, times, menus.bindings)
  const place = { from: state.from, to: state.to, variables: state.variables, bindings: menus.bindings }
  useTabTitle(menus.bindings?.get(subject ?? '')?.[0], title)
  const shared = { state, times, bindings: menus.bindings, deployments: deployments.data, dashboard: title }
  // refusal says why this user may not save dashboards. It is empty if they may.
  const refusal = mayNotSave(useAccess().data)
  const [copying, setCopying] = useState(false)
  const [arranging, setArranging] = useState(false)
  const controls = useSticky()
  const arranger = useRef<HTMLButtonElement>(null)
  const onClose = () => {
    setArranging(false)
    arranger.current?.focus({ preventScroll: true })
  }
  return (
    <>
      <div class="toolbar view-head">
        <h2><a href="#/views">Dashboards</a> / {parents?.(place).map(([text, link]) => <><a href={link}>{text}</a> / </>)}{title}</h2>
        {tools}
        {arrangeable && (
          <button type="button" ref={arranger} disabled={arrangeable.old} aria-expanded={arranging} onClick={() => mayCloseForms() && setArranging(!arranging)}>Reorder</button>
        )}
        {edit && <button type="button" disabled={!!(refusal || instead)} title={refusal} aria-expanded={copying} onClick={() => mayCloseForms() && setCopying(!copying)}>{edit}</button>}
      </div>
      {refusal && <p class="note">{refusal}</p>}
      {copying && <CopyForm title={title} content={toContent({ ...own, variables: state.variables })} onClose={() => setCopying(false)} />}
      <div class="view-controls" ref={controls}>
        {times.toolbar(null, (fixed) => address({ ...fixed, variables: pinned }))}
        <Menus menus={{ ...menus, offered }} onChange={(variables) => change({ ...state, variables })} />
      </div>
      <Problem error={deployments.error} />
      <Warnings all={deployments.warnings?.map((text) => `Deployments: ${text}`)} />
      {deployments.data && <DeploymentList all={deployments.data} word={rollouts ? 'rollout' : 'deployment'} />}
      {editor?.(shared) || instead || (
        <Panels {...shared} menuFor={menuFor} returnTo={returnTo}
          arranging={arranging && arrangeable ? { ...arrangeable, onClose } : undefined} />
      )}
    </>
  )
}

// useDeployments runs the dashboard's expression for deployments, and returns the times to mark in the graphs. It is a request of its
// own, so the panels do not wait for it.
function useDeployments({ deployments, variables, panels }: QueryState, times: Times, bindings?: Bindings) {
  // The marks need no finer steps than the graphs have.
  const intervals = new Set(panels.filter((p) => p.view === 'graph').map((p) => p.min_interval))
  const panel = { ...newPanel(deployments), min_interval: intervals.size === 1 ? [...intervals][0] : undefined }
  const [question] = useQuestions({ panel, variables, bindings, ...times }, true)
  return useLookup(question && JSON.stringify([question.expr, question.range, times.tick]), async (signal) => {
    const { data, warnings } = await ask(question, signal).catch((error: Error) => {
      if (!signal.aborted) error.message = `the expression for deployments: ${error.message}`
      throw error
    })
    return { data: findDeployments(series(data), question.range.step), warnings: data.result.length > 0 ? warnings : ['the expression has no series in this range'] }
  })
}
