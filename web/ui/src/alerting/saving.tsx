// The buttons of the form for alerts, and what came of them.

import { useRef, useState } from 'preact/hooks'
import { forbids, useAccess } from '../shared/access'
import { visible } from '../shared/format'
import { Problem } from '../shared/parts'
import { replacesBuiltIn } from '../shared/rules'
import { deleteRule, ruleYAML, saveRule, turnOff, type Opened, type WrittenRule } from './ruler'

export interface Outcomes {
  onSaved(parameters: URLSearchParams): void // with those that open the saved rule
  onRemoved(): void
}

const resolves = 'If it fires now, its receivers get "resolved", although the problem may go on.'

// useReadOnly says why a rule cannot be saved; it is empty if it can.
export function useReadOnly(opened: Opened): string {
  const refusal = forbids(useAccess().data, 'write', 'Saving')
  return opened.readOnly ?? refusal
}

export function Saving({ first, rule, ready, onSaved, onRemoved }: { first: Opened; rule: WrittenRule; ready: boolean } & Outcomes) {
  const opened = useRef(first)
  const busy = useRef(false)
  const [last, setLast] = useState<{ yaml: string; text?: string; error?: Error; copying?: boolean }>()
  const builtIn = replacesBuiltIn(first.group)
  const savedName = opened.current.group.rules[first.index].alert
  const yaml = ruleYAML(rule)
  const outcome = last?.yaml === yaml ? last : undefined
  const readOnly = useReadOnly(first)
  const attempt = async (change: () => Promise<void>) => {
    if (busy.current) return
    busy.current = true
    await change().catch((error: Error) => setLast({ yaml, error }))
    busy.current = false
  }
  const save = async () => {
    opened.current = await saveRule(opened.current, rule)
    const { namespace, group, index } = opened.current
    const nth = group.rules.slice(0, index).filter((r) => r.alert === rule.alert).length
    setLast({ yaml, text: `Saved. The rule ${builtIn ? 'replaces the built-in one' : `is in the group ${group.name} of the namespace ${namespace}`}.` })
    onSaved(new URLSearchParams({ file: namespace, group: group.name, alert: rule.alert!, nth: String(nth) }))
  }
  const removal = (verb: string, question: string, remove: typeof deleteRule) => !readOnly && (
    <button type="button" onClick={() => confirm(question) && void attempt(() => remove(opened.current).then(onRemoved))}>{verb}</button>
  )
  // Over plain HTTP a page has no clipboard, so the text is shown too.
  const copy = async () => {
    const copied = await navigator.clipboard?.writeText(yaml).then(() => true, () => false)
    setLast({ yaml, copying: true, text: `${copied ? 'Copied. Paste it' : 'Copy this'} into the rules of a group${builtIn ? ` named ${first.group.name}` : ''}.` })
  }
  return (
    <>
      <div class="toolbar">
        {!readOnly && <button type="button" class="primary" disabled={!ready} onClick={() => void attempt(save)}>Save alert</button>}
        <button type="button" disabled={!ready} onClick={() => void copy()}>Copy YAML</button>
        {builtIn && removal('Turn off', `Turn off ${savedName}? You can restore the built-in rule later. ${resolves}`, turnOff)}
        {opened.current.version && (builtIn
          ? removal('Restore', `Discard the changes to ${savedName}, and restore the built-in rule?`, deleteRule)
          : removal('Delete', `Delete the alert ${savedName}? ${resolves}`, deleteRule))}
        <a href="#/alerts">All alerts</a>
        <span class="note">{rule.alert === '' && 'The alert needs a name.'}</span>
      </div>
      <p role="status">{visible(outcome?.text ?? '')}</p>
      <Problem error={outcome?.error} />
      {outcome?.copying && <textarea readOnly aria-label="YAML" rows={yaml.split('\n').length} value={yaml} onFocus={(e) => e.currentTarget.select()} />}
    </>
  )
}
