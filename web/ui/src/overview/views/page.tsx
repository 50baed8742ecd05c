// The Views page: the list of views, or one of them with its panels side by side.

import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useState } from 'preact/hooks'
import { scrapesOf, useAccess } from '../../shared/access'
import { analysis, ask, gapSentences } from '../../graph/answers'
import { seriesMax } from '../../shared/api'
import { changedLink } from '../../shared/changedlink'
import { series } from '../../shared/data'
import { beginning, count, visible } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import { truncated, useQuestions } from '../../metrics/query/panel'
import { Card, Problem, useData, Warnings } from '../../shared/parts'
import { useTimes, type Times } from '../../metrics/query/query'
import { Explained, Results, useAnswers, useChart } from '../../graph/results'
import { encodeQuery, formatRoute, newPanel, type Panel, type QueryState, type Route } from '../../shared/route'
import { lateMs, Stale } from '../../shared/stale'
import { useChange, useUTC } from '../../shared/store'
import { ViewList } from './list'
import { Menus, useMenus } from '../../metrics/query/menus'
import { parseTime } from '../../shared/time'
import { DeploymentLines, DeploymentList, findDeployments, type Deployment } from './deployments'
import { chosenTwin, findHosts, type Hosts } from './hosts'
import { allHosts, oneHost } from './node'
import { hasChecks, services } from './services'
import { labelsApart } from '../../graph/identity'
import { getView, toState, variableParameter } from '../../graph/saved'
import { unfill, type Bindings } from '../../graph/variables'
import '../../graph/views.css'

const servicesState = toState(services)

export function ViewsPage({ route }: { route: Route }) {
  const name = route.parameters.get('name')
  const builtIn = route.parameters.get('builtin')
  if (builtIn === 'services') return <Services route={route} />
  if (builtIn === 'node' || builtIn === 'hosts') return <OfHosts key={builtIn} all={builtIn === 'hosts'} route={route} />
  return name ? <Saved key={name} name={name} route={route} /> : <ViewList />
}

function Saved({ name, route }: { name: string; route: Route }) {
  const { data, error } = useData(name, (signal) => getView(name, signal))
  const state = useMemo(() => data && { ...toState(data), saved: { name, version: data.version } }, [data])
  if (error) return <><Problem error={error} /><ViewList /></>
  return state ? <Board title={visible(name)} own={state} route={route} edit="Edit" /> : <p class="empty">Loading…</p>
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
  const contentFor = (hosts: Hosts = { labels: [], twins: [] }) => (all ? allHosts(labelsApart(hosts.twins)) : oneHost(chosenTwin(hosts, route.parameters)))
  const state = withAddress(toState(contentFor()), route.parameters)
  const { data: hosts, error } = useData(`${state.from} ${state.to}`, (signal) => {
    const [from, to] = [state.from, state.to].map((text) => parseTime(text, Date.now(), utc) ?? Date.now())
    return findHosts(Math.min(from, to), to, signal)
  }, 30000)
  const content = contentFor(hosts)
  const own = useMemo(() => toState(content), [JSON.stringify(content)])
  const waiting = !hosts && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = hosts && !hosts.first && !state.variables?.some((v) => v.values?.length) && (
    <Card title="No node exporter has samples in this range">
      {foreign ? <p>{foreign} Scrape the node exporter with an agent that uses remote write.</p> : <>
        <p>Run Prometheus’s node exporter on a machine, and add it to the file that <code>--config.file</code> names:</p>
        <pre class="json" tabIndex={0}>{'scrape_configs:\n  - job_name: node\n    static_configs:\n      - targets: [localhost:9100]'}</pre>
      </>}
    </Card>
  )
  return <Board title={all ? 'All hosts' : 'Node exporter'} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps} keepValues />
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

interface BoardProps { title: string; own: QueryState; route: Route; edit: string; instead?: ComponentChildren; keepValues?: boolean }

