// The buttons of the form for alerts, and what came of them.

import { useRef, useState } from 'preact/hooks'
import { forbids, useAccess } from '../shared/access'
import { Action, ask } from '../shared/action'
import { FormProblem, type Form } from '../shared/form'
import { visible } from '../shared/format'
import { replacesBuiltIn } from '../shared/rules'
import type { RuleEdit } from './edit'
import { ruleYAML, type Opened, type WrittenRule } from './ruler'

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

// identityChange describes a change after which receivers and silences take the alert for another one. It is empty for other changes.
function identityChange(before: WrittenRule, after: WrittenRule): string {
  if (!before.alert) return ''
  if (before.alert !== after.alert) return `Rename the alert ${before.alert} to ${after.alert}?`
  return before.labels?.severity === after.labels?.severity ? '' : `Change the severity of ${before.alert} to ${after.labels?.severity ?? 'none'}?`
}

// addressOf has the parameters that open a saved rule.
function addressOf({ namespace, group, index }: Opened): URLSearchParams {
  const alert = group.rules[index].alert!
  const nth = group.rules.slice(0, index).filter((r) => r.alert === alert).length
  return new URLSearchParams({ file: namespace, group: group.name, alert, nth: String(nth) })
}

interface Props extends Pick<Outcomes, 'onSaved'> {
  form: Form; edit: RuleEdit; rule: WrittenRule; ready: boolean
  onEdit(next: RuleEdit): void // after a save as a new alert
}

export function Saving({ form, edit, rule, ready, onEdit, onSaved }: Props) {
  const { namespace, group } = edit.opened
  const builtIn = replacesBuiltIn(group)
  const readOnly = useReadOnly(edit.opened)
  // While a save is under way, the next one changes what that one stores.
  const submitted = useRef(edit.rule)
  const copy = useRef<RuleEdit | undefined>(undefined)
  const store = (target: RuleEdit, force = false) => {
    submitted.current = rule
    form.save(async () => {
      await target.save(rule, force)
      if (target === copy.current) copy.current = undefined
      onEdit(target)
      onSaved(addressOf(target.opened))
    })
  }
  const save = async () => {
    const target = (form.saving && copy.current) || edit
    const change = identityChange(form.saving ? submitted.current : edit.rule, rule)
    const question = `${change} ${resolves} It then fires anew, and a silence that names the old value no longer holds.`
    if (!change || await ask({ title: 'Change the alert', question, verb: 'Change the alert', act: async () => {} })) store(target)
  }
  const saveAsNew = () => store(copy.current ??= edit.asNew())
  const mayCopy = !readOnly && !builtIn && !!edit.rule.alert
  const renamed = mayCopy && rule.alert !== '' && rule.alert !== edit.rule.alert
  const status = [
    form.stored && !form.changed && !form.saving && !form.error && `Saved. The rule ${builtIn ? 'replaces the built-in one' : `is in the group ${group.name} of the namespace ${namespace}`}.`,
    form.saving && 'Saving…',
    form.stored && `This form now edits ${edit.rule.alert}.`,
    renamed && `“Save alert” renames ${edit.rule.alert}. “Save as a new alert” keeps it.`,
  ]
  const [copied, setCopied] = useState<{ yaml: string; text: string }>()
  const yaml = ruleYAML(rule)
  // Over plain HTTP a page has no clipboard, so the text is shown too.
  const copyYAML = async () => {
    const done = await navigator.clipboard?.writeText(yaml).then(() => true, () => false)
    setCopied({ yaml, text: `${done ? 'Copied. Paste it' : 'Copy this'} into the rules of a group${builtIn ? ` named ${group.name}` : ''}.` })
  }
  return (
    <>
      <div class="toolbar">
        {!readOnly && <button type="button" class="primary" disabled={!ready} onClick={() => void save()}>Save alert</button>}
        {mayCopy && (
          <button type="button" disabled={!ready || !renamed} title={renamed ? undefined : 'A new alert needs another name.'} onClick={saveAsNew}>Save as a new alert</button>
        )}
        <button type="button" disabled={!ready} onClick={() => void copyYAML()}>Copy YAML</button>
        <a href="#/alerts">All alerts</a>
        <span class="note">{rule.alert === '' && 'The alert needs a name.'}</span>
      </div>
      <p role="status">{visible([...status, copied?.yaml === yaml && copied.text].filter(Boolean).join(' '))}</p>
      <FormProblem form={form} ways={{ 'Save mine anyway': () => store(edit, true) }} />
      {copied?.yaml === yaml && <textarea readOnly aria-label="YAML" rows={yaml.split('\n').length} value={yaml} onFocus={(e) => e.currentTarget.select()} />}
    </>
  )
}

// Removals has the buttons that end an alert, or its changes.
export function Removals({ edit, onDone }: { edit: RuleEdit; onDone(): void }) {
  const { alert } = edit.rule
  const stored = !!edit.opened.version
  const common = { danger: true, onDone }
  if (!replacesBuiltIn(edit.opened.group)) {
    return stored && <Action {...common} name="Delete" title="Delete the alert" verb="Delete permanently" question={`Delete the alert ${alert}? ${resolves}`} act={() => edit.remove()} />
  }
  const later = stored ? 'This discards the changes to it, such as its threshold. Restore brings back only the built-in rule.' : 'You can restore the built-in rule later.'
  return (
    <>
      <Action {...common} name="Turn off" verb="Turn the alert off" question={`Turn off ${alert}? ${later} ${resolves}`} act={() => edit.turnOff()} />
      {stored && <Action {...common} name="Restore" verb="Restore the built-in rule" question={`Discard the changes to ${alert}, and restore the built-in rule?`} act={() => edit.remove()} />}
    </>
  )
}
