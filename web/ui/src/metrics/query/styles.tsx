// The form for the look of a panel: names, units, thresholds, mappings, the axis and the columns.

import { letter } from '../../graph/answers'
import { reducers } from '../../graph/reduce'
import { decimalsMax, unitNames } from '../../shared/format'
import type { Panel } from '../../shared/route'
import { asWhole, fullWidth, levels, nodeView, type Level, type Look, type Mapping, type Step, type Style, type TableColumn } from '../../shared/view'
import { BoundField } from './bounds'
import { Field, FieldList, NumberField, Pick, Tick } from './fields'
import { expressions } from './questions'

const levelNames = Object.fromEntries(levels.map((level) => [level, level]))
const reducerNames = { '': 'current', ...Object.fromEntries([...reducers].map(([way, { word }]) => [way, word])), last: 'last in the range' }
const colourNames = { '': 'automatic', '#10b981': 'green', '#f59e0b': 'amber', '#ef4444': 'red', '#3b82f6': 'blue', '#8b5cf6': 'purple', '#808080': 'grey' }
const legendNames = { '': 'automatic', 'last': 'last', 'mean, max': 'mean, max', 'min, mean, max': 'min, mean, max', 'last, min, mean, max': 'last, min, mean, max' }

// unitsOf has the unit in which a panel shows each expression.
export const unitsOf = (panel: Panel, derived: string[]) => expressions(panel).map((_, i) => panel.styles?.[i]?.unit || panel.unit || derived[i] || 'short')

function MappingFields({ all, unit = 'none', onChange }: { all?: Mapping[]; unit?: string; onChange(next?: Mapping[]): void }) {
  const fields = (m: Mapping, set: (change: Partial<Mapping>) => void) => {
    const numeric = !m.missing && m.value === undefined
    return (
      <>
        {numeric && <BoundField unit={unit} label="Values from" value={m.from} onSet={(from) => set({ from })} />}
        {numeric && <BoundField unit={unit} label="up to" value={m.to} onSet={(to) => set({ to })} />}
        {m.value !== undefined && <Field label="Labels with the value" value={m.value} onSet={(value) => set({ value })} />}
        <Field label={m.missing ? 'A missing value reads' : 'read'} value={m.text} onSet={(text) => set({ text })} />
        <Pick label="Level" value={m.level} names={{ '': 'unchanged', ...levelNames }} onSet={(level) => set({ level: (level as Level) || undefined })} />
      </>
    )
  }
  return <FieldList name="Value mapping" all={all} fields={fields} onChange={onChange} />
}

const ascending = (steps?: Step[]) => steps?.toSorted((a, b) => (a.from ?? -Infinity) - (b.from ?? -Infinity))

// withNewStep begins a share at 80 %, and goes on in tenths.
function withNewStep(unit: string, steps: Step[] = []): Step[] {
  const whole = unit === 'ratio' ? 1 : unit === 'percent' ? 100 : undefined
  const last = steps.at(-1)?.from
  const from = whole ? (last ?? 0.7 * whole) + 0.1 * whole : (last ?? 0) + 1
  return [...steps, { from: Number(from.toPrecision(12)), level: steps.length > 0 ? 'bad' : 'warning' }]
}

interface StyleProps { style: Style; unit: string; set(change: Style): void }

export function ThresholdFields({ style, unit, set }: StyleProps) {
  // The thresholds follow a new unit one by one. To sort them in between would swap them.
  const fields = (step: Step, setStep: (change: Partial<Step>) => void, i: number) => (
    <>
      <BoundField label="Threshold from" unit={unit} value={step.from} hint="base"
        onSet={(from, reread) => (reread ? set({ steps: style.steps!.with(i, { ...step, from }) }) : setStep({ from }))} />
      <Pick label="Level" value={step.level} names={levelNames} onSet={(level) => setStep({ level: level as Level })} />
    </>
  )
  return (
    <>
      <BoundField label="Bad above" unit={unit} value={style.above} onSet={(above) => set({ above })} />
      <BoundField label="Bad below" unit={unit} value={style.below} onSet={(below) => set({ below })} />
      <FieldList name="Threshold" all={style.steps} fields={fields} onChange={(steps) => set({ steps: ascending(steps) })} />
      <button type="button" onClick={() => set({ steps: withNewStep(unit, style.steps) })}>Add a threshold</button>
    </>
  )
}

