// The menus of variables: loading their values, choosing among them, and handing the choice to an alert.

import { useRestricted } from '../../shared/access'
import { series } from '../../shared/data'
import { hostLabels, layerLabels } from '../../shared/layers'
import { useCode, useLookup } from '../../shared/load'
import { Problem, Warnings } from '../../shared/parts'
import { formatRoute, type Panel } from '../../shared/route'
import type { Variable } from '../../shared/view'
import { lineUnit, type Answer } from '../../graph/answers'
import { fill, isAll, timeless, usable, type Bindings } from '../../graph/variables'

const againMs = 30_000 // how far the time moves before a page that refreshes loads its menus again

interface Period { range: { from: number } | null; since: number; at: number; tick: number }

const choices = () => import('./choices')

// useMenus has no bindings while they load, so that no panel shows one host under the name of another.
export function useMenus(variables: Variable[] | undefined, period: Period) {
  const all = variables ?? []
  const key = JSON.stringify(all)
  const times = period.range && [period.tick, Math.floor(period.range.from / againMs), Math.floor(period.at / againMs)]
  const load = async (signal: AbortSignal) => (await choices()).loadMenus(all, { ...timeless, from: period.since, to: period.at }, signal)
  const { data, warnings, error } = useLookup(all.length > 0 && times ? key + times : undefined, load)
  const bindings: Bindings | undefined = all.length === 0 ? new Map() : data?.key === key ? data.bindings : undefined
  return { all, offered: data?.offered, bindings, warnings, error }
}

export function Menus({ menus, onChange }: { menus: ReturnType<typeof useMenus>; onChange(next: Variable[]): void }) {
  const { data: code } = useCode(choices, menus.all.length > 0)
  if (menus.all.length === 0) return null
  return (
    <>
      {code && <code.Choices all={menus.all} offers={menus.offered} onChange={onChange} />}
      <Problem error={menus.error} />
      <Warnings all={menus.warnings} />
    </>
  )
}

// forRule fixes the values of a variable, unless they are all those of a label.
function forRule(v: Variable, values = v.values): Variable {
  if (v.kind && values?.length === 0 && !(isAll(v) && v.all)) return { ...v, values: [''] }
  const open = isAll(v, values) && (v.kind !== 'list' || v.all)
  return open ? v : { ...v, values }
}

// ruleText keeps Grafana's intervals as the graph had them, since the threshold may depend on them.
const ruleText = (a: Answer) => fill(a.written ?? a.expr, new Map(), a.clock && { ...a.clock, step: 0 }).expr

interface AlertProps { answer: Answer; answers: Answer[]; panel: Panel; variables?: Variable[]; bindings?: Bindings; tag: string; old: boolean }

// AlertLink passes the variables unfilled, since "All" must not become a list of today's values.
export function AlertLink({ answer, answers, panel, variables = [], bindings, tag, old }: AlertProps) {
  if (useRestricted() !== null) return null // Rules are closed to a restricted caller.
  const name = tag ? `Create alert on ${tag}` : 'Create alert'
  if (old) return <button type="button" disabled>{name}</button>
  const parameters = new URLSearchParams({ expr: ruleText(answer) })
  const chosen = usable(variables).map((v) => forRule(v, bindings?.get(v.name)))
  const style = panel.styles?.[answer.index] ?? {}
  const unit = style.unit || panel.unit
  if (chosen.length > 0) parameters.set('variables', JSON.stringify(chosen))
  if (unit) parameters.set('unit', unit)
  const worseWhenLow = style.below !== undefined || (style.steps?.at(-1)?.level === 'normal' && style.steps[0].level !== 'normal')
  if (worseWhenLow) parameters.set('op', '<')
  if (panel.title && !(panel.layout && style.name)) parameters.set('title', panel.title)
  if (style.name) parameters.set('legend', style.name)
  if (panel.view === 'graph' && panel.drawing === 'stacked') addStack(parameters, answer, answers, panel)
  return <a class="button" href={formatRoute('rules', parameters)}>{name}</a>
}

// addStack passes the expressions that share a stack with an answer. Each unit has a stack of its own.
function addStack(parameters: URLSearchParams, answer: Answer, answers: Answer[], { styles, unit }: Panel) {
  const axis = (a: Answer) => styles?.[a.index]?.unit || unit || lineUnit(a)
  const stacked = answers.filter((a) => !a.earlier && !a.units.constant && axis(a) === axis(answer))
  const all = stacked.flatMap((a) => series(a.data).map((s) => s.metric))
  for (const a of stacked) parameters.append('stack', ruleText(a))
  for (const label of layerLabels(all, stacked.map((a) => styles?.[a.index]?.name).join())) parameters.append('layer', label)
  if (all.length === 0 || all.some((labels) => hostLabels.some((name) => name in labels))) parameters.set('hosts', '1')
}
