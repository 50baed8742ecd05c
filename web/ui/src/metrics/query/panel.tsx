// A panel of the query page: the expressions of one graph, its options and its answers.

import { useMemo, useRef, useState } from 'preact/hooks'
import { analysis, ask, letter, lineUnit, type Answer } from '../../graph/answers'
import { seriesMax } from '../../shared/api'
import { changedLink } from '../../shared/changedlink'
import { Cost, Progress } from './cost'
import { toCSV } from './csv'
import { series } from '../../shared/data'
import { Editor } from './editor'
import { count, isKnownUnit, unitNames, visible, type Unit } from '../../shared/format'
import { History } from './history'
import { AlertLink } from './menus'
import { isRefusal, Old, useCode } from '../../shared/load'
import { download, Problem } from '../../shared/parts'
import { RecordedNames, SplitButtons } from '../../graph/refine'
import { Explained, Results, useAnswers, useChart, type Actions, type Pace } from '../../graph/results'
import { expressionsMax, type Panel } from '../../shared/route'
import { useStored } from '../../shared/store'
import { detailsOf, keepColumns } from '../../shared/view'
import { unfill } from '../../graph/variables'
import { expressions, useQuestions, useWording, type Asking } from './questions'

// truncated is the server's warning of an answer that the page's limit has shortened.
export const truncated = 'results truncated due to limit'

interface Props extends Asking, Omit<Actions, 'onFilter'> {
  index: number
  pace: Pace
  onChange(p: Panel): void
  onRewrite(p: Panel): void // changes and runs; the browser's Back undoes it
  onRun(): void
  onClose?: () => void
}

export const withExpressions = (panel: Panel, [expr, ...more]: string[]): Panel => ({ ...panel, expr, more })

export function withoutExpression(panel: Panel, index: number): Panel {
  const texts = expressions(panel)
  const table = keepColumns(panel, texts.map((_, i) => i !== index))
  return withExpressions({ ...panel, ...table, styles: panel.styles?.toSpliced(index, 1) }, texts.toSpliced(index, 1))
}

export const withNewExpression = (panel: Panel): Panel => ({ ...panel, more: [...panel.more, ''], columns: panel.columns?.concat({ query: panel.more.length + 1 }) })

// derivedUnits has the unit that each expression implies, by its place.
export function derivedUnits(answers: Answer[], { view, drawing }: Panel): Unit[] {
  const units: Unit[] = []
  for (const a of answers) if (!a.earlier) units[a.index] = view === 'graph' && drawing === 'heatmap' ? a.units.bounds : lineUnit(a)
  return units
}

// useForms loads the code of the forms for variables, names and saving.
export const useForms = (wanted: boolean) => useCode(() => import('./forms'), wanted)

// Remarks says where a panel shows something else than its author meant.
export function Remarks({ panel, answers }: { panel: Panel; answers: Answer[] }) {
  const assumed = answers[0]?.assumedScrape
  const unknown = [panel, ...(panel.styles ?? [])].find(({ unit }) => unit && !isKnownUnit(unit))?.unit
  return (
    <>
      {panel.note && <p class="note remark"><b>Changed by the import:</b> {visible(panel.note)}</p>}
      {assumed && <p class="note remark">The scrape interval could not be measured. This panel assumes {assumed} s until the next refresh.</p>}
      {unknown && <p class="note remark">The unit “{visible(unknown)}” is unknown, so these are plain numbers.</p>}
    </>
  )
}

