// The button that retires the host of an alert, if its agent has stopped sending.

import { useState } from 'preact/hooks'
import { forbids, useAccess } from '../shared/access'
import { Action } from '../shared/action'
import { queryInstant, send, type Labels } from '../shared/api'
import { series } from '../shared/data'
import { labelName, quoted } from '../shared/format'
import { useData } from '../shared/load'
import type { Alert, Rule } from '../shared/rules'
import { refreshMs } from './shared'

// useSilentHosts asks only for a rule that reports them and has alerts.
export function useSilentHosts(rule: Rule, alerts: Alert[]): Labels[] {
  const reports = ['HostDown', 'TargetDown', 'HostDisappeared'].includes(rule.name) && alerts.some((a) => a.labels.builtin)
  const recording = rule.name === 'HostDisappeared' ? 'builtin:target_disappeared' : 'builtin:host_silent'
  const { data } = useData(reports ? rule.name : undefined, (signal) => queryInstant(`group without () (${recording})`, Date.now(), signal, 0, 'promql'), refreshMs)
  return reports && data ? series(data).map((s) => s.metric) : []
}

// silentHostOf returns a selector for just the alert's host. Many agents may scrape localhost, so it names the missing labels too.
export function silentHostOf(alert: Labels, silent: Labels[]): string | undefined {
  const namesakes = silent.filter((host) => host.instance === alert.instance)
  const names = [...new Set(namesakes.flatMap(Object.keys))]
  const host = namesakes.find((candidate) => names.every((name) => candidate[name] === alert[name] || (name === 'severity' && name in candidate)))
  return host && `{${names.map((name) => `${labelName(name)}=${quoted(host[name] ?? '')}`).join(', ')}}`
}

// Retire keeps its note until the alert resolves, although the host stops being silent at once.
export function Retire({ host }: { host?: string }) {
  const [retired, setRetired] = useState(false)
  const refusal = forbids(useAccess().data, 'write', 'Retiring the host')
  if (!host && !retired) return null
  if (refusal) return <span class="note">{refusal}</span>
  return (
    <>
      {!retired && (
        <Action name="Retire host" verb="Retire the host" danger act={() => send('POST', `hosts/retire?host=${encodeURIComponent(host!)}`, {})}
          question={`Is ${host} gone for good? Its alerts resolve, and its metrics stay. It is watched again only if it sends again.`}
          onDone={() => setRetired(true)} />
      )}
      <span class="note" role="status">{retired && 'Retired. The alert resolves within two minutes.'}</span>
    </>
  )
}
