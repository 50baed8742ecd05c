// Turns a panel into questions for the server, by filling in its variables and times.

import { useEffect, useMemo, useRef } from 'preact/hooks'
import type { Question, Range } from '../../graph/answers'
import { fill, fillText, fillTimes, timeless, type Bindings, type Clock } from '../../graph/variables'
import { useLookup } from '../../shared/load'
import type { Panel } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { parseDuration } from '../../shared/time'
import type { Variable } from '../../shared/view'

export interface Asking {
  panel: Panel
  range: Range | null // a new object asks again
  since: number // the start of the range, not rounded to a step
  at: number // its end
  tick: number // counts the runs that the user asked for
  variables?: Variable[]
  bindings?: Bindings // missing while the menus load
  costs?: boolean // the answers say what they have cost
}

const measureAgainMs = 300e3

export const expressions = (panel: Panel) => [panel.expr, ...panel.more]

// useIntervals measures the scrape interval, if it is given expressions. After a failure it assumes the
// last one that it knew, or Grafana's default, and tries again with the next range.
function useIntervals(exprs: string[] | undefined, at: number, range: Range | null) {
  const known = useRef<number | undefined>(undefined)
  const state = useLookup(exprs && JSON.stringify([exprs, Math.floor(at / measureAgainMs)]), async (signal) => {
    const { scrapeSeconds, scrapeSecondsMin, intervalsFor } = await import('../../graph/intervals')
    const found = await scrapeSeconds(exprs!, at).catch(() => undefined)
    signal.throwIfAborted()
    known.current = found ?? known.current ?? scrapeSecondsMin
    return { data: { key: exprs!.join(), scrape: known.current, assumed: !found, intervalsFor } }
  })
  useEffect(() => {
    if (state.data?.assumed && !state.loading) state.again()
  }, [range])
  return state
}

// With hasUnit, the answers derive no units.
export function useQuestions({ panel, range, since, at, tick, variables, bindings, costs }: Asking, hasUnit = false): Question[] {
  const instant = panel.view === 'table'
  const stats: Question['stats'] = panel.view === 'plan' ? 'all' : costs ? 'true' : undefined
  const week = panel.week && panel.view === 'graph' && panel.drawing !== 'heatmap'
  // A refresh repeats what was run, not the text that is being typed.
  const texts = useMemo(() => expressions(panel).map((text) => text.trim()), [tick, instant, panel.view === 'plan', week])
  const untimed = useMemo(() => bindings && texts.map((text) => fill(text, bindings, null, variables).expr), [texts, bindings])
  const reduces = texts.map((_, i) => panel.layout && panel.styles?.[i]?.reduce)
  const [utc] = useUTC()
  const seconds = (written = '') => {
    const text = fill(written, bindings ?? new Map(), null, variables).expr
    return (parseDuration(text.startsWith('$__auto_') ? fillTimes(text, { ...timeless, from: since, to: at }) : text) ?? 0) / 1000
  }
  const pace = { minStep: seconds(panel.min_step), minInterval: seconds(panel.min_interval), factor: panel.interval_factor }
  const minSteps = texts.map((_, i) => seconds(panel.styles?.[i]?.min_step) || pace.minStep)
  const paced = [pace.minInterval, pace.factor, ...minSteps, ...reduces].some(Boolean) || /[${[]__(rate_)?interval/.test(String(untimed))
  // Measuring reads ten minutes of all series. With a minimum interval, only the window of a rate depends on the result.
  const toMeasure = pace.minInterval > 0 && !/__rate_interval|\[\W{1,4}__interval/.test(String(untimed)) ? [] : untimed
  const { data, error } = useIntervals(paced ? toMeasure : undefined, at, range)
  const measured = paced && data?.key === String(toMeasure) ? data : undefined
  const waiting = paced && !measured && !error
  return useMemo(() => {
    if (range === null || !bindings || waiting) return []
    const intervals = (minStep: number, reduce?: string) =>
      measured?.intervalsFor(untimed!, { from: since, to: at, step: range.step }, { ...pace, scrape: measured.scrape, utc, minStep, reduce })
    const current = texts.map((written, index) => {
      const own = intervals(minSteps[index], reduces[index])
      const clock = { ...timeless, from: since, to: at, step: range.step, ...own?.clock }
      const grid = instant ? own : intervals(pace.minStep) // The lines of a graph share their times.
      return {
        ...fill(written, bindings, clock, variables), written, index, clock, hasUnit, stats, dialect: panel.dialect,
        range: grid?.range ?? range, at: instant ? at : undefined, reduce: reduces[index], assumedScrape: measured?.assumed ? measured.scrape : undefined,
      }
    }).filter((q) => q.expr !== '')
    return week ? [...current, ...current.map((q) => ({ ...q, earlier: true }))] : current
  }, [texts, range, panel.dialect, JSON.stringify([untimed, reduces, pace, minSteps, waiting, measured])])
}

// useWording fills the variables in the title and names of a panel.
export function useWording({ panel, variables, bindings }: Pick<Asking, 'panel' | 'variables' | 'bindings'>, clock?: Clock): Panel {
  const worded = (text?: string) => {
    const filled = text && fillText(text, bindings, variables)
    return filled && clock ? fillTimes(filled, clock) : filled
  }
  const styles = panel.styles?.map((style) => ({ ...style, name: worded(style.name), text: worded(style.text) }))
  return { ...panel, title: worded(panel.title), styles: useMemo(() => styles, [JSON.stringify(styles)]) }
}
