// The form of the Query page that defines variables. Its other forms load with it.

import { labelName } from '../../shared/format'
import { variablesMax, type Variable } from '../../shared/view'
import { variableName } from '../../graph/saved'
import { variableFault } from '../../graph/variables'
import { Field, Pick, Tick } from './fields'

export { SaveForm } from './save'
export { StylesForm, ThresholdFields, UnitFields, unitsOf } from './styles'

const kindNames = { label: 'a label', query: 'an expression', list: 'a list', text: 'a text field' }

function VariableFields({ v, onChange }: { v: Variable; onChange(next: Variable): void }) {
  const set = (change: Partial<Variable>) => onChange({ ...v, values: undefined, ...change })
  const asks = v.kind !== 'list' && v.kind !== 'text'
  return (
    <>
      {v.kind && <Pick label="Values from" value={v.kind} names={kindNames} onSet={(kind) => onChange({ name: v.name, title: v.title, label: '', kind: kind as Variable['kind'] })} />}
      {asks && <Field label="Label" value={v.label} hint="instance" onSet={(label) => set({ label, name: v.name || variableName(label) })} />}
      <Field label="Name" value={v.name} onSet={(name) => set({ name })} />
      {asks && <Field label="Of the series" value={v.match} hint={'all, or up{job="$job"}'} onSet={(match) => set({ match: match || undefined })} />}
      {asks && v.kind && <Field label="Regex" value={v.regex} hint="optional" onSet={(regex) => set({ regex: regex || undefined })} />}
      {v.kind === 'list' && <Field label="Values" value={v.options?.join(', ')} hint="1m, 5m, 1h" onSet={(text) => set({ options: text.replace(/,$/, '').split(',').map((value) => value.trim()) })} />}
      {v.kind !== 'text' && <Tick label="several or all" value={v.multiple} onSet={(multiple) => set({ multiple, first: undefined })} />}
      {v.kind && <Tick label="hidden" value={v.hidden} onSet={(hidden) => onChange({ ...v, hidden })} />}
    </>
  )
}

export function VariablesForm({ all, onChange }: { all: Variable[]; onChange(next: Variable[]): void }) {
  return (
    <section class="card" aria-label="Define variables">
      {all.map((v, i) => (
        <div key={i} class="view-fields" role="group" aria-label={`Variable ${i + 1}`}>
          <VariableFields v={v} onChange={(next) => onChange(all.with(i, next))} />
          <button type="button" onClick={() => onChange(all.toSpliced(i, 1))}>Remove</button>
          <span class="note" role="status">
            {variableFault(v, i, all) || <>Use it as <code>{v.label ? `{${labelName(v.label)}="$${v.name}"}` : `$${v.name}`}</code></>}
          </span>
        </div>
      ))}
      <button type="button" disabled={all.length >= variablesMax} onClick={() => onChange([...all, { name: '', label: '', match: '', kind: 'label' }])}>Add a variable</button>
      {' '}<span class="note">A variable is a menu of values. A dashboard may have {variablesMax}.</span>
    </section>
  )
}