// unset names the choice of no unit. Only numbers and tables can show states.
interface UnitProps { label?: string; value?: string; unset: string; states: boolean; onSet(unit: string): void }

export function UnitFields({ label = 'Unit', value, unset, states, onSet }: UnitProps) {
  const [, family, symbol] = /^(si:|suffix:)(.*)/.exec(value ?? '') ?? []
  const names = {
    '': unset, ...unitNames, percent: 'percent (0 to 100)', ratio: 'percent (0 to 1)', 'suffix:': 'other, such as °C', 'si:': 'other with a prefix, such as kW',
    date: 'date, from milliseconds', ago: 'time ago, from milliseconds', ...(states && { state: 'up or down' }),
  }
  return (
    <>
      <Pick label={label} value={family ?? value} names={names} onSet={onSet} />
      {family && <Field label="Symbol" value={symbol} onSet={(text) => onSet(family + text)} />}
    </>
  )
}

const LineFields = ({ style, set }: { style: Style; set(change: Style): void }) => (
  <>
    <Pick label="Colour" value={style.colour} names={colourNames} onSet={(colour) => set({ colour: colour || undefined })} />
    <Tick label="below the axis" value={style.mirror} onSet={(mirror) => set({ mirror })} />
  </>
)

const FigureFields = ({ style, unit, set }: StyleProps) => (
  <>
    <Pick label="Value" value={style.reduce} names={reducerNames} onSet={(way) => set({ reduce: way || undefined })} />
    <Tick label="bar" value={style.bar} onSet={(bar) => set({ bar, min: undefined, max: undefined })} />
    {style.bar && <BoundField unit={unit} label="Bar from" value={style.min} hint="0" onSet={(min) => set({ min })} />}
    {style.bar && <BoundField unit={unit} label="Bar up to" value={style.max} onSet={(max) => set({ max })} />}
  </>
)

function StyleFields({ style, unit, tag, layout, inEditor, set }: StyleProps & { tag: string; layout: Look['layout']; inEditor?: boolean }) {
  return (
    <div class="view-fields" role="group" aria-label={`Style of ${tag}`}>
      {!inEditor && <Field label={`Name of ${tag}`} value={style.name} hint={layout === 'columns' ? '' : '{{device}} read'} onSet={(name) => set({ name })} />}
      <UnitFields label={`Unit of ${tag}`} value={style.unit} unset="as the panel" states={!!layout} onSet={(chosen) => set({ unit: chosen })} />
      <NumberField label="Decimals" value={style.decimals} hint="automatic" onSet={(n) => set({ decimals: asWhole(n, 0, decimalsMax) })} />
      {style.min_step && <Field label={`Minimum step of ${tag}`} value={style.min_step} onSet={(text) => set({ min_step: text || undefined })} />}
      {layout === 'number' && <Field label="Text instead" value={style.text} hint="{{version}}" onSet={(text) => set({ text: text || undefined })} />}
      {layout ? <FigureFields style={style} unit={unit} set={set} /> : <LineFields style={style} set={set} />}
      <button type="button" onClick={() => set({ mappings: [...(style.mappings ?? []), { from: 0, to: 0, text: '' }] })}>Map a value</button>
      {!inEditor && <ThresholdFields style={style} unit={unit} set={set} />}
      <MappingFields unit={unit} all={style.mappings} onChange={(mappings) => set({ mappings })} />
    </div>
  )
}

interface Props {
  look: Look
  units: string[] // of each expression
  inEditor?: boolean // The editor of a panel has fields of its own for names and thresholds.
  onChange(change: Look): void
}

function GraphFields({ look, units, onChange }: Props) {
  const limit = (name: 'min' | 'max' | 'soft_min' | 'soft_max', label: string) =>
    <BoundField label={label} unit={units[0]} value={look[name]} onSet={(value) => onChange({ [name]: value })} />
  return (
    <div class="view-fields">
      {limit('min', 'Axis minimum')}{limit('max', 'Axis maximum')}{limit('soft_min', 'Soft minimum')}{limit('soft_max', 'Soft maximum')}
      <Pick label="Legend" value={look.legend?.join(', ')} names={legendNames} onSet={(text) => onChange({ legend: text ? text.split(', ') : undefined })} />
      <button type="button" onClick={() => onChange({ series: [...(look.series ?? []), { names: ['*'] }] })}>Style a series</button>
      <FieldList name="Series style" all={look.series} onChange={(series) => onChange({ series })} fields={(rule, set) => (
        <>
          <Field label="Series called" value={rule.names.join(' | ')} hint="5?? | *error*" onSet={(text) => set({ names: text.split('|').map((name) => name.trim()) })} />
          <LineFields style={rule} set={set} />
          <Tick label="hidden" value={rule.hidden} onSet={(hidden) => set({ hidden })} />
        </>
      )} />
    </div>
  )
}

