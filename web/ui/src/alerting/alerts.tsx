// The Alerts page: what fires, since when, why, and a way to silence it.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { useAccess } from '../shared/access'
import { analysis } from '../graph/answers'
import { get, type Labels } from '../shared/api'
import { alertChangedLink } from '../shared/changedlink'
import { parseValue } from '../shared/data'
import { cell, count, visible, type Unit } from '../shared/format'
import { isLink, Prose } from '../shared/manuallinks'
import { Old, useData, useLookup, useOld } from '../shared/load'
import { Facts, Problem, Warnings } from '../shared/parts'
import { formatRoute, type Route } from '../shared/route'
import { useChange } from '../shared/store'
import { formatDuration } from '../shared/time'
import { silenceLink, type Alertmanagers, type Deliveries } from './alertmanager'
import { TurnedOff } from './builtin'
import { countFailing, ExternalLines, ReceiverLines, Receivers, worstOfEach } from './deliveries'
import { AlertGraph, hoursToShow } from './graph'
import { History, JumpToHistory } from './history'
import { allAlerts, countAlerts, loadAlerting } from './load'
import { Retire, silentHostOf, useSilentHosts } from './retire'
import { fails, listAlerts, roughly, sentLabels, seriesLabels, type Alert, type Listed, type Rule } from '../shared/rules'
import { AdjustLink, LabelList, Moment, NoRules, queryLink, refreshMs, RuleErrors, RuleExpression, SourceErrors, useFilter, useFirst } from './shared'
import { SilenceForm, Silences, type Silencing, type Unsent } from './silences'

interface Context extends Silencing {
  managers?: Alertmanagers; mayWrite: boolean
  delivered: Map<string, Deliveries['alerts'][number]> // by fingerprint
  ruleNames?: Set<string> // absent if some rules did not load, or their shard is away
  external: Deliveries['alertmanagers']
  keep(unsent: Unsent): void // takes over the open form of a row that goes
}

const inactiveShownMax = 4
const zeroTime = new Date(0).toISOString() // stands for a start that the sender has not given
const isInactive = (l: Listed) => l.alerts.length === 0 && !fails(l.rule)