export function PanelView(p: Props) {
  const { panel, onChange, onRewrite, onRun } = p
  const questions = useQuestions({ ...p, costs: true })
  const worded = useWording(p, questions[0]?.clock)
  const { answers, failures, tookMs = 0, old, oldNote, cancel } = useAnswers(questions, p)
  const [exportError, setExportError] = useState<Error>()
  useChart(questions.length > 0 && panel.view === 'graph') // while the server answers
  const [naming, setNaming] = useState(false)
  const nameable = panel.view === 'graph' || !!panel.layout
  const forms = useForms(naming && nameable)
  const texts = expressions(panel)
  const firstCount = useRef(texts.length) // Further expressions were added by the user, who now wants to type.
  firstCount.current = Math.min(firstCount.current, texts.length)
  const tag = (index: number) => (texts.length > 1 ? letter(index) : '')

  // Results are not drawn again while the user types, so their actions read the latest props.
  const latest = useRef(p)
  latest.current = p
  const rewrite = (index: number, text: string) => {
    const written = unfill(text, answers.find((a) => a.index === index)?.sources)
    latest.current.onRewrite(withExpressions(latest.current.panel, expressions(latest.current.panel).toSpliced(index, 1, written)))
  }
  const results = useMemo(() => (
    <>
      <Results panel={worded} answers={answers} onZoom={(from, to) => latest.current.onZoom(from, to)} onPan={(share) => latest.current.onPan(share)}
        onExplain={(index, from, to) => { location.hash = changedLink(answers.find((a) => a.index === index)!.expr, from, to, undefined, panel.dialect) }}
        onCorrect={rewrite}
        onFilter={async (index, label, value) => rewrite(index, (await analysis()).filterBy(answers.find((a) => a.index === index)!.expr, label, value))} />
      {((panel.view === 'table' && !panel.layout) || (panel.view === 'graph' && panel.drawing !== 'heatmap')) && answers.filter(canSplit).map((a) => (
        <SplitButtons key={a.index} answer={a} tag={tag(a.index)} onSplit={async (label) => rewrite(a.index, (await analysis()).splitBy(a.expr, label))} />
      ))}
      {answers.filter((a) => !a.earlier).map((a) => <RecordedNames key={a.index} expr={a.expr} onExpand={(expr) => rewrite(a.index, expr)} />)}
    </>
  ), [answers, panel.view, panel.drawing, panel.unit, panel.exemplars, panel.layout, worded.styles, panel.link, texts.length, JSON.stringify(detailsOf(panel))])

  return (
    <section class={old ? 'card panel old' : 'card panel'} aria-label={`Expression ${p.index + 1}`}>
      {worded.title && <header><h2>{visible(worded.title)}</h2></header>}
      <Remarks panel={panel} answers={answers} />
      {texts.map((text, i) => (
        <Expression key={i} text={text} tag={tag(i)} label={`Expression ${p.index + 1}${i > 0 ? letter(i) : ''}`} error={failures.find((f) => f.index === i)?.error}
          focused={i === texts.length - 1 && text === '' && texts.length > firstCount.current}
          onChange={(e) => onChange(withExpressions(panel, texts.with(i, e)))} onRun={onRun} onCancel={cancel}
          onClose={texts.length > 1 ? () => onRewrite(withoutExpression(panel, i)) : p.onClose} />
      ))}
      <div class="toolbar slim">
        <Options panel={panel} answers={answers} onChange={onChange} />
        {panel.dialect && (
          <button type="button" title="The link chose this language. Press to use the server’s" onClick={() => onRewrite({ ...panel, dialect: undefined })}>
            {panel.dialect === 'promql' ? 'PromQL' : 'MetricsQL'} ×
          </button>
        )}
        {nameable && <button type="button" title="Names, units, thresholds and layout" aria-expanded={naming} onClick={() => setNaming(!naming)}>Names…</button>}
        {answers.length > 0 && <button type="button" disabled={old} title="All values as a file. With Shift, text that looks like a formula gets no ' in front" onClick={(e) => void exportCSV(answers, e.shiftKey).then(() => setExportError(undefined), setExportError)}>CSV</button>}
        {answers.filter((a) => canAlert(a, panel)).map((a) => (
          <AlertLink key={a.index} answer={a} answers={answers} panel={worded} variables={p.variables} bindings={p.bindings} old={old}
            tag={(panel.layout && visible(panel.styles?.[a.index]?.name ?? '')) || tag(a.index)} />
        ))}
        {cancel ? <Progress exprs={questions.map((q) => q.expr)} /> : answers.length > 0 && !old && <Cost answers={answers} tookMs={tookMs} />}
      </div>
      {forms.data && <forms.data.StylesForm look={panel} units={forms.data.unitsOf(panel, derivedUnits(answers, panel))} onChange={(look) => onChange({ ...panel, ...look })} />}
      <Problem error={exportError ?? forms.error} />
      {[...new Set(answers.flatMap((a) => a.warnings))].map((w) => <p key={w} class="warning">{w === truncated ? `These are the first ${count(seriesMax)} series; the CSV has all.` : w}</p>)}
      {[...new Set(answers.flatMap((a) => a.infos))].map((w) => <p key={w} class="note">{w}</p>)}
      {answers.length + failures.length === 0 && <p class={cancel && panel.view === 'graph' ? 'empty coming' : 'empty'}>{cancel ? 'Loading…' : panel.expr.trim() === '' ? 'Write an expression and press Enter.' : ''}</p>}
      {oldNote}
      <Old.Provider value={old}>
        {panel.view === 'plan' ? questions.map((q) => <Explained key={q.index} question={q} answers={answers} />) : results}
      </Old.Provider>
    </section>
  )
}

// An alert on a column that counts alerts would keep itself firing.
const canAlert = (a: Answer, { view }: Panel) =>
  !a.earlier && (view === 'graph' || (view === 'table' && a.data.resultType === 'vector' && !/\bALERTS\b/.test(a.expr)))

// The raw samples of a range selector cannot be aggregated.
const canSplit = (a: Answer) => !a.earlier && series(a.data).length > 0 && (a.at === undefined || a.data.resultType === 'vector')