function ColumnFields({ look: { columns }, units, onChange }: Props) {
  const kinds: Record<string, TableColumn> = { 'a label': { label: 'instance' }, 'all other labels': { rest: true } }
  for (let query = 0; query < units.length; query++) kinds[`the value of ${letter(query)}`] = { query }
  const [newColumn, ...usual] = Object.values(kinds)
  const kindNames = Object.fromEntries(Object.keys(kinds).map((kind) => [kind, kind]))
  const kindOf = (c: TableColumn) => (c.label ? 'a label' : Object.keys(kinds).find((kind) => kinds[kind].query === c.query && kinds[kind].rest === c.rest))
  const all = columns ?? usual
  const fields = (c: TableColumn, set: (change: TableColumn) => void, i: number) => (
    <>
      <Pick label={`Column ${i + 1} shows`} value={kindOf(c)} names={kindNames} onSet={(kind) => onChange({ columns: all.with(i, kinds[kind]) })} />
      {c.label !== undefined && (
        <>
          <Field label="Label" value={c.label} onSet={(label) => set({ label })} />
          <Field label="Heading" value={c.name} onSet={(name) => set({ name })} />
          <Tick label="hidden" value={c.hidden} onSet={(hidden) => set({ hidden })} />
          {c.rest && <Tick label="among the other labels" value onSet={(rest) => set({ rest })} />}
          <button type="button" onClick={() => set({ mappings: [...(c.mappings ?? []), { value: '', text: '' }] })}>Map a value</button>
        </>
      )}
      <button type="button" disabled={i === 0} onClick={() => onChange({ columns: all.toSpliced(i - 1, 2, c, all[i - 1]) })}>Move left</button>
      <MappingFields all={c.mappings} onChange={(mappings) => set({ mappings })} />
    </>
  )
  return (
    <div class="view-fields">
      <button type="button" onClick={() => onChange({ columns: columns?.concat(newColumn) ?? usual })}>{columns ? 'Show a further column' : 'Choose the columns'}</button>
      <FieldList name="Column" all={columns} fields={fields} onChange={(next) => onChange({ columns: next })} />
    </div>
  )
}

export function StylesForm(p: Props) {
  const { look, onChange } = p
  const styles = p.units.map((_, i) => look.styles?.[i] ?? {})
  const field = (name: 'section' | 'description' | 'min_step' | 'min_interval' | 'link', label: string) =>
    <Field label={label} value={look[name]} onSet={(text) => onChange({ [name]: text || undefined })} />
  return (
    <>
      {styles.map((style, i) => (
        <StyleFields key={i} style={style} unit={p.units[i]} tag={letter(i)} layout={look.layout} inEditor={p.inEditor}
          set={(change) => onChange({ styles: styles.with(i, { ...style, ...change }) })} />
      ))}
      {!look.layout && <GraphFields {...p} />}
      {look.layout === 'columns' && <ColumnFields {...p} />}
      <div class="view-fields">
        {look.layout === 'columns' && field('link', `A row opens the dashboard (${nodeView} is One host)`)}
        {field('description', 'Description')}
        {field('min_step', 'Minimum step')}
        {look.min_interval && field('min_interval', 'Minimum interval')}
        {look.interval_factor && <button type="button" onClick={() => onChange({ interval_factor: undefined })}>Remove the step’s factor of {look.interval_factor}</button>}
        <NumberField label={`Width, of ${fullWidth}`} value={look.width} hint="automatic" onSet={(n) => onChange({ width: asWhole(n, 1, fullWidth) })} />
        {field('section', 'Begins the section')}
        {look.section && <Tick label="collapsed" value={look.collapsed} onSet={(collapsed) => onChange({ collapsed })} />}
        {look.note && <button type="button" onClick={() => onChange({ note: undefined })}>Remove the import’s note</button>}
      </div>
    </>
  )
}
