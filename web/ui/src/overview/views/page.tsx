// The Views page: the list of views, or one of them with its panels side by side.

import type { ComponentChildren } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { scrapesOf, useAccess } from '../../shared/access'
import { ask } from '../../graph/answers'
import { series } from '../../shared/data'
import { visible } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import { useQuestions } from '../../metrics/query/questions'
import { Card, Problem, useData, Warnings } from '../../shared/parts'
import { useTimes, type Times } from '../../metrics/query/query'
import { encodeQuery, formatRoute, inDialect, newPanel, type Panel, type QueryState, type Route } from '../../shared/route'
import { useChange, useUTC } from '../../shared/store'
import { ViewList } from './list'
import { Panels } from './panels'
import { Menus, useMenus } from '../../metrics/query/menus'
import { parseTime } from '../../shared/time'
import { allApplications, findMetrics, oneApplication } from './applications'
import { DeploymentList, findDeployments } from './deployments'
import { chosenName, chosenTwin, findHosts, type Hosts } from './hosts'
import { allHosts, collectorHost, oneHost } from './node'
import { hasChecks, services } from './services'
import { useSticky } from './steady'
import { labelsApart } from '../../graph/identity'
import { applicationsViewLink, getView, mayNotSave, putView, toContent, toState, variableParameter, type SavedView } from '../../graph/saved'
import { isAll, type Bindings } from '../../graph/variables'
import '../../graph/views.css'
import './board.css'

const servicesState = inDialect(toState(services), 'promql')

export function ViewsPage({ route }: { route: Route }) {
  const name = route.parameters.get('name')
  const builtIn = route.parameters.get('builtin')
  if (builtIn === 'services') return <Services route={route} />
  if (builtIn === 'node' || builtIn === 'hosts') return <OfHosts key={builtIn} all={builtIn === 'hosts'} route={route} />
  if (builtIn === 'applications' || builtIn === 'application') return <Applications key={builtIn} all={builtIn === 'applications'} route={route} />
  return name ? <Saved key={name} name={name} route={route} /> : <ViewList />
}

function Saved({ name, route }: { name: string; route: Route }) {
  const { data: opened, error } = useData(name, (signal) => getView(name, signal))
  const [arranged, setArranged] = useState<SavedView>()
  const data = arranged ?? opened
  const refusal = mayNotSave(useAccess().data)
  const state = useMemo(() => data && { ...toState(data), saved: { name, version: data.version } }, [data])
  if (error) return <><Problem error={error} /><ViewList /></>
  if (!state) return <p class="empty">Loading…</p>
  const arrange = async (panels: Panel[]) => setArranged((await putView(name, toContent({ ...state, panels }), state.saved.version)).data)
  return <Board title={visible(name)} own={state} route={route} edit="Edit" onArrange={refusal || state.panels.length < 2 ? undefined : arrange} />
}

const timeNames = ['from', 'to', 'step', 'refresh'] as const

// withAddress lays the times and chosen values of the address over those of a view.
// An empty value chooses none. With keepValues, the view has read its values from the address already.
function withAddress(own: QueryState, p: URLSearchParams, keepValues = false): QueryState {
  const variables = own.variables?.map((v) => {
    if (keepValues && v.values) return v
    // Links to a host may also say instance=.
    const given = p.getAll(v.name === 'instance' && !p.has(variableParameter(v.name)) ? v.name : variableParameter(v.name))
    return given.length > 0 ? { ...v, values: given.filter(Boolean).slice(0, v.multiple ? undefined : 1) } : v
  })
  return { ...own, variables, ...Object.fromEntries(timeNames.filter((name) => p.has(name)).map((name) => [name, p.get(name)])) }
}

// OfHosts fits a built-in view to the labels of the hosts, and says how to begin while there is none.
function OfHosts({ all, route }: { all: boolean; route: Route }) {
  const [utc] = useUTC()
  const foreign = scrapesOf(useAccess().data)
  const contentFor = (hosts: Hosts = { names: [], hasJobs: true, labels: [], twins: [] }) => {
    if (all) return allHosts(labelsApart(hosts.twins), hosts.names.length > 0, hosts.hasJobs)
    const twin = chosenTwin(hosts, route.parameters)
    return hosts.collector ? collectorHost(hosts.collector, twin) : oneHost(twin)
  }
  const state = withAddress(toState(contentFor()), route.parameters)
  const chosen = chosenName(route.parameters)
  const { data, error } = useData(JSON.stringify([chosen, state.from, state.to]), async (signal) =>
    ({ data: { chosen, hosts: await findHosts(chosen, ...rangeOf(state, utc), signal) } }), 30000)
  // The next host may be of another kind, unless all are node exporters.
  const hosts = data && (data.chosen === chosen || data.hosts.names.length === 0) ? data.hosts : undefined
  const content = contentFor(hosts)
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  const waiting = !hosts && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = hosts && !hosts.first && !state.variables?.some((v) => v.values?.length) && (
    <Card title="No host has samples in this range">
      {foreign ? <p>{foreign} Scrape the node exporter with an agent that uses remote write.</p> : <>
        <p>Run Prometheus’s node exporter on a machine, and add it to the file that <code>--config.file</code> names:</p>
        <pre class="json" tabIndex={0}>{'scrape_configs:\n  - job_name: node\n    static_configs:\n      - targets: [localhost:9100]'}</pre>
      </>}
      <p>Or run the OpenTelemetry Collector, and set <code>otlp.separate-resources</code>. See <Manual to="metrics/OPENTELEMETRY" />.</p>
    </Card>
  )
  return (
    <Board title={all ? 'All hosts' : 'One host'} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps}
      keepValues instances={all ? undefined : data?.hosts.names} />
  )
}

