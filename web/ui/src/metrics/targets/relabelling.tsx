// What discovery found for a target, and what each rule of its job made of that.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { post, type Labels } from '../../shared/api'
import { beginning, labelPair, quoted, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Problem } from '../../shared/parts'
import '../../graph/why.css'

export interface Rule {
  action: string; source_labels?: string[]; separator: string; regex?: string; modulus?: number; target_label?: string; replacement: string
}
interface Step { rule: Rule; output: Labels; keep: boolean }

const hidden = '<secret>'
const secretName = '[\\w.-]*(?:token|secret|passw|pwd|key|credential|signature)[\\w.-]*'
const secretLabel = new RegExp(`^__param_${secretName}$`, 'i')
const secretParameter = new RegExp(`([?&]${secretName}=)[^&\\s"]+`, 'gi')

// masked hides passwords in addresses, and parameters whose names tell of a secret. A text may be the value of a label.
export const masked = (text: string, label = '') =>
  secretLabel.test(label) ? hidden : text.replace(/(\/\/[^/\s:@]*:)[^/\s]+@/g, `$1${hidden}@`).replace(secretParameter, `$1${hidden}`)

const valueMax = 500 // characters

export const pair = (name: string, value: string) => labelPair(name, beginning(masked(value, name), valueMax))

// ruleText writes a rule as YAML does, without its defaults.
export function ruleText(r: Rule): string {
  const fields = [
    r.source_labels && `source_labels: [${r.source_labels.join(', ')}]`,
    r.separator !== ';' && `separator: ${quoted(r.separator)}`,
    r.regex !== undefined && r.regex !== '(.*)' && `regex: ${r.regex || "''"}`,
    r.modulus && `modulus: ${r.modulus}`,
    r.target_label && `target_label: ${r.target_label}`,
    r.replacement !== '$1' && `replacement: ${masked(r.replacement, r.target_label) || "''"}`,
  ]
  return visible([`action: ${r.action}`, ...fields.filter((f) => f)].join(', '))
}

// verdict says why a rule drops a target whose source labels have a value.
export function verdict(r: Rule, value: string): string {
  const sources = r.source_labels ?? []
  if (sources.length === 0) return 'the rule has no source_labels, so it drops by an empty value'
  const shown = beginning(sources.reduce((text, name) => masked(text, name), value), valueMax)
  const is = `${visible(sources.join(r.separator))} is ${value === '' ? 'not set' : quoted(shown)}`
  if (r.action.endsWith('equal')) return `${is}, which ${r.action === 'keepequal' ? 'differs from' : 'equals'} ${visible(r.target_label ?? '')}`
  return `${is}, which ${r.action === 'keep' ? 'does not match' : 'matches'} ${quoted(r.regex ?? '')}`
}

// changes lists what a step did to the labels.
export function changes(before: Labels, after: Labels): { set: string[]; removed: string[] } {
  return {
    set: Object.entries(after).filter(([name, value]) => before[name] !== value).map(([name, value]) => pair(name, value)),
    removed: Object.keys(before).filter((name) => !Object.hasOwn(after, name)),
  }
}

function Effect({ step, before }: { step: Step; before: Labels }) {
  const { rule } = step
  if (!step.keep) {
    const value = (rule.source_labels ?? []).map((name) => before[name] ?? '').join(rule.separator)
    return <p class="dropped">Drops the target: {verdict(rule, value)}.</p>
  }
  const { set, removed } = changes(before, step.output)
  if (set.length + removed.length === 0) return <p class="note">{/^(keep|drop)/.test(rule.action) ? 'Keeps the target.' : 'Changes nothing.'}</p>
  return (
    <ul>
      {set.map((text) => <li key={text} class="added">Sets <code>{text}</code></li>)}
      {removed.length > 0 && <li class="removed">Removes <code>{visible(removed.join(', '))}</code></li>}
    </ul>
  )
}

function Relabelling({ job, discovered }: { job: string; discovered: Labels }) {
  const labels = JSON.stringify(discovered)
  const { data, error } = useData(job + labels, (signal) => post<{ steps: Step[] }>('targets/relabel_steps', { scrapePool: job, labels }, signal))
  const steps = data?.steps ?? []
  return (
    <div class="relabelling">
      <div>
        <h3>Rules of relabel_configs</h3>
        <Problem error={error} />
        {!error && steps.length === 0 && <p class="note">{data ? 'The job has none.' : 'Loading…'}</p>}
        <ol>
          {steps.map((step, i) => {
            const reached = i === 0 || steps[i - 1].keep
            return (
              <li key={i} class={reached ? undefined : 'unreached'}>
                <code>{ruleText(step.rule)}</code>
                {reached ? <Effect step={step} before={i === 0 ? discovered : steps[i - 1].output} /> : <p class="note">Not reached.</p>}
              </li>
            )
          })}
        </ol>
      </div>
      <div>
        <h3>Discovered labels</h3>
        <ul>{Object.entries(discovered).map(([name, value]) => <li key={name}><code>{pair(name, value)}</code></li>)}</ul>
      </div>
    </div>
  )
}

interface RowProps { job: string; discovered: Labels; name: string; columns: number; children: ComponentChildren }

// TargetRow adds a last cell to those of a target, whose button opens the relabelling below them.
export function TargetRow({ job, discovered, name, columns, children }: RowProps) {
  const [open, setOpen] = useState(false)
  return (
    <>
      <tr class={open ? 'opened' : undefined}>
        {children}
        <td class="number">
          <button type="button" class="small" aria-label={`Relabeling of ${name}`} aria-expanded={open} onClick={() => setOpen(!open)}>
            Relabeling
          </button>
        </td>
      </tr>
      {open && <tr><td class="whole" colSpan={columns}><Relabelling job={job} discovered={discovered} /></td></tr>}
    </>
  )
}
