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

// Precision is at most so many significant digits, or else exactly so many decimals.
interface Precision { places: number; decimals?: number }

export const decimalsMax = 15

// digits rounds a number. It adds decimals rather than write "some" as 0, or "nearly all" as one of the wholes.
function digits(v: number, { places, decimals }: Precision, wholes: number[] = []): string {
  const x = Math.abs(v)
  if (x === 0) return x.toFixed(decimals)
  const roundTo = (n: number) => Math.abs(Math.round(v * 10 ** n)) / 10 ** n
  const tiny = x < 1e-6 && roundTo(decimals ?? 0) === 0
  if (tiny || x >= 1e15) return v.toExponential(Math.max(2, places - 2))
  // A sum of shares may miss its whole by the error of floating point alone.
  const misleads = (near: number) => near === 0 || (wholes.includes(near) && x < near * (1 - 1e-12))
  let n = decimals ?? places - 1 - Math.floor(Math.log10(x))
  if (places > 2) n = Math.max(0, n) // Only an estimate writes 1013 as 1000.
  while (misleads(roundTo(n))) n++
  const text = (Math.sign(v) * roundTo(n)).toFixed(Math.max(0, n))
  return decimals === undefined ? String(Number(text)) : text
}

function scaled(v: number, base: number, names: string[], precision: Precision): string {
  let i = 0
  while (Math.abs(v) >= base ** (i + 1) && i < names.length - 1) i++
  return digits(v / base ** i, precision) + names[i]
}

// placesFor says how many significant digits tell values of a range apart, each step a
// hundredth of it: four unless they are close together and far from zero.
export function placesFor(low: number, high: number): number {
  const most = Math.max(Math.abs(low), Math.abs(high))
  return high > low ? Math.min(15, Math.max(4, Math.ceil(Math.log10(most / (high - low))) + 2)) : 4
}

function seconds(v: number, precision: Precision): string {
  const x = Math.abs(v)
  if (x === 0) return '0 s'
  if (x < 1) return scaled(v * 1e9, 1000, [' ns', ' µs', ' ms'], precision)
  if (x < 120) return digits(v, precision) + ' s'
  if (x < 7200) return digits(v / 60, precision) + ' min'
  if (x < 172800) return digits(v / 3600, precision) + ' h'
  return digits(v / 86400, precision) + ' d'
}

// formatNumber writes a value in a unit, with at most so many significant digits, or else with so many decimals.
export function formatNumber(v: number | null | undefined, unit: Unit, places = 4, decimals?: number): string {
  const precision = { places, decimals }
  if (v === null || v === undefined) return ''
  if (Number.isNaN(v)) return 'NaN'
  if (!Number.isFinite(v)) return v > 0 ? '+Inf' : '-Inf'
  switch (unit) {
    case 'none':
      return decimals === undefined ? String(v) : digits(v, precision, plainWholes)
    case 'bytes':
      return scaled(v, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB', ' EiB'], precision)
    case 'seconds':
      return seconds(v, precision)
    case 'bytespersecond':
      return formatNumber(v, 'bytes', places, decimals) + '/s'
    case 'milliseconds':
      return seconds(v / 1000, precision)
    case 'percent':
      return digits(v, precision, [100]) + ' %'
    case 'ratio':
      return digits(v * 100, precision, [100]) + ' %'
    case 'persecond':
      return scaled(v, 1000, ['/s', ' k/s', ' M/s', ' G/s'], precision)
    default:
      return inChosenUnit(v, unit, precision)
  }
}

// isKnownUnit includes the units that only a dashboard chooses, and that no expression implies.
export const isKnownUnit = (unit: string) => Object.hasOwn(unitNames, unit) || /^(state|date|ago|(si|suffix):.*)$/.test(unit)

const prefixes = ['', 'k', 'M', 'G', 'T', 'P', 'E']
const plainWholes = [1, 100] // A number without a unit may be a ratio or a percentage.
const dateMsMax = 8.64e15

function inChosenUnit(v: number, unit: string, precision: Precision): string {
  if (unit === 'date' && Math.abs(v) < dateMsMax) return toSecond(isUTC())(v)
  if (unit === 'ago') {
    const age = (Date.now() - v) / 1000
    const text = seconds(Math.round(Math.abs(age)), { places: 3 })
    return age < 0 ? `in ${text}` : `${text} ago`
  }
  const x = Math.abs(v)
  const [, kind, symbol] = /^(si|suffix):(.*)/.exec(visible(unit)) ?? []
  if (kind === 'suffix') {
    // With no prefix to shorten it, a number such as 1013.2 hPa needs a further digit.
    const places = precision.places + Number(x >= 1000)
    const text = digits(v, { ...precision, places }, /^(%|$)/.test(symbol) ? plainWholes : [])
    return `${text.replace(/^-?\d{5,}/, (whole) => count(Number(whole)))} ${symbol}`.trim()
  }
  if (!kind && x < 1000) return digits(v, precision, plainWholes)
  // Nobody counts millibytes, unless fixed decimals would lose the digits.
  const divisible = precision.decimals !== undefined || !/^(B|bit|$)/.test(symbol)
  if (x > 0 && x < 1 && divisible) return scaled(v * 1e12, 1000, [' p', ' n', ' µ', ' m'], precision) + symbol
  return (scaled(v, 1000, prefixes.map((p) => ` ${p}`), precision) + (symbol ?? '')).trim()
}

// percentage writes a share of 1 in whole percent, but never "some" as 0 % or "nearly all" as 100 %.
export const percentage = (share: number) => formatNumber(share, 'ratio', 2, 0)

// about writes what a query took: three digits say enough.
export const about = (v: number, unit: Unit) => formatNumber(v, unit, 3)

// cell writes a value for a table, where a number without a unit has the room for all its whole digits.
export function cell(v: number, unit: Unit): string {
  const inFull = ['short', 'suffix:'].includes(unit) && Math.abs(v) <= Number.MAX_SAFE_INTEGER
  if (!inFull) return formatNumber(v, unit)
  return Number.isInteger(v) ? count(v) : formatNumber(v, 'suffix:' as Unit).replace(/^-?\d{4,}/, (whole) => count(Number(whole)))
}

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

// PromQL never reads these words as the name of a metric, unless they are quoted.
const reserved = /^(inf|nan|bool|on|ignoring|group_left|group_right|atan2)$/i

// seriesName writes a label set in PromQL's notation.
export function seriesName(labels: Record<string, string>): string {
  const { __name__: name = '', ...rest } = labels
  const pairs = Object.entries(rest).map(([k, v]) => labelPair(k, v))
  if (name !== '' && (!/^[a-zA-Z_:][a-zA-Z0-9_:]*$/.test(name) || reserved.test(name))) return `{${[quoted(name), ...pairs].join(', ')}}`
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