// Services says how to begin while nothing is checked.
function Services({ route }: { route: Route }) {
  const [utc] = useUTC()
  const { to } = withAddress(servicesState, route.parameters)
  const { data: checked } = useData(to, (signal) => hasChecks(parseTime(to, Date.now(), utc) ?? Date.now(), signal), 30000)
  const firstSteps = checked === false && (
    <Card title="No target, site or service has samples at this time">
      <p>This dashboard shows the state and uptime of scrape targets, sites, certificates and databases. To add them, see <Manual to="metrics/SERVICES" />.</p>
    </Card>
  )
  return <Board title="Services" own={servicesState} route={route} edit="Edit a copy" instead={firstSteps} />
}

// Applications fits its view to the metrics that the services have.
function Applications({ all, route }: { all: boolean; route: Route }) {
  const [utc] = useUTC()
  const job = all ? undefined : (route.parameters.get(variableParameter('job')) ?? '')
  const state = withAddress(toState({ panels: [] }), route.parameters)
  const { data, error } = useData(JSON.stringify([job, state.from, state.to]), async (signal) =>
    ({ data: { job, metrics: await findMetrics(job, ...rangeOf(state, utc), signal) } }), 30000)
  const metrics = data?.job === job ? data?.metrics : undefined
  const content = (all ? allApplications : oneApplication)(metrics ?? { served: [], outgoing: [] })
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  const waiting = !metrics && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = content.panels.length === 0 && (
    <Card title={`${job ? 'This service has no' : 'No service has'} metrics of requests in this range`}>
      <p>This dashboard reads the HTTP, RPC and span metrics of OpenTelemetry. To send them, see <Manual to="metrics/OPENTELEMETRY" />.</p>
    </Card>
  )
  const title = all ? 'Applications' : <><a href={applicationsViewLink}>Applications</a> / Service</>
  return <Board title={title} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps} />
}

// rangeOf is in milliseconds.
function rangeOf(state: QueryState, utc: boolean): [number, number] {
  const [from, to] = [state.from, state.to].map((text) => parseTime(text, Date.now(), utc) ?? Date.now())
  return [Math.min(from, to), to]
}

interface BoardProps {
  title: ComponentChildren; own: QueryState; route: Route; edit: string; instead?: ComponentChildren; keepValues?: boolean
  instances?: string[] // for the menu instance, if no single label has them all
  onArrange?(panels: Panel[]): Promise<void>
}

// Board keeps in the address the chosen values, and those times that differ from the view's own.
function Board({ title, own, route, edit, instead, keepValues, instances, onArrange }: BoardProps) {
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
  const editLink = useMemo(() => formatRoute('query', encodeQuery(inDialect(state))), [state])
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
        <h2><a href="#/views">Dashboards</a> / {title}</h2>
        {onArrange && <button type="button" ref={arranger} aria-expanded={arranging} onClick={() => setArranging(!arranging)}>Reorder</button>}
        <a class="button" href={editLink}>{edit}</a>
      </div>
      <div class="view-controls" ref={controls}>
        {times.toolbar(null, (fixed) => address({ ...fixed, variables: pinned }))}
        <Menus menus={{ ...menus, offered }} onChange={(variables) => change({ ...state, variables })} />
      </div>
      <Problem error={deployments.error} />
      <Warnings all={deployments.warnings?.map((text) => `Deployments: ${text}`)} />
      {deployments.data && <DeploymentList all={deployments.data} />}
      {instead || (
        <Panels state={state} times={times} bindings={menus.bindings} deployments={deployments.data}
          arranging={arranging && onArrange ? { onSave: onArrange, onClose } : undefined} />
      )}
    </>
  )
}

// useDeployments holds up no refresh of the panels.
function useDeployments({ deployments, variables }: QueryState, times: Times, bindings?: Bindings) {
  const [question] = useQuestions({ panel: newPanel(deployments), variables, bindings, ...times }, true)
  return useData(question && JSON.stringify([question.expr, question.range, times.tick]), async (signal) => {
    const { data, warnings } = await ask(question, signal).catch((error: Error) => {
      if (!signal.aborted) error.message = `the expression for deployments: ${error.message}`
      throw error
    })
    return { data: findDeployments(series(data), question.range.step), warnings: data.result.length > 0 ? warnings : ['the expression has no series in this range'] }
  })
}
