// The unit of an axis in a rule: thresholds as people type them, and values as a notification writes them.

import { constant, parse } from '../promql/syntax'
import type { Series } from '../shared/api'
import { telling } from '../shared/data'
import { formatNumber, labelName, quoted, type Unit } from '../shared/format'
import { hostLabels } from '../shared/layers'
import { parseDuration } from '../shared/time'

const rounded = (n: number) => String(Number(n.toPrecision(15)))

// plainNumber reads a number, or arithmetic such as 5 * 2^30.
export function plainNumber(text: string): number | null {
  const tree = text.includes('#') ? null : parse(text)
  const value = tree && constant(tree)
  return Number.isFinite(value) ? value : null
}

// commaFault explains a number such as 1,5. The comma may separate decimals or thousands, so nothing guesses.
export const commaFault = (typed: string) => (/\d,\d/.test(typed) ? 'Write the number without a comma. A point comes before decimals, as in 1.5.' : '')

export const isUnknown = (unit: Unit) => unit === 'short' || unit === 'none'

// thresholdPromQL translates 90%, 2GiB or 300ms. It returns null for a unit that the axis is not known to have.
export function thresholdPromQL(typed: string, unit: Unit): string | null {
  if (plainNumber(typed) !== null) return typed.trim()
  const [, digits, suffix, rate] = /^(-?\d*\.?\d+) *(.*?)(\/s)?$/.exec(typed.trim()) ?? []
  const fits = (...units: Unit[]) => units.includes(unit)
  if (!digits || (rate && !fits('persecond', 'bytespersecond'))) return null
  const n = Number(digits)
  if (suffix === '%') return fits('ratio', 'percent') ? rounded(unit === 'percent' ? n : n / 100) : null

  const [size, prefix = ' ', binary, bytes] = /^(?:([kKMGTP])(i)?)?(B)?$/.exec(suffix) ?? []
  if (size !== undefined) {
    if (!fits('bytes', 'bytespersecond') && (bytes || !fits('persecond', 'short', 'none'))) return null
    const power = ' KMGTP'.indexOf(prefix.toUpperCase())
    return binary ? `${n} * 1024^${power}` : rounded(n * 1000 ** power)
  }
  const duration = Math.abs(n) + suffix.replace('min', 'm').replaceAll(' ', '')
  const ms = /^[µun]s$/.test(suffix) ? Math.abs(n) / (suffix === 'ns' ? 1e6 : 1e3) : parseDuration(duration)
  return ms !== null && fits('seconds', 'milliseconds') ? rounded((n < 0 ? -ms : ms) / (unit === 'milliseconds' ? 1 : 1000)) : null
}

// onAxis writes a threshold as its axis would, if that is exact.
export function onAxis(threshold: string, unit: Unit): string {
  const value = plainNumber(threshold)
  if (!value || isUnknown(unit)) return threshold
  const shown = formatNumber(value, unit, 6).replace(' ', '')
  return plainNumber(thresholdPromQL(shown, unit) ?? '') === value ? shown : threshold
}

export const inUnit: Record<Unit, { example: string; template: string }> = {
  short: { example: '0.9 or 5k', template: '{{ $value | humanize }}' },
  none: { example: '0.9 or 5k', template: '{{ $value | printf "%.15g" }}' },
  ratio: { example: '90%', template: '{{ $value | humanizePercentage }}' },
  percent: { example: '90%', template: '{{ $value | printf "%.4g" }}%' },
  bytes: { example: '2GiB', template: '{{ $value | humanize1024 }}B' },
  bytespersecond: { example: '10MiB/s', template: '{{ $value | humanize1024 }}B/s' },
  persecond: { example: '5k/s', template: '{{ $value | humanize }}/s' },
  seconds: { example: '300ms', template: '{{ $value | humanizeDuration }}' },
  milliseconds: { example: '300ms', template: '{{ $value | printf "%.1f" }}ms' },
}

const leadingLabels = [...hostLabels, 'pod', 'mountpoint']
const namedMax = 3

const labelValue = (name: string) => (labelName(name) === name ? `$labels.${name}` : `index $labels ${quoted(name)}`)
const withoutTemplates = (text: string) => text.replace(/\{\{.*?\}\}|[{}]/g, '').replace(/\s+/g, ' ').trim()

// suggestSummary names the first quantity that has words, the host of some series, the value, and what else tells them apart.
export function suggestSummary(examples: Series[], unit: Unit, quantities: string[] = [], threshold = NaN): string {
  const all = examples.map((s) => s.metric)
  const present = all.length === 0 ? ['instance'] : [...new Set(all.flatMap(Object.keys))]
  const first = [...leadingLabels.filter((name) => present.includes(name)), ...(all.length > 1 ? telling(all) : [])]
  const names = [...new Set([...first, ...present.filter((name) => name !== 'job')])].filter((name) => name !== '__name__').slice(0, namedMax)
  const what = quantities.map(withoutTemplates).find((text) => /\p{L}/u.test(text)) ?? 'The value'
  const host = hostLabels.includes(names[0]) ? ` on {{ ${labelValue(names.shift()!)} }}` : ''
  const further = names.map((name) => `{{ with ${labelValue(name)} }}, ${withoutTemplates(name)} {{ . }}{{ end }}`)
  const values = examples.flatMap((s) => s.values?.map(([, value]) => Number(value)) ?? NaN)
  return `${what}${host} is at ${valueTemplate(values, unit, threshold)}${further.join('')}`
}

// valueTemplate has words for the values that Prometheus's functions would round to "all" or to 0.
// They make the template long, so it has them only if the examples or the threshold come close to such values.
function valueTemplate(examples: number[], unit: Unit, threshold: number): string {
  // humanize would write a load of 0.5 as 500m.
  const small = examples.every((value) => Math.abs(value) < 10)
  const usual = small ? inUnit[unit].template.replace('humanize ', 'printf "%.5g" ') : inUnit[unit].template
  // Go's templates compare a float only with a number that has a point.
  const between = (low: string, high: string, words: string) => `{{ if and (gt $value ${low}) (lt $value ${high}) }}${words}{{ else }}${usual}{{ end }}`
  const expected = [...examples, threshold]
  const closeTo = (whole: number) => expected.some((value) => value > 0.99 * whole && value < whole) || threshold === whole
  if (unit === 'ratio' && closeTo(1)) return between('0.9999', '1.0', 'over 99.99%')
  if (unit === 'percent' && closeTo(100)) return between('99.99', '100.0', 'over 99.99%')
  if (unit === 'milliseconds' && expected.some((value) => value > 0 && value < 1)) return between('0.0', '0.1', 'under 0.1ms')
  // A number without a unit may be a share if it comes close to a whole, and never passes it.
  const nears = (whole: number) => examples.every((value) => !(value > whole)) && examples.some((value) => value > 0.99 * whole && value < whole)
  if (unit === 'short' && nears(1)) return between('0.9999', '1.0', 'over 0.9999')
  if (unit === 'short' && nears(100)) return between('99.99', '100.0', 'over 99.99')
  return usual
}
