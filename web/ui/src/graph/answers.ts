// Asks the expressions of a graph and turns their answers into lines.

import { queryInstant, queryRange, type Accounting, type Dialect, type Labels, type QueryData } from '../shared/api'
import { lines, series, type Line } from '../shared/data'
import { formatNumber, plainUnits, visible, type Unit, type Units } from '../shared/format'
import type { Gap } from '../shared/gaps'
import { legendName, wordFor, type Mapping, type Style } from '../shared/view'
import type { Clock, Filled } from './variables'

// Range has times in milliseconds and a step in seconds.
export interface Range { from: number; to: number; step: number }

export const weekMs = 7 * 86400e3

// midnightMs is how much later than in UTC a day begins in the page's time zone, at some time.
export const midnightMs = (at: number, utc: boolean) => (utc ? 0 : new Date(at).getTimezoneOffset() * 60e3)

export interface Question extends Accounting {
  expr: string
  written?: string // before its variables were filled
  sources?: Filled['sources'] // of the variables that are filled into expr
  index: number // the expression's place in its graph
  range: Range
  at?: number // the time of an instant query
  reduce?: string // the number for that time is made of the points of the range
  clock?: Clock // of the built-in variables
  assumedScrape?: number // in seconds, if the scrape interval could not be measured
  hasUnit?: boolean // so none has to be derived
  earlier?: boolean // a week before the range
  dialect?: Dialect
}

// Answer carries the units of the expression that was asked, whatever is typed meanwhile.
export interface Answer extends Question { data: QueryData; units: Units; warnings: string[]; infos: string[]; gaps?: Gap[] }

export const analysis = () => import('../promql/analysis')

export async function ask(question: Question, signal?: AbortSignal, limit?: number): Promise<Answer> {
  const { expr, range, at, dialect } = question
  const shift = question.earlier ? weekMs : 0
  const [reply, units] = await Promise.all([
    at === undefined || question.reduce
      ? queryRange(expr, range.from - shift, range.to - shift, range.step, signal, limit, dialect, question)
      : queryInstant(expr, at, signal, limit, dialect, question),
    question.hasUnit ? plainUnits : analysis().then((a) => a.findUnits(expr)).catch(() => plainUnits),
  ])
  return { ...question, data: reply.data, units, warnings: reply.warnings ?? [], infos: reply.infos ?? [], gaps: reply.gaps }
}

export interface Failure extends Question { error: Error }

export const askEach = (questions: Question[], signal: AbortSignal) =>
  Promise.all(questions.map((q) => ask(q, signal).catch((error: Error): Failure => ({ ...q, error }))))

// gapsOf lists each gap of some answers once.
export function gapsOf(answers: Answer[]): Gap[] {
  const all = answers.flatMap((a) => (a.gaps ?? []).map((g) => ({ ...g, earlier: !!a.earlier })))
  return [...new Map(all.map((g) => [JSON.stringify(g), g])).values()]
}

// gapSentences picks those about gaps from warnings or infos, each once.
export const gapSentences = (texts: string[]) => [...new Set(texts)].filter((text) => text.startsWith('samples may be missing'))

export const letter = (index: number) => String.fromCharCode(65 + (index % 26)).repeat(1 + index / 26)

// lineUnit is the unit of an answer's lines. The line of a native histogram is its count.
export const lineUnit = (a: Answer) => (series(a.data).some((s) => s.histograms) ? a.units.counts : a.units.values)

// GraphLine is a line among those of several expressions and weeks.
export interface GraphLine extends Line {
  key: string // the same for a series now and a week before
  index: number
  tag: string // the expression's letter, if there are several
  hue: number
  unit: Unit
  earlier: boolean
  named?: boolean // by a style
  mappings?: Mapping[]
  decimals?: number
  colour?: string // in the place of its hue
  mirror?: boolean
}

// lineName reads "{{input}}" as a word for a series without labels, as older Grafana dashboards expect.
const lineName = (name: string, labels: Labels) => legendName(name, labels) || (Object.keys(labels).length === 0 ? name.replace(/[{}]/g, '').trim() : '')

// graphLines places all answers on one grid. A chosen unit replaces the derived ones.
export function graphLines(answers: Answer[], times: number[], chosen?: Unit, styles: Style[] = []): GraphLine[] {
  const hues = new Map<string, number>()
  const several = answers.some((a) => a.index > 0)
  return answers.flatMap((a) => {
    const peers = answers.filter((other) => other.index === a.index).flatMap((other) => series(other.data).map((s) => s.metric))
    const style = styles[a.index] ?? {}
    const unit = (style.unit as Unit) || chosen || lineUnit(a.units.constant ? (answers.find((other) => !other.units.constant) ?? a) : a)
    return lines(series(a.data), a.earlier ? times.map((t) => t - weekMs / 1000) : times, a.range.step, a.expr, peers).map((line, i) => {
      const key = `${a.index} ${line.name}`
      if (!hues.has(key)) hues.set(key, hues.size)
      const brief = visible(lineName(style.name ?? '', series(a.data)[i].metric))
      const naming = brief ? { brief, own: [], tag: '', named: true } : { tag: several ? letter(a.index) : '' }
      return { ...line, ...naming, key, index: a.index, hue: hues.get(key)!, unit, mappings: style.mappings, earlier: a.earlier ?? false }
    })
  })
}

export const caption = (line: GraphLine) => `${line.tag && line.tag + ': '}${line.earlier ? 'a week before: ' : ''}${line.brief}`

export const valueText = (line: GraphLine, value: number | null | undefined, places?: number) =>
  wordFor(line.mappings, value) ?? formatNumber(value, line.unit, places, line.decimals)
