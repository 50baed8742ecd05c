// Buttons that rewrite an expression: split by a label, filter by a value, expand a recorded name.

import { useMemo } from 'preact/hooks'
import { analysis, type Answer } from './answers'
import { post, type Labels } from '../shared/api'
import { series, telling } from '../shared/data'
import { beginning, labelPair, visible } from '../shared/format'
import { useLookup, useOld } from '../shared/load'
import { formatRoute } from '../shared/route'

export function FilterButton({ label, value, onFilter }: { label: string; value: string; onFilter(): void }) {
  const name = `Filter by ${labelPair(label, value)}`
  return <button type="button" class="filter" disabled={useOld()} aria-label={name} title={name} onClick={(e) => { e.stopPropagation(); onFilter() }} />
}

const selectorsMax = 8 // each costs a request
const lookupMs = 600e3 // a range that moves less keeps its labels

// commonLabels returns the labels that all selectors of an aggregation have, or null for an
// expression that aggregates nothing.
async function commonLabels({ expr, range }: Answer, signal: AbortSignal): Promise<string[] | null> {
  const { aggregated, selectors, excluded } = (await analysis()).splitting(expr)
  if (!aggregated) return null
  if (selectors.length === 0 || selectors.length > selectorsMax) return []
  const lists = await Promise.all(selectors.map((s) => post<string[]>('labels', { 'match[]': s, start: (range.from - lookupMs) / 1000, end: range.to / 1000 }, signal)))
  return lists[0].data.filter((label) => !excluded.includes(label) && lists.every((l) => l.data.includes(label)))
}

// labelsToSumBy lists the labels that some series share, and that keep apart what must not be added.
function labelsToSumBy(shown: Labels[]): string[] {
  const differing = telling(shown)
  if (shown.length < 2 || differing.includes('__name__') || shown.some((labels) => 'quantile' in labels)) return []
  // Each bucket of a histogram contains those below it.
  const candidates = differing.includes('le') ? ['le'] : differing
  return candidates.filter((label) => new Set(shown.map((labels) => labels[label])).size < shown.length)
}

export function SplitButtons({ answer, tag, onSplit }: { answer: Answer; tag: string; onSplit(label: string): void }) {
  const { expr, range } = answer
  const key = [expr, Math.floor(range.from / lookupMs), Math.floor(range.to / lookupMs)].join()
  const { data } = useLookup(key, async (signal) =>
    ({ data: { expr, labels: await commonLabels(answer, signal), addsUp: (await analysis()).addsUp(expr) } }))
  const old = useOld()
  const offered = useMemo(() => {
    if (data?.expr !== expr) return []
    const shown = series(answer.data).map((s) => s.metric)
    if (data.labels) return data.labels.filter((label) => !shown.some((labels) => label in labels))
    return data.addsUp ? labelsToSumBy(shown) : []
  }, [data, answer])
  if (offered.length === 0) return null
  const verb = [data!.labels ? 'Split' : 'Sum', tag, 'by'].filter(Boolean).join(' ')
  return (
    <div class="toolbar slim split">
      {verb}
      {offered.map((label) => <button type="button" key={label} disabled={old} aria-label={`${verb} ${visible(label)}`} onClick={() => onSplit(label)}>{visible(label)}</button>)}
    </div>
  )
}

async function expansions(expr: string) {
  const { expand, findRecordings } = await analysis()
  const rules = await findRecordings(expr)
  const failure = (name: string) => rules.find((r) => r.name === name && r.lastError)?.lastError
  return { expr, all: [...new Set(rules.map((r) => r.name))].map((name) => ({ name, failure: failure(name), ...expand(expr, name, rules) })) }
}

// RecordedNames offers the rule behind each recorded metric of an expression.
export function RecordedNames({ expr, onExpand }: { expr: string; onExpand(expr: string): void }) {
  const { data } = useLookup(expr, async () => ({ data: await expansions(expr) }))
  const old = useOld()
  if (data?.expr !== expr) return null
  return (
    <>
      {data.all.map((e) => (
        <div key={e.name} class="toolbar slim split">
          <span><code>{visible(e.name)}</code> is recorded by <a href={formatRoute('rules', new URLSearchParams({ rule: e.name }))}>a rule</a>.</span>
          {'expr' in e
            ? <button type="button" disabled={old} aria-label={`Replace by its expression: ${visible(e.name)}`} onClick={() => onExpand(e.expr)}>Replace by its expression</button>
            : <span>Its expression cannot replace it: {visible(e.obstacle)}.</span>}
          {e.failure && <p class="warning">The rule fails: {visible(beginning(e.failure, 400))}</p>}
        </div>
      ))}
    </>
  )
}
