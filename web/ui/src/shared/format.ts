// Numbers as people read them.

import { isUTC } from './store'
import { toSecond } from './time'

export type Unit = 'short' | 'none' | 'bytes' | 'seconds' | 'percent' | 'ratio' | 'persecond' | 'bytespersecond' | 'milliseconds'

// Units are those of an expression's values and, for histograms, of their bounds and counts.
// A constant takes the unit of what it is compared with.
export interface Units { values: Unit; bounds: Unit; counts: Unit; constant?: boolean }
export const plainUnits: Units = { values: 'short', bounds: 'short', counts: 'short' }

export const unitNames: Record<Unit, string> = {
  short: 'short', none: 'exact', bytes: 'bytes', seconds: 'seconds', percent: 'percent', ratio: 'ratio as percent', persecond: 'per second',
  bytespersecond: 'bytes per second', milliseconds: 'milliseconds',
}

function scaled(v: number, base: number, names: string[], places: number): string {
  let i = 0
  let x = Math.abs(v)
  while (x >= base && i < names.length - 1) {
    x /= base
    i++
  }
  return (v < 0 ? '-' : '') + digits(x, places) + names[i]
}

// digits writes a positive number with at most so many significant digits.
function digits(x: number, places: number): string {
  if (x === 0) return '0'
  if (x < 1e-4) return x.toExponential(places - 2)
  return String(Number(x.toPrecision(places)))
}

// placesFor says how many significant digits tell values of a range apart, each step a
// hundredth of it: four unless they are close together and far from zero.
export function placesFor(low: number, high: number): number {
  const most = Math.max(Math.abs(low), Math.abs(high))
  return high > low ? Math.min(15, Math.max(4, Math.ceil(Math.log10(most / (high - low))) + 2)) : 4
}

function seconds(v: number, places: number): string {
  const x = Math.abs(v)
  if (x === 0) return '0 s'
  if (x < 1e-6) return small(v * 1e9, ' ns', places)
  if (x < 1e-3) return small(v * 1e6, ' µs', places)
  if (x < 1) return small(v * 1e3, ' ms', places)
  if (x < 120) return small(v, ' s', places)
  if (x < 7200) return small(v / 60, ' min', places)
  if (x < 172800) return small(v / 3600, ' h', places)
  return small(v / 86400, ' d', places)
}

const small = (v: number, unit: string, places: number) => (v < 0 ? '-' : '') + digits(Math.abs(v), places) + unit

// formatNumber writes a value in a unit, with at most so many significant digits.
export function formatNumber(v: number | null | undefined, unit: Unit, places = 4): string {
  if (v === null || v === undefined) return ''
  if (Number.isNaN(v)) return 'NaN'
  if (!Number.isFinite(v)) return v > 0 ? '+Inf' : '-Inf'
  switch (unit) {
    case 'none':
      return String(v)
    case 'bytes':
      return scaled(v, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB'], places)
    case 'seconds':
      return seconds(v, places)
    case 'bytespersecond':
      return formatNumber(v, 'bytes', places) + '/s'
    case 'milliseconds':
      return seconds(v / 1000, places)
    case 'percent':
      return small(v, ' %', places)
    case 'ratio':
      return small(v * 100, ' %', places)
    case 'persecond':
      return scaled(v, 1000, ['/s', ' k/s', ' M/s', ' G/s'], places)
    default:
      return inChosenUnit(v, unit, places)
  }
}

// isKnownUnit includes the units that only a dashboard chooses, and that no expression implies.
export const isKnownUnit = (unit: string) => Object.hasOwn(unitNames, unit) || /^(state|date|ago|(si|suffix):.*)$/.test(unit)

const prefixes = ['', 'k', 'M', 'G', 'T', 'P']
const dateMsMax = 8.64e15

function inChosenUnit(v: number, unit: string, places: number): string {
  if (unit === 'date' && Math.abs(v) < dateMsMax) return toSecond(isUTC())(v)
  if (unit === 'ago') {
    const age = (Date.now() - v) / 1000
    const text = seconds(Math.round(Math.abs(age)), 3)
    return age < 0 ? `in ${text}` : `${text} ago`
  }
  const [, kind, symbol] = /^(si|suffix):(.+)/.exec(unit) ?? []
  if (kind === 'si') return scaled(v, 1000, prefixes.map((p) => ` ${p}`), places) + visible(symbol)
  return scaled(v, 1000, prefixes.map((p) => p && ` ${p}`), places) + (kind ? ` ${visible(symbol)}` : '')
}

// about writes what a query took: three digits say enough.
export const about = (v: number, unit: Unit) => formatNumber(v, unit, 3)

// cell writes a value for a table, where whole numbers have the room to be exact.
export const cell = (v: number, unit: Unit) => (unit === 'short' && Number.isSafeInteger(v) ? count(v) : formatNumber(v, unit))

// count writes a whole number in groups of three digits. The browser's own way to write
// numbers takes 45 ms when it is first used.
export const count = (n: number) => String(n).replace(/\B(?=(\d{3})+$)/g, ',')

// marks are characters that nobody sees and that change how others are shown: some turn
// the direction of what follows. To a page, line feeds and tabs are spaces.
const marks = /(?![\n\t])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

// visible makes a text that others wrote safe to show: its marks are escaped as in PromQL.
export const visible = (text: string) => text.replace(marks, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'))

// quoted writes a string of PromQL.
export const quoted = (text: string) => visible(JSON.stringify(text))

// beginning returns the first characters of a text that is longer than max.
export function beginning(text: string, max: number): string {
  if (text.length <= max) return text
  const cut = /[\ud800-\udbff]/.test(text[max - 1]!) ? max - 1 : max // not within a character
  return text.slice(0, cut) + '…'
}

// seriesName writes a label set in PromQL's notation.
export function seriesName(labels: Record<string, string>): string {
  const { __name__: name = '', ...rest } = labels
  const pairs = Object.entries(rest).map(([k, v]) => labelPair(k, v))
  if (name !== '' && !/^[a-zA-Z_:][a-zA-Z0-9_:]*$/.test(name)) return `{${[quoted(name), ...pairs].join(', ')}}`
  return pairs.length > 0 || name === '' ? `${name}{${pairs.join(', ')}}` : name
}

// counted puts a number before a noun, of which a plural is made with s.
export const counted = (n: number, noun: string) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`

const plainName = /^[a-zA-Z_][a-zA-Z0-9_]*$/

export const labelName = (name: string) => (plainName.test(name) ? name : quoted(name))
export const labelPair = (name: string, value: string) => `${labelName(name)}=${quoted(value)}`

// csv writes rows for spreadsheets.
export function csv(rows: string[][]): string {
  return rows.map((row) => row.map((cell) => (/[",\r\n]|^\s|^\\\.$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(',')).join('\n') + '\n'
}
