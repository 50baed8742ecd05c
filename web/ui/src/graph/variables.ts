// Puts the values of variables into expressions. A variable without a kind stands only in the value of a
// matcher. One with a kind stands anywhere, as in Grafana. No chosen value can end the string that it stands in.

import { quoted } from '../shared/format'
import type { Variable } from '../shared/view'

// Bindings are the values of each variable, by its name.
export type Bindings = Map<string, string[]>

// windowName stands for the window of a rate. It covers at least the step, so that no peak falls between two points.
export const windowName = '$__window'
const windowSecondsMin = 300

// Clock has the times of the built-in variables: from and to in milliseconds, and the others in seconds.
export interface Clock { from: number; to: number; step: number; interval: number; rateInterval: number }

// timeless is for expressions that belong to no graph.
export const timeless: Clock = { from: 0, to: 3600e3, step: 0, interval: 60, rateInterval: windowSecondsMin }

const roundSeconds = [1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1200, 1800, ...[1, 2, 3, 6, 12, 24, 168, 720].map((hours) => hours * 3600)]
const nearestRound = (seconds: number) => roundSeconds.reduce((best, s) => (Math.abs(s - seconds) <= Math.abs(best - seconds) ? s : best))

function builtIn(name: string, { from, to, step, interval, rateInterval }: Clock): string | undefined {
  if (name === '__from' || name === '__to') return String(name === '__from' ? from : to)
  const [, parts, least] = /^__auto_(\d+)_(\d+)$/.exec(name) ?? []
  if (parts) return `${Math.max(Number(least), nearestRound((to - from) / 1000 / Number(parts)))}s`
  const [, base, suffix] = /^__(window|interval|rate_interval|range)(_s|_ms)?$/.exec(name) ?? []
  const exact = { window: Math.max(windowSecondsMin, step), interval, rate_interval: rateInterval, range: (to - from) / 1000 }[base]
  if (exact === undefined) return undefined
  const seconds = Math.ceil(exact)
  return suffix ? String(suffix === '_ms' ? seconds * 1000 : seconds) : `${seconds}s`
}

const reference = /(\$\w+|\$\{\w+(?::\w+)?\}|\[\[\w+(?::\w+)?\]\])/g
const nameAndFormat = (written: string) => written.match(/\w+/g)!
export const references = (text = '') => (text.match(reference) ?? []).map((written) => nameAndFormat(written)[0])

// needs lists the variables that the menu of a variable depends on.
export const needs = (v: Variable) => [...references(v.match), ...references(v.regex)]

// repeatedOver finds the variable over which Grafana repeats a panel. An import gives such a panel a menu of its own, with this ending.
export const repeatedOver = (v: Variable, all: Variable[]) =>
  all.slice(0, all.indexOf(v)).find((other) => other.kind && other.multiple && !v.multiple && v.name === `${other.name}_repeated`)

// amongOffered forgets a choice that the menu no longer has.
export const amongOffered = (v: Variable, menu: string[]): Variable => ({ ...v, values: v.values?.filter((value) => menu.includes(value)) })

// textsKey is where Bindings have the names of a variable's values, in the same order, if the values have names.
export const textsKey = (name: string) => `${name}:text`

const preferredAmong = (v: Variable, values: string[]) => v.preferred?.filter((value) => values.includes(value)) ?? []

// isAll needs the offered or the bound values to tell whether a preference holds.
export function isAll(v: Variable, values: string[] = []): boolean {
  if (!v.multiple) return false
  return v.values ? v.values.length === 0 : !v.first && preferredAmong(v, values).length === 0
}

// boundValues keeps a chosen value that the menu lacks, such as a host that is down. A preferred value has to be offered.
export function boundValues(v: Variable, menu: string[]): string[] {
  if (isAll(v, menu)) return menu
  const wanted = v.values?.length ? v.values : preferredAmong(v, menu)
  if (wanted.length === 0) return menu.slice(0, 1)
  return v.multiple ? wanted : wanted.slice(0, 1)
}

