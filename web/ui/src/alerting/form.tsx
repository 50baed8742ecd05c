// The form that makes an alert of a graph, or adjusts a rule. It tries each change on history.

import type { ComponentType } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { Dialect } from '../shared/api'
import { lasting } from '../shared/duration'
import { useForm } from '../shared/form'
import { count, counted, seriesName, unitNames, visible, type Unit } from '../shared/format'
import { Old, useLookup } from '../shared/load'
import { Card, Problem, Warnings } from '../shared/parts'
import { condition } from '../promql/rewrite'
import { useUTC } from '../shared/store'
import { parseDuration, toSecond } from '../shared/time'
import { parseVariables, type Variable } from '../shared/view'
import { cover, stackHeight, type Use } from './coverage'
import { describe, extentOfData, type Extent } from './measured'
import { draftOf, obstacle, ruleOf, type Draft } from './draft'
import { RuleEdit } from './edit'
import { replacesBuiltIn, seriesLabels } from '../shared/rules'
import { replay, type Firing, type Trial } from './replay'
import { dialectOf, newRule, openRule, type Opened, type WrittenRule } from './ruler'
import { Removals, Saving, useReadOnly, type Outcomes } from './saving'
import { inUnit, onAxis, plainNumber, suggestSummary, thresholdPromQL } from './units'

interface Props extends Outcomes {
  parameters: URLSearchParams
  Graph: ComponentType<Trial>
}

export function AlertForm(props: Props) {
  const text = (name: string) => props.parameters.get(name) ?? ''
  const { data, error } = useLookup('rule', async (signal) => {
    const first = props.parameters.has('expr') ? newRule(text('expr')) : await openRule(text('file'), text('group'), text('alert'), Number(text('nth')), signal)
    return { data: { first, dialect: await dialectOf(first.group, signal) } }
  })
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  return <Form {...props} {...data} />
}

const conditions = { '>': 'above', '>=': 'at least', '<': 'below', '<=': 'at most', '==': 'equal to', '!=': 'other than' }
const histories: Record<string, string> = { '1h': 'hour', '6h': '6 hours', '1d': 'day', '3d': '3 days', '7d': '7 days', '30d': '30 days' }
const typingMs = 400
const typingPause = () => new Promise((done) => setTimeout(done, typingMs))

// useMeasured has the unit and some series of an expression. Its first answer comes without a pause.
function useMeasured(measured: string, dialect: Dialect) {
  const first = useMemo(() => measured, [])
  return useLookup(measured, async (signal) => {
    if (measured !== first) await typingPause()
    return { data: await describe(measured, signal, dialect) }
  }).data
}

// givenUnit is that of the graph. A saved rule has kept it only in its summary.
const givenUnit = (ofGraph: string | null, summary: string) =>
  (Object.keys(unitNames) as Unit[]).findLast((unit) => unit === ofGraph || (unit !== 'short' && summary.includes(inUnit[unit].template)))

// arithmetic is what decides about the unit and the meaning of an expression.
const arithmetic = (expr: string) => expr.replace(/\{.*?\}|\[.*?\]|\s/g, '')

// readings are what a threshold on a stacked graph may mean. The first is the default.
function readings(parameters: URLSearchParams, expr: string) {
  const stack = parameters.getAll('stack')
  const alone = { words: 'each series alone', expr }
  if (stack.length === 0) return [alone]
  const ofHost = { words: 'the height of the stack, for each host', expr: stackHeight(stack, parameters.getAll('layer')) }
  return [...(parameters.has('hosts') ? [ofHost] : []), { words: 'the height of the whole stack', expr: stackHeight(stack) }, alone]
}