// Board keeps in the address the chosen values, and those times that differ from the view's own.
function Board({ title, own, route, edit, instead, keepValues }: BoardProps) {
  const state = useMemo(() => withAddress(own, route.parameters, keepValues), [own, route])
  const address = (next: QueryState) => {
    const p = new URLSearchParams(route.parameters)
    for (const name of timeNames) {
      if (next[name] === own[name]) p.delete(name)
      else p.set(name, next[name])
    }
    for (const { name, values } of next.variables ?? []) {
      if (!values) continue
      p.delete(variableParameter(name))
      for (const value of values.length > 0 ? values : ['']) p.append(variableParameter(name), value)
    }
    return formatRoute('views', p)
  }
  const change = (next: QueryState) => { location.hash = address(next) }
  const times = useTimes(state, change)
  useChange(route, times.run)
  const menus = useMenus(state.variables, times)
  // The first value of a menu may be another one for whoever gets the link.
  const pinned = state.variables?.map((v) => (v.multiple ? v : { ...v, values: menus.bindings?.get(v.name) ?? v.values }))
  const deployments = useDeployments(state.deployments, times, menus.bindings)
  const [stale, setStale] = useState<Record<number, number | undefined>>({}) // by the place of the panel
  const staleTimes = Object.values(stale).filter((time) => time !== undefined)
  return (
    <>
      <div class="toolbar view-head">
        <h2><a href="#/views">Dashboards</a> / {title}</h2>
        <a class="button" href={formatRoute('query', encodeQuery(state))}>{edit}</a>
      </div>
      <div class="view-controls">
        {times.toolbar(null, (fixed) => address({ ...fixed, variables: pinned }))}
        <Menus menus={menus} onChange={(variables) => change({ ...state, variables })} />
      </div>
      <Problem error={deployments.error} />
      <Warnings all={deployments.warnings?.map((text) => `Deployments: ${text}`)} />
      {deployments.data && <DeploymentList all={deployments.data} />}
      {staleTimes.length > 0 && <Stale since={Math.min(...staleTimes)} />}
      {instead || (
        <div class={state.panels.some((p) => !p.layout && !p.styles?.[0]?.name) ? 'board tabular' : 'board'}>
          {state.panels.map((panel, i) => (
            <Shown key={`${i} ${panel.expr}`} panel={panel} state={state} times={times} bindings={menus.bindings} deployments={deployments.data}
              onStale={(since) => setStale((old) => (old[i] === since ? old : { ...old, [i]: since }))} />
          ))}
        </div>
      )}
    </>
  )
}

// useDeployments holds up no refresh of the panels.
function useDeployments(expr: string | undefined, times: Times, bindings?: Bindings) {
  const [question] = useQuestions({ panel: newPanel(expr), bindings, ...times })
  return useData(question && JSON.stringify([question.expr, question.range, times.tick]), async (signal) => {
    const { data, warnings } = await ask(question, signal).catch((error: Error) => {
      if (!signal.aborted) error.message = `the expression for deployments: ${error.message}`
      throw error
    })
    return { data: findDeployments(series(data), question.range.step), warnings: data.result.length > 0 ? warnings : ['the expression has no series in this range'] }
  })
}

interface ShownProps {
  panel: Panel; state: QueryState; times: Times; bindings?: Bindings; deployments?: Deployment[]
  onStale(since?: number): void // with the time of the last answers while newer ones are late or fail
}

// Shown is a panel without its editor.
function Shown({ panel, state, times, bindings, deployments, onStale }: ShownProps) {
  const questions = useQuestions({ panel, bindings, ...times })
  const { answers, failures, askedAt, tookMs, kept, cancel } = useAnswers(questions, times.underWay, false)
  useEffect(() => {
    if (!kept && !cancel) return
    const timer = setTimeout(() => onStale(askedAt), kept ? 0 : lateMs(tookMs))
    return () => {
      clearTimeout(timer)
      onStale()
    }
  }, [askedAt, kept, kept || !!cancel])
  const [error, setError] = useState<Error>()
  useChart(panel.view === 'graph')
  const link = (p: Panel) => formatRoute('query', encodeQuery({ ...state, saved: undefined, panels: [p] }))
  const texts = [panel.expr, ...panel.more]
  const asked = (index: number) => answers.find((a) => a.index === index)!
  // A changed expression opens on the Query page, and the view stays as it is.
  const rewrite = (index: number, text: string) => {
    const [expr, ...more] = texts.with(index, unfill(text, asked(index).sources))
    location.hash = link({ ...panel, expr, more })
  }
  const filter = async (index: number, label: string, value: string) => rewrite(index, (await analysis()).filterBy(asked(index).expr, label, value))
  const title = panel.title || beginning(panel.expr, 120)
  const cut = `These are the first ${count(seriesMax)} series.`
  return (
    <Card title={title} class={panel.layout && `layout-${panel.layout}${panel.more.length >= 3 ? ' many' : ''}`}
      aside={<a href={link(panel)} aria-label={`Query ${visible(title)}`}>Query</a>}>
      {[...new Map(failures.map((f) => [f.error.message, f.error]))].map(([text, error]) => <Problem key={text} error={error} />)}
      <Problem error={error} />
      <Warnings all={[...new Set(answers.flatMap((a) => a.warnings))].map((w) => (w === truncated ? cut : w))} />
      {gapSentences(answers.flatMap((a) => a.infos)).map((text) => <p key={text} class="note">{visible(text)}</p>)}
      {answers.length + failures.length === 0 && <p class="empty coming">{questions.length > 0 && 'Loading…'}</p>}
      {panel.view === 'plan' ? questions.map((q) => <Explained key={q.index} question={q} answers={answers} />) : (
        <Results panel={panel} answers={answers} onZoom={times.zoomTo} onPan={times.shift} onCorrect={rewrite} compact
          overlayFor={deployments && ((range) => <DeploymentLines all={deployments} range={range} />)}
          onExplain={(index, from, to) => { location.hash = changedLink(asked(index).expr, from, to) }}
          onFilter={(index, label, value) => void filter(index, label, value).catch(setError)} />
      )}
    </Card>
  )
}
