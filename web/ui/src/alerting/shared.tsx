// Pieces of both the Alerts and the Rules page.

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { Dialect, Labels } from '../shared/api'
import { count, labelPair, visible } from '../shared/format'
import { currentParameters } from '../shared/parameter'
import { encodeQuery, formatRoute, newPanel, replaceRoute, type Route } from '../shared/route'
import { useChange, useUTC } from '../shared/store'
import { formatTime } from '../shared/time'
import { isBuiltIn, replacesBuiltIn, roughly, type Group, type Rule, type SourceError } from '../shared/rules'
import { Expression } from '../promql/expression'
import './alerting.css'

export const refreshMs = 5000

export const queryLink = ([expr, ...more]: string[], from = 'now-1h', to = 'now', dialect?: Dialect) =>
  formatRoute('query', encodeQuery({ panels: [{ ...newPanel(expr), more, dialect }], from, to, step: '', refresh: '' }))

// useFilter keeps a state and a search in the address, and returns the fields that set them.
export function useFilter(route: Route, states: string[], beside?: ComponentChildren) {
  const read = () => ({ state: states.find((s) => s === route.parameters.get('state')) ?? '', search: route.parameters.get('search') ?? '' })
  const [filter, setFilter] = useState(read)
  useChange(route, () => setFilter(read()))
  const change = (next: typeof filter) => {
    setFilter(next)
    // Other parts of the page keep their choices in the address too.
    const all = { ...Object.fromEntries(currentParameters()), ...next }
    replaceRoute(route.page, new URLSearchParams(Object.entries(all).filter(([, value]) => value !== '')))
  }
  const fields = (
    <div class="toolbar rule-filter">
      <select aria-label="State" value={filter.state} onChange={(e) => change({ ...filter, state: e.currentTarget.value })}>
        <option value="">all</option>
        {states.map((s) => <option key={s}>{s}</option>)}
      </select>
      <input type="search" aria-label={`Search ${route.page}`} placeholder="name, label, group, expression" value={filter.search} onInput={(e) => change({ ...filter, search: e.currentTarget.value })} />
      {beside}
    </div>
  )
  return { ...filter, fields }
}

// useFirst returns the first items of a list and a button for more. It bounds lists whose
// items differ in height.
export function useFirst<T>(items: T[], size: number, noun: string): [T[], ComponentChildren] {
  const [limit, setLimit] = useState(size)
  return [items.slice(0, limit), items.length > limit && <p><button type="button" onClick={() => setLimit(2 * limit)}>Show more {noun} ({count(items.length - limit)} left)</button></p>]
}

export const LabelList = ({ labels = {} }: { labels?: Labels }) => <>{Object.entries(labels).map(([k, v]) => <code key={k} class="label">{labelPair(k, v)}</code>)}</>

export function Moment({ at }: { at: string }) {
  const [utc] = useUTC()
  return <time class="when" dateTime={at}>{formatTime(Math.floor(Date.parse(at) / 1000) * 1000, utc)}</time>
}

// Ago shows Go's zero time as "not yet".
export function Ago({ at }: { at: string }) {
  const [utc] = useUTC()
  const ms = Date.parse(at)
  return ms > 0 ? <time class="when" dateTime={at} title={formatTime(ms, utc)}>{roughly(Date.now() - ms)} ago</time> : <>not yet</>
}

// RuleExpression folds the expression of a built-in rule, which is long, and which the reader has not written.
export function RuleExpression({ group, rule }: { group: Group; rule: Rule }) {
  if (!isBuiltIn(group)) return <Expression text={rule.query} />
  return <details class="built-in"><summary>Expression</summary><Expression whole text={rule.query} /></details>
}

export function RuleErrors({ rule }: { rule: Rule }) {
  return (
    <>
      {rule.lastError && <p class="rule-error">{visible(rule.lastError)}</p>}
      {rule.failedInputs && <p class="warning">It reads rules that fail: {visible(rule.failedInputs.join(', '))}.</p>}
      {rule.warnings?.map((text) => <p key={text} class="warning">{visible(text)}</p>)}
    </>
  )
}

function outcome(e: SourceError) {
  if (e.partial) return 'loaded only in part.'
  return `did not load. ${e.lastGoodInUse ? 'Its last good version is in use.' : 'Its rules are not evaluated.'}`
}

export function SourceErrors({ errors = [] }: { errors?: SourceError[] }) {
  return (
    <>
      {errors.map((e) => (
        <div class="problem" role="alert">
          <b>{visible(e.file)} {outcome(e)}</b>
          <span>{visible(e.error)}</span>
        </div>
      ))}
    </>
  )
}

export const NoRules = ({ kind }: { kind: string }) => <p class="card empty">There are no {kind} yet. Choose Create alert at a graph of the Query page, list rule files under rule_files in the configuration, or send a group to /config/v1/rules/NAMESPACE.</p>

// AdjustLink opens an alerting rule in the form. The group must have all its rules of that name.
export function AdjustLink({ group, rule }: { group: Group; rule: Rule }) {
  const nth = group.rules.filter((r) => r.type === 'alerting' && r.name === rule.name).indexOf(rule)
  const parameters = new URLSearchParams({ file: group.file, group: group.name, alert: rule.name, nth: String(nth) })
  return <>{replacesBuiltIn(group) && <em class="state">built in, changed</em>} <a class="note" href={formatRoute('rules', parameters)}>Adjust</a></>
}