// exportCSV asks again for answers of which the page has only the first series.
async function exportCSV(answers: Answer[], exact: boolean) {
  const whole = await Promise.all(answers.map((a) => (series(a.data).length < seriesMax ? a : ask(a, undefined, 0))))
  download('varve.csv', 'text/csv', toCSV(whole, exact))
}

interface ExpressionProps { text: string; tag: string; label: string; error?: Error; focused: boolean; onChange(text: string): void; onRun(): void; onCancel?: () => void; onClose?: () => void }

function Expression({ text, tag, label, error, focused, onChange, onRun, onCancel, onClose }: ExpressionProps) {
  const [favourites, setFavourites] = useStored<string[]>('favourites', [])
  const [looking, setLooking] = useState(false) // through the history
  const opener = useRef<HTMLButtonElement>(null)
  const expr = text.trim()
  const favourite = favourites.includes(expr)
  const leave = () => { setLooking(false); opener.current?.focus() }
  return (
    <>
      <div class="ask">
        {tag && <i class="letter" aria-hidden="true">{tag}</i>}
        <Editor value={text} error={isRefusal(error) ? error!.message : ''} label={label} focused={focused} onChange={onChange} onRun={() => onRun()} />
        <button type="button" ref={opener} aria-expanded={looking} onClick={() => setLooking(!looking)}>History</button>
        <button type="button" title={favourite ? 'Forget this favourite' : 'Keep as a favourite'} aria-label="Favourite" aria-pressed={favourite} disabled={expr === ''}
          onClick={() => setFavourites(favourite ? favourites.filter((f) => f !== expr) : [expr, ...favourites])}>{favourite ? '★' : '☆'}</button>
        {onCancel ? <button type="button" class="danger" onClick={onCancel}>Cancel</button> : <button type="button" class="primary" onClick={onRun}>Run</button>}
        {onClose && <button type="button" title="Remove this expression" aria-label="Remove this expression" onClick={onClose}>×</button>}
      </div>
      {looking && <History onClose={leave} onPick={(e) => { leave(); onChange(e); onRun() }} />}
      <Problem error={error} />
    </>
  )
}

function Options({ panel, answers, onChange }: { panel: Panel; answers: Answer[]; onChange(p: Panel): void }) {
  const heat = panel.view === 'graph' && panel.drawing === 'heatmap'
  const derived = [...new Set(derivedUnits(answers, panel).flatMap((unit) => unitNames[unit]))]
  return (
    <>
      <div class="tabs" role="tablist" aria-label="View">
        {(['graph', 'table', 'plan', 'json'] as const).map((v) => (
          <button type="button" key={v} role="tab" aria-selected={panel.view === v} onClick={() => onChange({ ...panel, view: v, layout: v === 'table' ? panel.layout : undefined })}>{v}</button>
        ))}
      </div>
      {panel.view === 'graph' && (
        <>
          <select aria-label="Drawing" value={panel.drawing} onChange={(e) => onChange({ ...panel, drawing: e.currentTarget.value as Panel['drawing'] })}>
            <option value="lines">lines</option><option value="stacked">stacked</option><option value="heatmap">heatmap</option>
          </select>
          <label><input type="checkbox" checked={panel.exemplars} onChange={(e) => onChange({ ...panel, exemplars: e.currentTarget.checked })} /> exemplars</label>
          {!heat && <label><input type="checkbox" checked={panel.week} onChange={(e) => onChange({ ...panel, week: e.currentTarget.checked })} /> and a week before</label>}
          {!heat && <button type="button" title="Add an expression to this graph" disabled={panel.more.length + 1 >= expressionsMax} onClick={() => onChange(withNewExpression(panel))}>Compare with…</button>}
        </>
      )}
      {panel.view === 'table' && (
        <select aria-label="Layout" value={panel.layout ?? ''} onChange={(e) => onChange({ ...panel, layout: (e.currentTarget.value || undefined) as Panel['layout'] })}>
          <option value="">series</option><option value="number">one number</option><option value="columns">columns</option>
        </select>
      )}
      {panel.layout && (
        <button type="button" disabled={panel.more.length + 1 >= expressionsMax} onClick={() => onChange(withNewExpression(panel))}>
          {panel.layout === 'columns' ? 'Add a column' : 'Add a number'}
        </button>
      )}
      <select aria-label="Unit" value={panel.unit} onChange={(e) => onChange({ ...panel, unit: e.currentTarget.value })}>
        <option value="">unit: {derived.length === 1 ? derived[0] : 'automatic'}</option>
        {Object.entries(unitNames).map(([u, name]) => <option key={u} value={u}>{name}</option>)}
        {panel.unit && !(panel.unit in unitNames) && <option value={panel.unit}>{visible(panel.unit).replace(/^(si|suffix):/, '') || 'no unit'}</option>}
      </select>
    </>
  )
}