export function AlertsPage({ route }: { route: Route }) {
  const { data, warnings, error, old, again } = useData('alerts', loadAlerting, refreshMs)
  const { data: access } = useAccess()
  const sent = useData('deliveries', (signal) => get<Deliveries>('deliveries', {}, signal), refreshMs)
  const deliveries = sent.data
  const delivered = useMemo(() => new Map(deliveries?.alerts.map((a) => [a.fingerprint, a])), [deliveries])
  const managers = data?.managers
  const mayWrite = access?.scopes.includes('write') ?? false
  // The matchers of a new silence may come in the address, as in the link of a notification.
  const [draft, setDraft] = useState(route.parameters.get('silence'))
  useChange(route, () => setDraft(route.parameters.get('silence')))
  const opener = useRef<HTMLButtonElement>(null)
  const newSilence = managers?.embedded
    ? <button type="button" ref={opener} disabled={!mayWrite || old} aria-expanded={draft !== null} onClick={() => setDraft(draft ?? '')}>New silence</button>
    : managers?.outside[0] && <a class="button" href={silenceLink(managers.outside[0], {})} target="_blank" rel="noopener noreferrer">New silence</a>
  const { state, search, fields } = useFilter(route, ['firing', 'pending', 'silenced', 'inhibited', 'inactive'], newSilence)
  const rules = data?.groups.flatMap((g) => g.rules).filter((r) => !r.received) ?? []
  const alerts = useMemo(() => allAlerts(data?.groups ?? []), [data])
  const listed = useMemo(() => listAlerts(data?.groups ?? [], state, search), [data, state, search])
  // Many rules without alerts would bury the rest of the page. A filter shows all that it finds.
  const [unfolded, setUnfolded] = useState(false)
  const inactive = listed.filter(isInactive).length
  const foldable = state === '' && search === '' && inactive > inactiveShownMax
  const [shown, more] = useFirst(foldable && !unfolded ? listed.filter((l) => !isInactive(l)) : listed, 40, 'rules')
  const ruleNames = warnings?.length || data?.sourceErrors?.length ? undefined : new Set(rules.map((r) => r.name))
  const [kept, setKept] = useState<(Unsent & { key: number })[]>([])
  const keep = (unsent: Unsent) => setKept((all) => [...all, { ...unsent, key: (all.at(-1)?.key ?? 0) + 1 }])
  const context: Context = { alerts, managers, mayWrite, delivered, ruleNames, external: worstOfEach(deliveries?.alertmanagers ?? []), keep, onChanged: again }
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const { firing, pending, silenced, inhibited } = countAlerts(data.groups)
  const facts = {
    Firing: firing, ...(silenced > 0 && { 'Of these silenced': silenced }), ...(inhibited > 0 && { 'Of these inhibited': inhibited }),
    Pending: pending, Rules: rules.length, 'Failing rules': rules.filter(fails).length,
    ...(deliveries && deliveries.receivers.length + deliveries.alertmanagers.length > 0 && { 'Failing receivers': countFailing(deliveries) }),
  }
  const some = rules.length + alerts.length > 0
  // Silences, the history and receivers come after the rules that need attention.
  const cards = shown.map((l, i) => <RuleCard key={l.key} listed={l} leading={i === 0} context={context} />)
  const calm = shown.findLastIndex((l) => l.alerts.length > 0) + 1
  const fold = <button type="button" aria-expanded={unfolded} onClick={() => setUnfolded(!unfolded)}>{unfolded ? 'Hide' : 'Show'} {count(inactive)} inactive rules</button>
  if (foldable) cards.splice(calm, 0, <p key="fold">{fold}</p>)
  if (deliveries) cards.splice(calm, 0, <Receivers key="receivers" deliveries={deliveries} access={access} />)
  if (state === '') cards.splice(calm, 0, <History key="history" groups={data.groups} search={search} receivers={deliveries?.receivers} />)
  if (managers && managers.silences.length + managers.ended.length > 0) {
    cards.splice(calm, 0, <Silences key="silences" silences={managers.silences} ended={managers.ended} {...context} />)
  }
  return (
    <Old.Provider value={old}>
      <Problem error={error ?? data.managersError} />
      {data.managersError && <p class="warning">This page lacks the silences and the alerts from other senders.</p>}
      <Warnings all={warnings} />
      <Warnings all={sent.error && !error ? [`The deliveries are not known: ${sent.error.message}`] : sent.warnings} />
      <SourceErrors errors={data.sourceErrors} />
      <Facts rows={Object.entries(facts).map(([name, n]) => [name, count(n)])} />
      {(some || managers?.embedded) && fields}
      {draft !== null && managers?.embedded && mayWrite && (
        <div class="card"><SilenceForm key={draft} first={{ from: draft, attempts: [] }} alerts={alerts} onChanged={again} onClose={() => { setDraft(null); opener.current?.focus() }} /></div>
      )}
      {kept.map((unsent) => (
        <div class="card" key={unsent.key}>
          <p class="note">The alert of this silence has left the list.</p>
          <SilenceForm first={unsent} alerts={alerts} onChanged={again} onClose={() => setKept((all) => all.filter((other) => other !== unsent))} />
        </div>
      ))}
      {!some && <NoRules kind="alerting rules" />}
      {rules.length > 0 && access?.wholeNode && managers && !managers.embedded && managers.outside.length === 0 && (
        <p class="warning">Nobody is notified: this server has no Alertmanager. Set --alertmanager.config.file, or name one under alerting in the configuration.</p>
      )}
      {managers?.embedded && access && !mayWrite && <p class="note">Silencing needs the scope write, which {access.user} does not have.</p>}
      <TurnedOff groups={data.groups} onChanged={again} />
      {some && listed.length === 0 && <p class="empty">No alert matches.</p>}
      {state === '' && calm > 0 && <JumpToHistory />}
      {cards}
      {more}
    </Old.Provider>
  )
}

// RuleCard opens the graph of the page's leading alert; each further graph costs a click and a query.
function RuleCard({ listed: { group, rule, alerts }, leading, context }: { listed: Listed; leading: boolean; context: Context }) {
  const active = alerts.length > 0
  // The Alertmanager keeps the alerts of a deleted or changed rule until the rule's group has resolved them.
  const leftOver = rule.received && context.ruleNames && alerts.every((a) => context.delivered.get(a.fingerprint ?? '')?.own)
  const expected = leftOver || (active && alerts.every((a) => a.labels.severity === 'none')) // such as a Watchdog
  const [graphed, setGraphed] = useState(leading && active && !rule.received)
  const [shown, more] = useFirst(alerts, 5, 'alerts')
  const { data: analysed } = useLookup(active && !rule.received ? rule.query : undefined, async () => {
    const { alertQuery, findUnits } = await analysis()
    return { data: { alertQuery, units: await findUnits(rule.query) } }
  })
  const silent = useSilentHosts(rule, alerts)
  const queries = (a: Alert) => analysed?.alertQuery(rule.query, seriesLabels(a.labels, rule))
  return (
    <section class={`card rule ${expected ? '' : rule.state}`} aria-label={visible(rule.name)}>
      <header>
        <div>
          <h2>{visible(rule.name)}</h2>
          {['firing', 'pending'].map((state) => {
            const n = alerts.filter((a) => a.state === state).length
            return n > 0 && <em class={`state ${expected ? '' : state}`}>{count(n)} {state}</em>
          })}
          {fails(rule) ? <em class="state failed">failing</em> : !active && <em class="state">{rule.health === 'ok' ? 'inactive' : 'not yet evaluated'}</em>}
          {group.late && <em class="state pending">late</em>}
          {rule.received
            ? <span class="note">{whence(Boolean(leftOver), context.ruleNames?.has(rule.name))}</span>
            : <a class="note" href={formatRoute('rules', new URLSearchParams({ search: group.name }))}>{visible(group.name)}</a>}
          {Boolean(rule.duration) && <span class="note">for {formatDuration(rule.duration! * 1000)}</span>}
          {!rule.received && <AdjustLink group={group} rule={rule} />}
        </div>
        {!rule.received && <button type="button" aria-expanded={graphed} onClick={() => setGraphed(!graphed)}>Graph</button>}
      </header>
      <RuleErrors rule={{ ...rule, warnings: rule.warnings?.filter((text) => !shown.some((a) => a.annotations.varve_gap === text)) }} />
      {shown.map((a) => <AlertRow key={JSON.stringify(a.labels)} alert={a} rule={rule} unit={analysed?.units.values ?? 'short'} queries={queries(a)} silent={silent} context={context} />)}
      {more}
      {(active || graphed || fails(rule)) && !rule.received && <RuleExpression group={group} rule={rule} />}
      {graphed && <AlertGraph rule={rule} alerts={alerts} />}
    </section>
  )
}

