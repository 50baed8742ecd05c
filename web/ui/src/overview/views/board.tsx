// One dashboard: its name, its range and menus as the address has them, and its panels.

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
import { Problem, useData, Warnings } from '../../shared/parts'
import { formatRoute, newPanel, type QueryState, type Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import { parseTime } from '../../shared/time'
import { DeploymentList, findDeployments } from './deployments'
import { CopyForm } from '../../graph/naming'
import { Panels, type Editing, type Placed } from './panels'
import type { Shared } from './shown'
import { useSticky } from './steady'
import { useTabTitle } from './tab'
import '../../graph/views.css'
import './board.css'

const timeNames = ['from', 'to', 'step', 'refresh'] as const

// withAddress lays the times and chosen values of the address over those of a view.
// An empty value chooses none. With keepValues, the view has read its values from the address already.
export function withAddress(own: QueryState, p: URLSearchParams, keepValues = false): QueryState {
  const variables = own.variables?.map((v) => {
    if (keepValues && v.values) return v
    // Links to a host may also say instance=.
    const given = p.getAll(v.name === 'instance' && !p.has(variableParameter(v.name)) ? v.name : variableParameter(v.name))
    return given.length > 0 ? { ...v, values: given.filter(Boolean).slice(0, v.multiple ? undefined : 1) } : v
  })
  return { ...own, variables, ...Object.fromEntries(timeNames.filter((name) => p.has(name)).map((name) => [name, p.get(name)])) }
}

// rangeOf is in milliseconds.
export function rangeOf(state: QueryState, utc: boolean): [number, number] {
  const [from, to] = [state.from, state.to].map((text) => parseTime(text, Date.now(), utc) ?? Date.now())
  return [Math.min(from, to), to]
}

interface BoardProps extends Editing {
  title: string; own: QueryState; route: Route; instead?: ComponentChildren; keepValues?: boolean
  parents?(place: Place): [title: string, link: string][] // the dashboards that lead to this one
  subject?: string // the menu whose value the tab shows
  rollouts?: boolean // calls deployments so, since Kubernetes has another use for that word
  instances?: string[] // for the menu instance, if no single label has them all
  edit?: string // the text of the button that copies a built-in dashboard
  tools?: ComponentChildren // the buttons of a saved dashboard
  editor?(shared: Shared): ComponentChildren // takes the place of the panels
  onArrange?(panels: Placed[]): Promise<void>
}

// Board keeps in the address the chosen values, and those times that differ from the view's own.
export function Board(props: BoardProps) {
  const { title, own, route, edit, instead, keepValues, parents, subject, rollouts, instances, tools, editor, menuFor, returnTo, onArrange } = props
  const state = useMemo(() => withAddress(own, route.parameters, keepValues), [own, route])
  const address = (next: QueryState) => {
    const p = new URLSearchParams(route.parameters)
    for (const name of timeNames) {
      if (next[name] === own[name]) p.delete(name)
      else p.set(name, next[name])
    }
    for (const { name, values } of next.variables ?? []) {
      p.delete(variableParameter(name))
      // A menu that has lost its choice must not return to the saved one.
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
  // The first value of a menu may be another one for whoever gets the link.
  const pinned = state.variables?.map((v) => (isAll(v, menus.bindings?.get(v.name)) ? v : { ...v, values: menus.bindings?.get(v.name) ?? v.values }))
  const deployments = useDeployments(state, times, menus.bindings)
  const place = { from: state.from, to: state.to, variables: state.variables, bindings: menus.bindings }
  useTabTitle(menus.bindings?.get(subject ?? '')?.[0], title)
  const shared = { state, times, bindings: menus.bindings, deployments: deployments.data, dashboard: title }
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
        {onArrange && <button type="button" ref={arranger} aria-expanded={arranging} onClick={() => setArranging(!arranging)}>Reorder</button>}
        {edit && <button type="button" disabled={!!(refusal || instead)} title={refusal} aria-expanded={copying} onClick={() => setCopying(!copying)}>{edit}</button>}
      </div>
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
          arranging={arranging && onArrange ? { onSave: onArrange, onClose } : undefined} />
      )}
    </>
  )
}

// useDeployments holds up no refresh of the panels.
function useDeployments({ deployments, variables, panels }: QueryState, times: Times, bindings?: Bindings) {
  // The marks need no finer steps than the graphs have.
  const intervals = new Set(panels.filter((p) => p.view === 'graph').map((p) => p.min_interval))
  const panel = { ...newPanel(deployments), min_interval: intervals.size === 1 ? [...intervals][0] : undefined }
  const [question] = useQuestions({ panel, variables, bindings, ...times }, true)
  return useData(question && JSON.stringify([question.expr, question.range, times.tick]), async (signal) => {
    const { data, warnings } = await ask(question, signal).catch((error: Error) => {
      if (!signal.aborted) error.message = `the expression for deployments: ${error.message}`
      throw error
    })
    return { data: findDeployments(series(data), question.range.step), warnings: data.result.length > 0 ? warnings : ['the expression has no series in this range'] }
  })
}
