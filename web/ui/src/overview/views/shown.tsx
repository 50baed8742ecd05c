// A panel of a dashboard, without its editor.

import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { analysis, askEach, gapSentences } from '../../graph/answers'
import { Explained, Results, useAnswers, useChart } from '../../graph/results'
import { askTogether } from '../../graph/union'
import { unfill, type Bindings } from '../../graph/variables'
import { derivedUnits, Remarks, truncated } from '../../metrics/query/panel'
import type { Times } from '../../metrics/query/query'
import { expressions, useQuestions, useWording } from '../../metrics/query/questions'
import { PanelWarnings } from '../../graph/warnings'
import { seriesMax } from '../../shared/api'
import { changedLink } from '../../shared/changedlink'
import { beginning, count, visible, type Unit } from '../../shared/format'
import { isOutage, Old, useOld } from '../../shared/load'
import { Problem, Warnings } from '../../shared/parts'
import { encodeQuery, formatRoute, type Panel, type QueryState } from '../../shared/route'
import { formatDuration } from '../../shared/time'
import { legendName } from '../../shared/view'
import { DeploymentLines, type Deployment } from './deployments'
import { useHeldHeight } from './steady'

// Shared is what all panels of a dashboard have in common.
export interface Shared { state: QueryState; times: Times; bindings?: Bindings; deployments?: Deployment[]; dashboard?: string }

interface Props extends Shared {
  panel: Panel
  figure: boolean // one of a line of key figures
  thrifty: boolean // saves requests
  mover?: ComponentChildren
  menu?: ComponentChildren
  preview?: { onUnits(derived: Unit[]): void; onRewrite(texts: string[]): void } // in the editor
}

function hasUnit(p: Panel): boolean {
  const readsStyles = !!p.layout || (p.view === 'graph' && p.drawing !== 'heatmap' && !p.exemplars)
  return p.unit !== '' || (readsStyles && expressions(p).every((_, i) => p.styles?.[i]?.unit))
}

export function Shown({ panel, state, times, bindings, deployments, dashboard, figure, thrifty, mover, menu, preview }: Props) {
  const asking = { panel, variables: state.variables, bindings, ...times }
  const questions = useQuestions(asking, hasUnit(panel))
  const worded = useWording(asking, questions[0]?.clock)
  const together = thrifty && panel.view !== 'plan'
  const asker = dashboard ? { dashboard, panel: panel.title ?? '' } : undefined
  const askAll: typeof askEach = (all, signal) => (together ? askTogether : askEach)(all.map((q) => ({ ...q, asker })), signal)
  const { answers, failures, old, oldNote } = useAnswers(questions, times, false, askAll)
  const dashboardOld = useOld()
  useEffect(() => preview?.onUnits(derivedUnits(answers, panel)), [answers, panel.drawing])
  const [error, setError] = useState<Error>()
  const [described, setDescribed] = useState(false)
  const [curious, setCurious] = useState(false) // why there are no series
  const box = useHeldHeight()
  useChart(panel.view === 'graph')
  const link = (p: Panel) => formatRoute('query', encodeQuery({ ...state, panels: [{ ...p, section: undefined, collapsed: undefined }] }))
  const asked = (index: number) => answers.find((a) => a.index === index)!
  // A changed expression opens on the Query page, and the view stays as it is.
  const rewrite = (index: number, text: string) => {
    const [expr, ...more] = expressions(panel).with(index, unfill(text, asked(index).sources))
    if (preview) preview.onRewrite([expr, ...more])
    else location.hash = link({ ...panel, expr, more })
  }
  const filter = async (index: number, label: string, value: string) => rewrite(index, (await analysis()).filterBy(asked(index).expr, label, value))
  const plainName = figure && panel.more.length === 0 && legendName(worded.styles?.[0]?.name ?? '', {})
  const title = visible(worded.title || panel.title || plainName || beginning(panel.expr, figure ? 40 : 120))
  const cut = `These are the first ${count(seriesMax)} series.`
  const quiet = figure || (thrifty && !curious)
  const found = answers.reduce((n, a) => n + (a.data.resultType === 'scalar' ? 1 : a.data.result.length), 0)
  const empty = answers.length > 0 && found === 0 && !panel.no_data // and needs an explanation
  // The first samples of a new target may all lie after the last point.
  const coarse = empty && panel.view === 'graph' && answers[0].range.step > 60
  const layout = panel.layout ? `layout-${panel.layout}${panel.more.length >= 3 ? ' many' : ''}` : ''
  const queryLink = !figure && !preview && <a href={link(panel)} aria-label={`Query ${title}`}>Query</a>
  return (
    <section ref={box} class={(figure ? 'key-figure' : `card ${layout}${panel.width ? ' sized' : ''}`) + (old ? ' old' : '')}
      style={{ '--width': panel.width, '--numbers': Math.max(found, panel.more.length + 1) }}>
      <header>
        <h2>
          {figure ? <a href={link(panel)} title="Open the query">{title}</a> : title}
          {panel.description && (
            <button type="button" class="about" title={visible(panel.description)} aria-label="Description" aria-expanded={described} onClick={() => setDescribed(!described)} />
          )}
        </h2>
        {mover || ((queryLink || menu) && <div class="panel-tools">{queryLink}{menu}</div>)}
      </header>
      {described && <p class="note description">{visible(panel.description ?? '')}</p>}
      {[...new Map(failures.map((f) => [f.error.message, f.error]))].map(([text, error]) => <Problem key={text} error={error} />)}
      <Problem error={error} />
      {oldNote}
      <Warnings all={answers.some((a) => a.warnings.includes(truncated)) ? [cut] : []} />
      <PanelWarnings panel={box} all={answers.flatMap((a) => a.warnings).filter((w) => w !== truncated)} />
      {gapSentences(answers.flatMap((a) => a.infos)).map((text) => <p key={text} class="note">{visible(text)}</p>)}
      {answers.length + failures.length === 0 && <p class="empty coming">{questions.length > 0 && 'Loading…'}</p>}
      {answers.length === 0 && failures.some((f) => isOutage(f.error)) && <p class="empty">Not loaded</p>}
      {panel.view === 'plan' ? questions.map((q) => <Explained key={q.index} question={q} answers={answers} />) : (
        <Old.Provider value={old || dashboardOld}>
          <Results panel={worded} quiet={quiet} answers={answers} onZoom={times.zoomTo} onPan={times.shift} onCorrect={rewrite} compact
            place={{ from: state.from, to: state.to, variables: state.variables, bindings }}
            overlayFor={deployments?.length ? (range) => <DeploymentLines all={deployments} range={range} /> : undefined}
            onExplain={(index, from, to) => { location.hash = changedLink(asked(index).expr, from, to, undefined, panel.dialect, panel.styles?.[index]?.unit || panel.unit) }}
            onFilter={(index, label, value) => void filter(index, label, value).catch(setError)} />
        </Old.Provider>
      )}
      {coarse && <p class="note coarse">The points lie {formatDuration(answers[0].range.step * 1000)} apart. For a target that has just started, choose a shorter range.</p>}
      {empty && quiet && !figure && <button type="button" class="link more" onClick={() => setCurious(true)}>Why is it empty?</button>}
      <Remarks panel={panel} answers={answers} />
    </section>
  )
}