function whence(leftOver: boolean, named?: boolean): string {
  if (!leftOver) return 'received by the Alertmanager; no rule here has it'
  return named ? 'Its rule no longer has it, resolves shortly' : 'Deleted, resolves shortly'
}

function AlertRow({ alert, rule, unit, queries, silent, context }: { alert: Alert; rule: Rule; unit: Unit; queries?: string[]; silent: Labels[]; context: Context }) {
  const [silencing, setSilencing] = useState(false)
  const opener = useRef<HTMLButtonElement>(null)
  // The row goes when its alert resolves, or a filter hides it.
  const unsent = useRef<Unsent | undefined>(undefined)
  useLayoutEffect(() => () => unsent.current && context.keep(unsent.current), [])
  const open = () => {
    unsent.current ??= { from: sentLabels(alert), attempts: [] }
    setSilencing(true)
  }
  const close = () => {
    unsent.current = undefined
    setSilencing(false)
    opener.current?.focus()
  }
  const { managers } = context
  const { alertname: _, ...labels } = alert.labels
  const age = Date.now() - Date.parse(alert.activeAt)
  const sent = sentLabels(alert)
  const dropped = Object.keys(sent).length === 0
  const receivers = context.delivered.get(alert.fingerprint ?? '')?.receivers
  const old = useOld()
  const { varve_gap: gap, summary, ...annotations } = alert.annotations
  return (
    <div class="alert">
      <div>
        {summary && <p class="said"><Prose text={summary} /></p>}
        <LabelList labels={labels} />
        <p>
          {!rule.received && <>Value <b title={alert.value}>{cell(parseValue(alert.value), unit)}</b> · </>}
          {alert.muted && <em class="state">{alert.muted}</em>}
          <span class="note">
            {/* Alertmanager takes the end of an alert for its start if the sender gave none. */}
            {rule.received && age < -60e3 ? 'active' : <>active since <Moment at={alert.activeAt} /> ({roughly(age)})</>}
            {alert.state === 'pending' && `, fires in ${roughly((rule.duration ?? 0) * 1000 - age)}`}
            {alert.keepFiringSince && <>, kept firing since <Moment at={alert.keepFiringSince} /></>}
            {alert.receivers && !receivers && ` · routed to ${visible(alert.receivers.join(', '))}`}
            {dropped && ' · alert_relabel_configs drops it, so nobody is notified'}
          </span>
        </p>
        <Annotations annotations={annotations} />
        {gap && <p class="warning"><a href="#/status">In a gap</a>: {visible(gap)}</p>}
        {receivers?.map((r) => <ReceiverLines key={r.name} receiver={r} since={age < 0 ? zeroTime : alert.activeAt} />)}
        {alert.state === 'firing' && !dropped && !rule.received && <ExternalLines all={context.external} />}
      </div>
      <div class="actions">
        {queries && <a class="button" href={alertChangedLink(queries[0], alert.activeAt, Date.now(), labels, rule.dialect)}>What changed?</a>}
        {queries && <a class="button" href={queryLink(queries, `now-${hoursToShow([alert], Date.now())}h`, 'now', rule.dialect)}>Open in Query</a>}
        {isLink(alert.source ?? '') && <a class="button" href={alert.source} title={visible(alert.source!)} target="_blank" rel="noopener noreferrer">Source</a>}
        {managers?.embedded && context.mayWrite && !dropped && <button type="button" ref={opener} disabled={old} aria-expanded={silencing} onClick={open}>Silence</button>}
        {managers?.outside[0] && !dropped && !rule.received && <a class="button" href={silenceLink(managers.outside[0], sent)} target="_blank" rel="noopener noreferrer">Silence in Alertmanager</a>}
        <Retire host={silentHostOf(alert.labels, silent)} />
      </div>
      {unsent.current && <SilenceForm first={unsent.current} alerts={context.alerts} onChanged={context.onChanged} onClose={close} />}
    </div>
  )
}

function Annotations({ annotations }: { annotations: Labels }) {
  return (
    <>
      {Object.entries(annotations).map(([name, text]) => (
        <p key={name}><span class="note">{visible(name)}</span> <Prose text={text} /></p>
      ))}
    </>
  )
}
