// The Alerts page: what fires, since when, why, and a way to silence it.

import { useMemo, useRef, useState } from 'preact/hooks'
import { useAccess } from '../access'
import { analysis } from '../answers'
import { get, type Labels } from '../api'
import { parseValue } from '../data'
import { cell, count, visible, type Unit } from '../format'
import { Facts, Long, Problem, useData, Warnings } from '../parts'
import { formatRoute, type Route } from '../route'
import { formatDuration } from '../time'
import { loadAlertmanagers, silenceLink, suppression, type Alertmanagers } from './alertmanager'
import { AlertGraph } from './graph'
import { fails, listAlerts, roughly, type Alert, type Listed, type Rule, type RuleList } from './model'
import { LabelList, Moment, NoRules, refreshMs, RuleErrors, SourceErrors, useFilter, useFirst } from './shared'
import { SilenceForm, Silences, type Silencing } from './silences'

interface Context extends Silencing { managers?: Alertmanagers; mayWrite: boolean }

export function AlertsPage({ route }: { route: Route }) {
  const { state, search, fields } = useFilter(route, ['firing', 'pending', 'inactive'])
  const { data, warnings, error } = useData('alerts', (signal) => get<RuleList>('rules', { type: 'alert' }, signal), refreshMs)
  const { data: managers, error: managersError, again } = useData('alertmanagers', loadAlertmanagers, refreshMs)
  const { data: access } = useAccess()
  const rules = data?.groups.flatMap((g) => g.rules) ?? []
  const alerts = rules.flatMap((r) => r.alerts ?? [])
  const listed = useMemo(() => listAlerts(data?.groups ?? [], state, search), [data, state, search])
  const [shown, more] = useFirst(listed, 40, 'rules')
  const context: Context = { alerts, managers, mayWrite: access?.scopes.includes('write') ?? false, onChanged: again }
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const inState = (s: string) => count(alerts.filter((a) => a.state === s).length)
  // Silences come after the rules that need attention.
  const cards = shown.map((l, i) => <RuleCard key={l.key} listed={l} leading={i === 0} context={context} />)
  if (managers?.silences.length) cards.splice(shown.findLastIndex((l) => l.alerts.length > 0) + 1, 0, <Silences key="silences" silences={managers.silences} mayWrite={context.mayWrite} onChanged={again} />)
  return (
    <>
      <Problem error={error ?? managersError} />
      <Warnings all={warnings} />
      <SourceErrors errors={data.sourceErrors} />
      <Facts rows={[['Firing', inState('firing')], ['Pending', inState('pending')], ['Rules', count(rules.length)], ['Failing', count(rules.filter(fails).length)]]} />
      {rules.length === 0 ? <NoRules kind="alerting rules" /> : fields}
      {rules.length > 0 && access?.wholeNode && managers && !managers.embedded && managers.outside.length === 0 && (
        <p class="warning">Nobody is notified: this server knows no Alertmanager. Set --alertmanager.config.file, or name one under alerting in the configuration.</p>
      )}
      {alerts.length > 0 && managers?.embedded && access && !context.mayWrite && <p class="note">Silencing takes the scope write, which {access.user} does not have.</p>}
      {rules.length > 0 && listed.length === 0 && <p class="empty">No alert matches.</p>}
      {cards}
      {more}
    </>
  )
}

// RuleCard opens the graph of the page's leading alert; each further graph costs a click and a query.
function RuleCard({ listed: { group, rule, alerts }, leading, context }: { listed: Listed; leading: boolean; context: Context }) {
  const active = alerts.length > 0
  const [graphed, setGraphed] = useState(leading && active)
  const [shown, more] = useFirst(alerts, 5, 'alerts')
  const { data: units } = useData(active ? rule.query : undefined, async () => ({ data: await (await analysis()).findUnits(rule.query) }))
  return (
    <section class={`card rule ${rule.state}`} aria-label={visible(rule.name)}>
      <header>
        <div>
          <h2>{visible(rule.name)}</h2>
          {['firing', 'pending'].map((state) => {
            const n = alerts.filter((a) => a.state === state).length
            return n > 0 && <em class={`state ${state}`}>{count(n)} {state}</em>
          })}
          {fails(rule) ? <em class="state failed">failing</em> : !active && <em class="state">{rule.health === 'ok' ? 'inactive' : 'not yet evaluated'}</em>}
          {group.late && <em class="state pending">late</em>}
          <a class="note" href={formatRoute('rules', new URLSearchParams({ search: group.name }))}>{visible(group.name)}</a>
          {Boolean(rule.duration) && <span class="note">for {formatDuration(rule.duration! * 1000)}</span>}
        </div>
        <button type="button" aria-expanded={graphed} onClick={() => setGraphed(!graphed)}>Graph</button>
      </header>
      {(active || graphed || fails(rule)) && <Long text={rule.query} />}
      <RuleErrors rule={rule} />
      {shown.map((a) => <AlertRow key={JSON.stringify(a.labels)} alert={a} rule={rule} unit={units?.values ?? 'short'} context={context} />)}
      {more}
      {graphed && <AlertGraph rule={rule} alerts={alerts} />}
    </section>
  )
}

function AlertRow({ alert, rule, unit, context }: { alert: Alert; rule: Rule; unit: Unit; context: Context }) {
  const [silencing, setSilencing] = useState(false)
  const opener = useRef<HTMLButtonElement>(null)
  const { managers } = context
  const { alertname: _, ...labels } = alert.labels
  const age = Date.now() - Date.parse(alert.activeAt)
  const suppressed = suppression(alert.labels, managers)
  return (
    <div class="alert">
      <div>
        <LabelList labels={labels} />
        <p>
          <b title={alert.value}>{cell(parseValue(alert.value), unit)}</b> {suppressed && <em class="state">{suppressed}</em>}
          <span class="note">
            active since <Moment at={alert.activeAt} /> ({roughly(age)})
            {alert.state === 'pending' && `, fires in ${roughly((rule.duration ?? 0) * 1000 - age)}`}
            {alert.keepFiringSince && <>, kept firing since <Moment at={alert.keepFiringSince} /></>}
          </span>
        </p>
        <Annotations annotations={alert.annotations} />
      </div>
      <div class="actions">
        {managers?.embedded && context.mayWrite && <button type="button" ref={opener} aria-expanded={silencing} onClick={() => setSilencing(!silencing)}>Silence</button>}
        {managers?.outside[0] && <a class="button" href={silenceLink(managers.outside[0], alert.labels)} target="_blank" rel="noopener noreferrer">Silence in Alertmanager</a>}
      </div>
      {silencing && <SilenceForm labels={alert.labels} alerts={context.alerts} onChanged={context.onChanged} onClose={() => { setSilencing(false); opener.current?.focus() }} />}
    </div>
  )
}

function Annotations({ annotations }: { annotations: Labels }) {
  return (
    <>
      {Object.entries(annotations).sort(([a], [b]) => Number(b === 'summary') - Number(a === 'summary')).map(([name, text]) => (
        <p key={name}><span class="note">{visible(name)}</span> {/^https?:\/\/\S+$/.test(text.trim()) ? <a href={text} target="_blank" rel="noopener noreferrer">{visible(text)}</a> : visible(text)}</p>
      ))}
    </>
  )
}
