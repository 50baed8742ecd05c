// The Views page: the list of views, or one of them with its panels side by side.

import type { ComponentChildren } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { scrapesOf, useAccess } from '../access'
import { analysis, gapSentences } from '../answers'
import { get, seriesMax } from '../api'
import { changedLink } from '../changed/link'
import { beginning, count, visible } from '../format'
import { truncated, useQuestions } from '../panel'
import { Card, Problem, useData, Warnings } from '../parts'
import { resolve, useTimes, type Times } from '../query'
import { Explained, Results, useAnswers, useChart } from '../results'
import { encodeQuery, formatRoute, type Panel, type QueryState, type Route } from '../route'
import { useChange, useUTC } from '../store'
import { formatDuration } from '../time'
import { ViewList } from './list'
import { nodeMetric, nodePanels } from './node'
import { getView, toState } from './saved'
import './views.css'

export function ViewsPage({ route }: { route: Route }) {
  const name = route.parameters.get('name')
  if (route.parameters.get('builtin') === 'node') return <NodeView route={route} />
  return name ? <Saved key={name} name={name} route={route} /> : <ViewList />
}

function Saved({ name, route }: { name: string; route: Route }) {
  const { data, error } = useData(name, (signal) => getView(name, signal))
  const state = useMemo(() => data && { ...toState(data), saved: { name, version: data.version } }, [data])
  if (error) return <><Problem error={error} /><ViewList /></>
  return state ? <Board title={visible(name)} own={state} route={route} edit="Edit" /> : <p class="empty">Loading…</p>
}

const timeNames = ['from', 'to', 'step', 'refresh'] as const

// withTimes lays the times of the address over those of a view.
const withTimes = (own: QueryState, p: URLSearchParams): QueryState =>
  ({ ...own, ...Object.fromEntries(timeNames.filter((name) => p.has(name)).map((name) => [name, p.get(name)])) })

const nodeTimes: QueryState = { from: 'now-1h', to: 'now', step: '', refresh: '30s', panels: [] }

function NodeView({ route }: { route: Route }) {
  const [utc] = useUTC()
  const foreign = scrapesOf(useAccess().data)
  const times = withTimes(nodeTimes, route.parameters)
  const range = resolve(times, Date.now(), utc, 100)
  const within = typeof range === 'string' ? {} : { start: range.from / 1000, end: range.to / 1000 + range.step }
  const { data: instances, warnings, error } = useData(`${times.from} ${times.to}`,
    (signal) => get<string[]>('label/instance/values', { 'match[]': nodeMetric, ...within }, signal), 30000)
  const instance = route.parameters.get('instance') ?? instances?.[0]
  const choose = (chosen: string) => {
    location.hash = formatRoute('views', new URLSearchParams({ ...Object.fromEntries(route.parameters), instance: chosen }))
  }
  // A rate covers at least its step, so that no peak falls between two points.
  const window = formatDuration(Math.max(300, typeof range === 'string' ? 0 : range.step) * 1000)
  const own = useMemo(() => toState({ ...nodeTimes, panels: instance === undefined ? [] : nodePanels(instance, window) }), [instance, window])
  const choice = instance !== undefined && (
    <label>
      Instance{' '}
      <select value={instance} onChange={(e) => choose(e.currentTarget.value)}>
        {[...new Set([...(instances ?? []), instance])].map((i) => <option key={i} value={i}>{visible(i)}</option>)}
      </select>
    </label>
  )
  return (
    <Board title="Node exporter" own={own} route={route} edit="Edit a copy" choice={choice}>
      <Problem error={error} />
      <Warnings all={warnings} />
      {instances && instance === undefined && (
        <Card title="No node exporter has samples in this range">
          {foreign ? <p>{foreign} Scrape the node exporter with an agent that uses remote write.</p> : <>
            <p>Run Prometheus’s node exporter on a machine, and add it to the file that <code>--config.file</code> names:</p>
            <pre class="json" tabIndex={0}>{'scrape_configs:\n  - job_name: node\n    static_configs:\n      - targets: [localhost:9100]'}</pre>
          </>}
        </Card>
      )}
    </Board>
  )
}

interface BoardProps { title: string; own: QueryState; route: Route; edit: string; choice?: ComponentChildren; children?: ComponentChildren }

// Board keeps in the address those times that differ from the view's own.
function Board({ title, own, route, edit, choice, children }: BoardProps) {
  const state = withTimes(own, route.parameters)
  const change = (next: QueryState) => {
    const p = new URLSearchParams(route.parameters)
    for (const name of timeNames) {
      if (next[name] === own[name]) p.delete(name)
      else p.set(name, next[name])
    }
    location.hash = formatRoute('views', p)
  }
  const times = useTimes(state, change)
  useChange(route, times.run)
  return (
    <>
      <div class="toolbar view-head">
        <h2><a href="#/views">Views</a> / {title}</h2>
        {choice}
        {state.panels.length > 0 && <a class="button" href={formatRoute('query', encodeQuery(state))}>{edit}</a>}
      </div>
      {times.toolbar()}
      {children}
      <div class="board">{state.panels.map((panel, i) => <Shown key={`${i} ${panel.expr}`} panel={panel} state={state} times={times} />)}</div>
    </>
  )
}

// Shown is a panel without its editor.
function Shown({ panel, state, times }: { panel: Panel; state: QueryState; times: Times }) {
  const questions = useQuestions({ panel, ...times })
  const { answers, failures } = useAnswers(questions, times.underWay, false)
  const [error, setError] = useState<Error>()
  useChart(panel.view === 'graph')
  const link = (p: Panel) => formatRoute('query', encodeQuery({ ...state, saved: undefined, panels: [p] }))
  const texts = [panel.expr, ...panel.more]
  // A changed expression opens on the Query page, and the view stays as it is.
  const rewrite = (index: number, text: string) => {
    const [expr, ...more] = texts.with(index, text)
    location.hash = link({ ...panel, expr, more })
  }
  const filter = async (index: number, label: string, value: string) => rewrite(index, (await analysis()).filterBy(texts[index], label, value))
  const title = panel.title || beginning(panel.expr, 120)
  const cut = `These are the first ${count(seriesMax)} series.`
  return (
    <Card title={title} aside={<a href={link(panel)} aria-label={`Query ${visible(title)}`}>Query</a>}>
      {failures.map((f) => <Problem key={f.index} error={f.error} />)}
      <Problem error={error} />
      <Warnings all={[...new Set(answers.flatMap((a) => a.warnings))].map((w) => (w === truncated ? cut : w))} />
      {gapSentences(answers.flatMap((a) => a.infos)).map((text) => <p key={text} class="note">{visible(text)}</p>)}
      {answers.length + failures.length === 0 && <p class="empty coming">{questions.length > 0 && 'Loading…'}</p>}
      {panel.view === 'plan' ? questions.map((q) => <Explained key={q.index} question={q} answers={answers} />) : (
        <Results panel={panel} answers={answers} onZoom={times.zoomTo} onPan={times.shift} onCorrect={rewrite}
          onExplain={(index, from, to) => { location.hash = changedLink(texts[index], from, to) }}
          onFilter={(index, label, value) => void filter(index, label, value).catch(setError)} />
      )}
    </Card>
  )
}