// A token is a comment, a reference, or a string with the label and operator of its matcher, if it has one.
const stringToken = /(?:(\b\w+\s*)?(=~|!~|!=|=)\s*)?("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`)/
const token = new RegExp(`#.*|${stringToken.source}|${reference.source}`, 'g')

// Meaning is what a reference stands for. With raw, its one value is a pattern already.
interface Meaning { values: string[]; anywhere?: boolean; raw?: boolean; all?: string }
type LookUp = (written: string) => Meaning | undefined

const formats = new Map<string, (values: string[]) => string>([
  ['raw', String],
  ['csv', String],
  ['pipe', (values) => values.join('|')],
  ['text', (values) => values.join(' + ')],
  ['doublequote', (values) => values.map(quoted).join()],
  ['singlequote', (values) => values.map(quoted).join()],
])

function meaning(written: string, bindings: Bindings, variables: Variable[]): Meaning | undefined {
  const [name, format] = nameAndFormat(written)
  const bound = bindings.get(name)
  if (!bound) return undefined
  const v = variables.find((other) => other.name === name)
  if (!v?.kind) return format || written[0] === '[' ? undefined : { values: bound }
  const texts = format === 'text' ? bindings.get(textsKey(name)) : undefined
  const values = bound.length > 0 ? (texts ?? bound) : ['']
  const join = formats.get(format)
  // People write patterns into lists and fields. The value of a label always has to match itself.
  const typed = !v.multiple && v.kind !== 'label' && format !== 'regex'
  return { values: join ? [join(values)] : values, anywhere: true, raw: !!join || typed, all: (isAll(v, bound) && v.all) || undefined }
}

// The following functions work on the text between the double quotes of a PromQL string.
const escaped = (text: string) => quoted(text).slice(1, -1)

function stringBody(literal: string): string {
  const body = literal.slice(1, -1)
  return literal[0] === '`' ? escaped(body) : body.replace(/\\.|"/g, (s) => (s === '"' ? '\\"' : s === "\\'" ? "'" : s))
}

const exactPattern = (body: string) => body.replace(/\\\\|[.*+?^${}()|[\]]/g, '\\\\$&')

// anyOf matches nothing if there are no values. An empty pattern would match the series without the label.
const anyOf = (values: string[]) => (values.length === 0 ? escaped('[^\\s\\S]') : `(?:${values.map(escaped).map(exactPattern).join('|')})`)

const asPattern = (m: Meaning) => m.all ?? (m.raw ? escaped(m.values[0]) : anyOf(m.values))
const isOneValue = (m: Meaning) => !m.all && m.values.length === 1

// fillMatcher returns the operator and value of a matcher, or undefined if it names no variable.
function fillMatcher(operator: string, literal: string, lookUp: LookUp): string | undefined {
  const parts = stringBody(literal).split(reference).map((text, i) => ({ text, meant: i % 2 ? lookUp(text) : undefined }))
  if (!parts.some((p) => p.meant)) return undefined
  const pattern = operator.endsWith('~')
  if (!pattern && parts.every((p) => !p.meant || isOneValue(p.meant))) {
    return `${operator}"${parts.map((p) => (p.meant ? escaped(p.meant.values[0]) : p.text)).join('')}"`
  }
  const filled = parts.map(({ text, meant }) => {
    if (meant) return asPattern({ ...meant, raw: pattern && meant.raw })
    return pattern ? text : exactPattern(text)
  })
  return `${operator[0]}~"${filled.join('')}"`
}

// fillString fills an argument of a function. Several values form a group, which label_replace counts.
function fillString(literal: string, lookUp: LookUp): string | undefined {
  const body = stringBody(literal)
  const filled = body.replace(reference, (written) => {
    const meant = lookUp(written)
    if (!meant?.anywhere) return written
    return isOneValue(meant) ? escaped(meant.values[0]) : (meant.all ?? anyOf(meant.values).replace('?:', ''))
  })
  return filled === body ? undefined : `"${filled}"`
}

// Filled is an expression for the server. Its sources say what was written in the place of each filled part.
export interface Filled { expr: string; sources: Map<string, string> }

export const fillTimes = (text: string, clock: Clock) => text.replace(reference, (written) => builtIn(nameAndFormat(written)[0], clock) ?? written)

// fill leaves the built-in variables as they are if the clock is null.
export function fill(text: string, bindings: Bindings, clock: Clock | null = timeless, variables: Variable[] = []): Filled {
  const lookUp: LookUp = (written) => meaning(written, bindings, variables)
  const fillBare = (written: string) => {
    const meant = lookUp(written)
    const value = meant?.anywhere ? (meant.all ?? meant.values.join()) : written
    return clock ? fillTimes(value, clock) : value // The value of a list may be $__interval.
  }
  const sources = new Map<string, string>()
  const words = new Set(text.match(/\w+/g))
  const expr = text.replace(token, (written, label = '', operator = '', literal = '') => {
    if (written[0] === '#') return written
    const value = operator ? fillMatcher(operator, literal, lookUp) : literal ? fillString(literal, lookUp) : fillBare(written)
    if (value === undefined) return written
    // A 5m that the author wrote must not turn into the variable that happens to be 5m.
    if (!words.has(value)) sources.set(label + value, written)
    return label + value
  })
  return { expr, sources }
}

// fillText fills what is no expression, such as a title. Only variables with a kind stand there.
export function fillText(text: string, bindings: Bindings | undefined, variables: Variable[] = [], write = inWords): string {
  return text.replace(reference, (written) => {
    const v = variables.find(({ name, kind }) => kind && name === nameAndFormat(written)[0])
    return v ? write(v, bindings?.get(v.name) ?? [], bindings?.get(textsKey(v.name))) : written
  })
}

const inWords = (v: Variable, values: string[], texts = values) => (isAll(v, values) ? 'All' : texts.join(' + '))

const filledToken = new RegExp(`${token.source}|\\w+`, 'g')

// unfill puts the variables back after a button has rewritten a filled expression.
export const unfill = (expr: string, sources?: Filled['sources']) => expr.replace(filledToken, (part) => sources?.get(part) ?? part)

// choose sets the values of a variable. The variables that depend on it lose their choice.
export function choose(all: Variable[], name: string, values: string[]): Variable[] {
  const changed = [name]
  return all.map((v) => {
    if (v.name === name) return { ...v, values }
    if (!needs(v).some((other) => changed.includes(other))) return v
    changed.push(v.name)
    return { ...v, values: v.first || v.preferred ? undefined : [] }
  })
}

const selector = /([a-zA-Z_:][\w:]*)\s*\{((?:"(?:\\.|[^"\\])*"|[^"}])*)\}/g
const keyword = /^(and|or|unless|bool)$/

// withMetric gives a new variable, whose match is still empty, the first metric that uses it.
export function withMetric(v: Variable, texts: string[]): Variable {
  if (v.match !== '') return v
  const found = texts.flatMap((text) => [...text.matchAll(selector)])
    .find(([, metric, matchers]) => !keyword.test(metric) && references(matchers).includes(v.name))
  return found ? { ...v, match: found[1] } : v
}

// variableFault says why a variable cannot be used; it is empty if it can.
export function variableFault(v: Variable, index: number, all: Variable[]): string {
  if (!(v.kind ? /^[a-zA-Z_]\w*$/ : /^[a-zA-Z]\w*$/).test(v.name)) return 'The name needs a letter, and then only letters, digits or _.'
  if (all.slice(0, index).some((other) => other.name === v.name)) return 'An earlier variable has this name.'
  if (!v.label && (v.kind ?? 'label') === 'label') return 'Name the label whose values the menu offers.'
  return all.slice(index).some((later) => needs(v).includes(later.name)) ? 'The selector may name only earlier variables.' : ''
}

export const usable = (all: Variable[]) => all.filter((v, i) => variableFault(v, i, all) === '')
