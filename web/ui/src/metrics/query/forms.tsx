// The forms of the Query page that define variables, and that name the expressions of a panel.

import { useEffect, useState } from 'preact/hooks'
import { letter } from '../../graph/answers'
import { labelName, unitNames } from '../../shared/format'
import { nodeView, variablesMax, type Look, type Style, type Variable } from '../../shared/view'
import { variableName } from '../../graph/saved'
import { variableFault } from '../../graph/variables'

interface FieldProps { label: string; value?: string | number; hint?: string; numeric?: boolean; onSet(text: string): void }

// Field reports its text on Enter or when it loses the focus, so that no half selector reaches the server.
function Field({ label, value = '', hint, numeric, onSet }: FieldProps) {
  const [text, setText] = useState(String(value))
  useEffect(() => setText(String(value)), [value])
  const kind = numeric ? ({ type: 'number', step: 'any' } as const) : ({ type: 'text' } as const)
  return (
    <label>
      {label}
      <input {...kind} value={text} placeholder={hint} spellcheck={false} autocapitalize="off"
        onInput={(e) => setText(e.currentTarget.value)} onChange={(e) => onSet(e.currentTarget.value.trim())} />
    </label>
  )
}

export function VariablesForm({ all, onChange }: { all: Variable[]; onChange(next: Variable[]): void }) {
  return (
    <section class="card" aria-label="Define variables">
      {all.map((v, i) => {
        const set = (change: Partial<Variable>) => onChange(all.with(i, { ...v, values: undefined, ...change }))
        return (
          <div key={i} class="view-fields" role="group" aria-label={`Variable ${i + 1}`}>
            <Field label="Label" value={v.label} hint="instance" onSet={(label) => set({ label, name: v.name || variableName(label) })} />
            <Field label="Name" value={v.name} onSet={(name) => set({ name })} />
            <Field label="Of the series" value={v.match} hint={'all, or up{job="$job"}'} onSet={(match) => set({ match: match || undefined })} />
            <label class="tick"><input type="checkbox" checked={!!v.multiple} onChange={() => set({ multiple: !v.multiple })} /> several or all</label>
            <button type="button" onClick={() => onChange(all.toSpliced(i, 1))}>Remove</button>
            <span class="note" role="status">{variableFault(v, i, all) || <>Use it as <code>{`{${labelName(v.label)}="$${v.name}"}`}</code></>}</span>
          </div>
        )
      })}
      <button type="button" disabled={all.length >= variablesMax} onClick={() => onChange([...all, { name: '', label: '', match: '' }])}>Add a variable</button>
      {' '}<span class="note">A variable is a menu of a label’s values. A dashboard may have {variablesMax}.</span>
    </section>
  )
}

const limit = (text: string) => (text === '' ? undefined : Number(text))

export function StylesForm({ look, expressions, onChange }: { look: Look; expressions: number; onChange(change: Look): void }) {
  const styles = Array.from({ length: expressions }, (_, i) => look.styles?.[i] ?? {})
  return (
    <>
      {styles.map((style, i) => {
        const set = (change: Style) => onChange({ styles: styles.with(i, { ...style, ...change }) })
        return (
          <div key={i} class="view-fields" role="group" aria-label={`Style of ${letter(i)}`}>
            <Field label={`Name of ${letter(i)}`} value={style.name} hint={look.layout === 'columns' ? '' : '{{device}} read'} onSet={(name) => set({ name })} />
            <label>
              Unit
              <select value={style.unit ?? ''} onChange={(e) => set({ unit: e.currentTarget.value })}>
                <option value="">as the panel</option>
                {Object.entries(unitNames).map(([unit, name]) => <option key={unit} value={unit}>{name}</option>)}
                {look.layout && <option value="state">up or down</option>}
              </select>
            </label>
            {look.layout && <Field numeric label="Mark above" value={style.above} onSet={(text) => set({ above: limit(text) })} />}
            {look.layout && <Field numeric label="Mark below" value={style.below} onSet={(text) => set({ below: limit(text) })} />}
          </div>
        )
      })}
      {look.layout === 'columns' && (
        <div class="view-fields">
          <Field label={`A row opens the dashboard (${nodeView} is Node exporter)`} value={look.link} onSet={(link) => onChange({ link })} />
        </div>
      )}
    </>
  )
}
