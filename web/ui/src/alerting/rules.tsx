// The Rules page: when each group and rule last ran, what that cost, and what failed.

import { useMemo, useRef } from 'preact/hooks'
import { get } from '../shared/api'
import { about, count, counted, percentage, seriesName, visible } from '../shared/format'
import { useCode, useData } from '../shared/load'
import { breakable, Facts, Problem, Warnings } from '../shared/parts'
import { formatRoute, replaceRoute, type Route } from '../shared/route'
import { formatDuration } from '../shared/time'
import { fails, listGroups, type Group, type Rule, type RuleList } from '../shared/rules'
import { TurnedOff } from './builtin'
import { AdjustLink, Ago, LabelList, NoRules, queryLink, refreshMs, RuleErrors, RuleExpression, SourceErrors, useFilter, useFirst } from './shared'

export function RulesPage({ route }: { route: Route }) {
  const { parameters } = route
  return parameters.has('expr') || parameters.has('alert') ? <FormPage key={String(parameters)} route={route} /> : <ListPage route={route} />
}

// FormPage loads the form on demand, since it brings the PromQL parser.
function FormPage({ route }: { route: Route }) {
  const shown = useRef<HTMLDivElement>(null)
  const { data, error } = useCode(() => Promise.all([import('./form'), import('./graph')]))
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const [{ AlertForm }, { ReplayGraph }] = data
  // A slow save must not change the address of the page that the user has gone to.
  const onSaved = (saved: URLSearchParams) => shown.current && replaceRoute('rules', saved)
  const onRemoved = () => shown.current && location.replace('#/alerts')
  return <div ref={shown}><AlertForm parameters={route.parameters} Graph={ReplayGraph} onSaved={onSaved} onRemoved={onRemoved} /></div>
}

function ListPage({ route }: { route: Route }) {
  const { state, search, fields } = useFilter(route, ['failing', 'late', 'alerting', 'recording'])
  const only = route.parameters.get('rule') ?? ''
  const load = (signal: AbortSignal) => get<RuleList>('rules', { exclude_alerts: 'true', 'rule_name[]': only }, signal)
  const { data, warnings, error, again } = useData(`rules ${only}`, load, refreshMs)
  const listed = useMemo(() => listGroups(data?.groups ?? [], state, search), [data, state, search])
  const [shown, more] = useFirst(listed, 15, 'groups')
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const rules = data.groups.flatMap((g) => g.rules)
  return (
    <>
      <Problem error={error} />
      <Warnings all={warnings} />
      <SourceErrors errors={data.sourceErrors} />
      {only === '' && <Facts rows={[['Groups', count(data.groups.length)], ['Late', count(data.groups.filter((g) => g.late).length)], ['Rules', count(rules.length)], ['Failing', count(rules.filter(fails).length)]]} />}
      {only !== ''
        ? <p>{counted(rules.length, 'rule')} named <code>{visible(only)}</code>. <a href={formatRoute('rules', new URLSearchParams())}>All rules</a></p>
        : rules.length === 0 ? <NoRules kind="rules" /> : fields}
      <TurnedOff groups={data.groups} onChanged={again} />
      {rules.length > 0 && listed.length === 0 && <p class="empty">No rule matches.</p>}
      {shown.map((g) => <GroupCard key={JSON.stringify([g.file, g.name])} group={g} whole={data.groups.find((all) => all.rules.includes(g.rules[0]))!} />)}
      {more}
    </>
  )
}

// GroupCard lists the rules of a whole group that the filter has left.
function GroupCard({ group, whole }: { group: Group; whole: Group }) {
  const failing = group.rules.filter(fails)
  const warned = group.rules.filter((r) => !fails(r) && r.warnings)
  const [shown, more] = useFirst([...failing, ...warned, ...group.rules.filter((r) => !fails(r) && !r.warnings)], 15, 'rules')
  const interval = formatDuration(group.interval * 1000)
  const share = group.evaluationTime / group.interval
  return (
    <section class={`card rule ${failing.length > 0 || group.lastError ? 'failed' : group.late ? 'pending' : ''}`} aria-label={visible(group.name)}>
      <header>
        <div>
          <h2>{visible(group.name)}</h2>
          {failing.length > 0 && <em class="state failed">{count(failing.length)} failing</em>}
          {warned.length > 0 && <em class="state pending">{count(warned.length)} with warnings</em>}
          {group.late && <em class="state pending">late</em>}
          <span class="note">{group.source === 'api' && 'namespace '}{visible(group.file)}</span>
        </div>
      </header>
      <p class="note">
        {Date.parse(group.lastEvaluation) > 0
          ? <>Evaluated <Ago at={group.lastEvaluation} /> · took {about(group.evaluationTime, 'seconds')}, {share < 0.01 ? 'under 1 %' : percentage(share)} of its interval of {interval}</>
          : `Not evaluated yet · runs every ${interval}`}
        {Boolean(group.missedEvaluations) && ` · missed ${counted(group.missedEvaluations!, 'evaluation')}`}
        {group.late && group.slowestRule && ` · slowest rule: ${visible(group.slowestRule)}`}
      </p>
      {group.lastError && <p class="rule-error">{visible(group.lastError)}</p>}
      <table class="result cards">
        <thead><tr><th>Rule</th>{['Evaluated', 'Took', 'Samples read', 'Series'].map((name) => <th key={name} class="number">{name}</th>)}</tr></thead>
        <tbody>{shown.map((rule) => <RuleRow group={whole} rule={rule} />)}</tbody>
      </table>
      {more}
    </section>
  )
}

function RuleRow({ group, rule }: { group: Group; rule: Rule }) {
  const alerting = rule.type === 'alerting'
  return (
    <tr>
      <td>
        <p>
          <a href={alerting ? formatRoute('alerts', new URLSearchParams({ search: rule.name })) : queryLink([seriesName({ __name__: rule.name })])}>{breakable(rule.name)}</a>{' '}
          <em class={`state ${rule.state ?? ''}`}>{alerting ? `alert, ${rule.state}` : 'record'}</em>
          <LabelList labels={rule.labels} />
          <a class="note" href={queryLink([rule.query], 'now-1h', 'now', rule.dialect)}>Open in Query</a>
          {alerting && <> · <AdjustLink group={group} rule={rule} /></>}
        </p>
        <RuleExpression group={group} rule={rule} />
        <RuleErrors rule={rule} />
      </td>
      <td class="number" data-name="Evaluated"><Ago at={rule.lastEvaluation} /></td>
      <td class="number" data-name="Took">{about(rule.evaluationTime, 'seconds')}</td>
      <td class="number" data-name="Samples read">{count(rule.samplesRead ?? 0)}</td>
      <td class="number" data-name="Series">{count(rule.series ?? 0)}</td>
    </tr>
  )
}