function Form({ first, dialect, parameters, Graph, onSaved, onRemoved }: Props & { first: Opened; dialect: Dialect }) {
  const readOnly = useReadOnly(first)
  const [saved, setSaved] = useState(() => new RuleEdit(first))
  const original = first.group.rules[first.index]
  const variables = parseVariables(parameters.get('variables')) ?? []
  const [widened, setWidened] = useState<string[]>([])
  const offered = useMemo(() => readings(parameters, original.expr), [])
  const [reading, setReading] = useState(offered[0])
  const covered = useMemo(() => cover(reading.expr, variables, widened), [reading, widened])
  const narrowing = variables.filter((v) => v.values?.length && !widened.includes(v.name) && covered.uses.has(v.name) && !covered.uses.get(v.name)!.excludes)
  const initial = useMemo(() => draftOf({ ...original, expr: covered.expr }), [covered])
  const [typed, setTyped] = useState<Partial<Draft>>(parameters.get('op') === '<' && initial.op && !initial.threshold ? { op: '<' } : {})
  const conditionOf = (d: Draft) => condition(ruleOf(original, { ...d, threshold: '0' }).expr)
  const drawn = conditionOf({ ...initial, ...typed })
  const values = useMeasured(drawn.measured, dialect)
  const derived = values?.unit ?? 'short'
  // An edit may change the unit, such as a factor of 100.
  const edited = typed.expr !== undefined && arithmetic(drawn.measured) !== arithmetic(conditionOf(initial).measured)
  const unit = edited ? derived : (givenUnit(parameters.get('unit'), initial.summary) ?? derived)
  const caption = edited ? '' : [parameters.get('title'), reading.expr === original.expr ? parameters.get('legend') : ''].join(' ')
  const quantities = [caption, values?.examples[0]?.metric.__name__ ?? '', typed.name ?? '']
  const threshold = plainNumber(thresholdPromQL(typed.threshold ?? initial.threshold, unit) ?? '') ?? undefined
  const untypedSummary = !original.alert && values ? suggestSummary(values.examples, unit, quantities, threshold) : initial.summary
  const draft = { ...initial, summary: untypedSummary, ...typed }
  const [history, setHistory] = useState('3d')
  const period = useMemo(() => {
    const to = Math.floor(Date.now() / 1000) * 1000
    return { from: to - parseDuration(history)!, to }
  }, [history])
  const rule = ruleOf(original, draft, unit)
  const missing = obstacle(draft, unit, original.alert && initial.threshold)
  // A suggested summary arrives by itself, and so is no change. A threshold that cannot be read is one, although the rule lacks it.
  const unread = thresholdPromQL(draft.threshold, unit) === null && draft.threshold
  const form = useForm([rule.expr, rule.alert, rule.for, draft.severity, unread, draft.summary !== untypedSummary && draft.summary])
  const key = missing ? undefined : JSON.stringify([rule.expr, rule.for, period])
  const tried = useLookup(key, async (signal) => {
    await typingPause()
    const { data, warnings } = await replay(first.group, { ...original, expr: rule.expr, for: rule.for }, period, signal)
    return { data: { key, firings: data, extent: await extentOfData(rule.expr, period, signal, dialect) }, warnings }
  })
  // The count for an earlier threshold must not stand beside a new one.
  const firings = tried.data?.key === key ? tried.data?.firings : undefined
  const failure = tried.loading ? undefined : tried.error
  const edit = (expr: string) => {
    const { op, threshold } = draftOf({ ...original, expr })
    setTyped({ ...typed, expr, op, threshold })
  }
  const field = (name: keyof Draft) => ({
    value: draft[name],
    onInput: ({ currentTarget: { value } }: { currentTarget: { value: string } }) => setTyped((d) => ({ ...d, [name]: value })),
  })
  // These buttons stand above the graph, whose arrival would move them from under the pointer.
  // A removal checks the rule itself, so a graph that fails does not turn it off.
  const removals = !readOnly && (
    <div class="toolbar">
      <Old.Provider value={false}><Removals edit={saved} onDone={() => { form.discard(); onRemoved() }} /></Old.Provider>
    </div>
  )
  return (
    <Card title={saved.rule.alert ? `Adjust ${saved.rule.alert}` : 'Create an alert'} aside={removals} class="alert-form">
      <Warnings all={readOnly ? [readOnly] : []} />
      <textarea aria-label="Expression" spellcheck={false} rows={3} value={rule.expr} onInput={(e) => edit(e.currentTarget.value)} />
      {typed.expr === undefined && variables.filter((v) => covered.uses.has(v.name)).map((v) => (
        <Covers key={v.name} variable={v} use={covered.uses.get(v.name)!} widened={widened.includes(v.name)} narrowing={narrowing}
          onWiden={(on) => setWidened(on ? [...widened, v.name] : widened.filter((name) => name !== v.name))} />
      ))}
      <div class="fields">
        {offered.length > 1 && typed.expr === undefined && (
          <label class="summary">Compare
            <select aria-label="Compare" value={reading.words} onChange={(e) => setReading(offered[e.currentTarget.selectedIndex])}>
              {offered.map(({ words }) => <option key={words}>{words}</option>)}
            </select>
          </label>
        )}
        <label>Condition
          <select aria-label="Condition" {...field('op')}>
            {Object.entries(conditions).map(([op, words]) => <option key={op} value={op}>{words}</option>)}
            {draftOf({ expr: draft.expr }).threshold === '' && <option value="">any result</option>}
          </select>
        </label>
        {draft.op !== '' && <label>Threshold<input {...field('threshold')} value={typed.threshold ?? onAxis(initial.threshold, unit)} /></label>}
        <label>For<input {...field('wait')} /></label>
        <label>Try on the last
          <select value={history} onChange={(e) => setHistory(e.currentTarget.value)}>
            {Object.entries(histories).map(([value, words]) => <option key={value} value={value}>{words}</option>)}
          </select>
        </label>
      </div>
      <p aria-live="polite" class={missing && draft.threshold ? 'warning' : undefined}>
        {firings ? <b>{verdict(firings.length, tried.data!.extent, history)}</b> : missing || (!failure && 'Trying the alert on history…')}
      </p>
      <Problem error={failure} />
      <Warnings all={firings && tried.warnings} />
      {!values ? <p class="empty coming">Loading…</p> : (
        <Graph measured={values.measured} limit={drawn.limit} threshold={missing ? undefined : condition(rule.expr).threshold}
          unit={unit} period={period} firings={firings ?? []} dialect={dialect} />
      )}
      {firings && firings.length > 0 && <Firings firings={firings} rule={original} />}
      <div class="fields">
        <label>Name<input readOnly={replacesBuiltIn(first.group)} {...field('name')} /></label>
        <label>Severity<input {...field('severity')} /></label>
        <label class="summary whole-line">Summary<textarea rows={2} spellcheck={false} {...field('summary')} /></label>
      </div>
      <Saving form={form} edit={saved} onEdit={setSaved} rule={rule} ready={!missing && rule.alert !== '' && values?.measured === drawn.measured} onSaved={onSaved} />
    </Card>
  )
}

function verdict(firings: number, { span, filled }: Extent, history: string): string {
  const asked = `the last ${histories[history]}`
  const fired = firings === 0 ? 'Would not have fired' : `Would have fired ${['once', 'twice'][firings - 1] ?? counted(firings, 'time')}`
  const whole = 0.98 * parseDuration(history)! / 1000
  if (filled > whole) return `${fired} in ${asked}`
  if (filled < 0.98 * span) return `${fired}, but the data of ${asked} has gaps${span > whole ? '' : `, and spans only ${lasting(span)}`}`
  return `${fired}, but there is ${filled > 0 ? `only ${lasting(filled)} of` : 'no'} data in ${asked}`
}

const choice = ({ label, values = [] }: Variable) => `the ${label} ${values.map((value) => value || '""').join(', ')}`

interface CoversProps { variable: Variable; use: Use; widened: boolean; narrowing: Variable[]; onWiden(on: boolean): void }

function Covers({ variable, use, widened, narrowing, onWiden }: CoversProps) {
  const { label, match, values = [] } = variable
  const within = narrowing.length > 0 && !use.excludes ? `, but only with ${narrowing.map(choice).join(' and ')}` : ''
  const all = widened || values.length === 0
  const merged = use.merged && (all || values.length > 1)
  const which = all ? `every ${label}${use.joined ? ` that had ${match} in the past day` : ''}, also later ones${within}` : `only ${choice(variable)}`
  return (
    <p class={use.loose || merged ? 'warning' : undefined}>
      The alert {use.excludes ? 'leaves out' : 'covers'} {visible(which)}.{' '}
      {use.loose && visible(`The menu has only those of ${match}, so check the expression. `)}
      {merged && 'The expression merges them, so a notification names none. '}
      {values.length > 0 && !use.excludes && <label><input type="checkbox" checked={widened} onChange={(e) => onWiden(e.currentTarget.checked)} /> Cover every {visible(label)}</label>}
    </p>
  )
}

const listedMax = 50

function Firings({ firings, rule }: { firings: Firing[]; rule: WrittenRule }) {
  const when = toSecond(useUTC()[0])
  return (
    <details>
      <summary>When it would have fired</summary>
      <p class="note">Each series counts separately. The Alertmanager may group, repeat or silence the notifications.</p>
      <ul>
        {firings.slice(0, listedMax).map((f) => (
          <li>{when(f.from)} for {lasting((f.to - f.from) / 1000)}{f.ongoing && ' so far'} <code>{seriesName(seriesLabels(f.labels, rule))}</code></li>
        ))}
        {firings.length > listedMax && <li>and {count(firings.length - listedMax)} earlier</li>}
      </ul>
    </details>
  )
}
