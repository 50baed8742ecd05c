// Times and durations as people write them.

const units: [string, number][] = [
  ['y', 365 * 86400e3], ['w', 7 * 86400e3], ['d', 86400e3], ['h', 3600e3], ['m', 60e3], ['s', 1e3], ['ms', 1],
]

// parseDuration reads Prometheus's notation, such as 1h30m, into milliseconds.
export function parseDuration(text: string): number | null {
  const pattern = /(\d+(?:\.\d+)?)(ms|[ywdhms])/gy
  let sum = 0
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text)
    if (!match) return null
    sum += Number(match[1]) * units.find(([name]) => name === match[2])![1]
  }
  return text === '' ? null : sum
}

// typedDuration reads a field: Prometheus's notation, and also what the pages write, such as 1h 30m or 1 h 5 min.
export const typedDuration = (text: string) => parseDuration(text.trim().replace(/(?<=[a-z])\s+|\s+(?=[a-z])/g, '').replaceAll('min', 'm'))

// formatDuration writes milliseconds in Prometheus's notation.
export function formatDuration(ms: number): string {
  let rest = Math.round(ms)
  if (rest === 0) return '0s'
  let text = ''
  for (const [name, size] of units) {
    if (name === 'y' || name === 'w') continue
    const n = Math.floor(rest / size)
    if (n > 0) text += n + name
    rest -= n * size
  }
  return text
}

// parseTime reads now, now-1h, -1h, 19:40, yesterday 19:40, a date, or seconds since 1970,
// into milliseconds since 1970. A time of day alone is the latest that has passed.
export function parseTime(text: string, now: number, utc: boolean): number | null {
  const trimmed = text.trim()
  if (trimmed === 'now') return now
  const relative = /^(?:now)?-(.+)$/.exec(trimmed)
  if (relative) {
    const ms = parseDuration(relative[1])
    return ms === null ? null : now - ms
  }
  if (/^\d{13}$/.test(trimmed)) return Number(trimmed) // milliseconds, as in Grafana's links
  if (/^\d{9,11}(\.\d+)?$/.test(trimmed)) return Number(trimmed) * 1000
  const named = /^(today|yesterday)(?:\s+(.+))?$/i.exec(trimmed)
  if (named) return clockTime(named[2] ?? '0:00', now, /^today/i.test(trimmed) ? 0 : -1, utc)
  const today = clockTime(trimmed, now, 0, utc)
  if (today !== null) return today <= now ? today : clockTime(trimmed, now, -1, utc)
  return parseDate(trimmed, utc)
}

function parseDate(text: string, utc: boolean): number | null {
  const date = /^(\d{4})-(\d\d)-(\d\d)(?:[ T]([01]?\d|2[0-4]):([0-5]\d)(?::([0-5]\d)(\.\d+)?)?)? ?(Z|UTC|([+-])(\d\d):?(\d\d))?$/.exec(text)
  if (!date) return null
  const [, y, mo, d, h = '0', mi = '0', s = '0', fraction = '0', zone, sign, zoneHours = '0', zoneMinutes = '0'] = date
  const parts = [Number(y), Number(mo) - 1, Number(d), Number(h), Number(mi), Number(s), Math.round(Number(fraction) * 1000)] as const
  if (new Date(Date.UTC(parts[0], parts[1], parts[2])).getUTCMonth() !== parts[1]) return null // no such day
  const ahead = (sign === '-' ? -1 : 1) * (Number(zoneHours) * 60 + Number(zoneMinutes)) * 60e3
  return utc || zone ? Date.UTC(...parts) - ahead : new Date(...parts).getTime()
}

// clockTime reads a time of day, some calendar days after the day of a moment.
function clockTime(text: string, moment: number, days: number, utc: boolean): number | null {
  const clock = /^\d\d?:\d\d(?::\d\d)? ?(Z|UTC)?$/.exec(text.trim())
  if (!clock) return null
  const day = Date.parse(formatTime(moment, utc || Boolean(clock[1])).slice(0, 10)) + days * 86400e3
  return parseDate(`${formatTime(day, true).slice(0, 10)} ${clock[0]}`, utc)
}

export interface Ends { from: string; to: string }

// typedStart reads the field From. A time of day stays on the date that the field showed,
// unless that is still to come.
export function typedStart(text: string, range: Ends, now: number, utc: boolean): string {
  const at = clockTime(text, parseDate(range.from, utc) ?? parseDate(range.to, utc) ?? now, 0, utc)
  return at !== null && at <= now ? fixedMoment(at) : fixedTime(text, utc, now)
}

// typedEnd reads the field To. A time of day is the next after a fixed start; in a fixed
// range of more than a day it stays on the date that the field showed.
export function typedEnd(text: string, range: Ends, now: number, utc: boolean): string {
  const [from, to] = [parseDate(range.from, utc), parseDate(range.to, utc)]
  if (from === null) return fixedTime(text, utc, now)
  const day = to !== null && to - from > 86400e3 ? to : from
  const at = [0, 1].map((days) => clockTime(text, day, days, utc)).find((t) => t !== null && t > from)
  return at ? fixedMoment(at) : fixedTime(text, utc, now)
}

export const fixedMoment = (ms: number) => formatTime(ms, true) + 'Z'

// fixedTime writes what names a moment in UTC, which every reader of an address understands
// alike, and leaves what depends on now as it is.
export function fixedTime(text: string, utc: boolean, now = Date.now()): string {
  const at = /^\s*(now|-)/.test(text) ? null : parseTime(text, now, utc)
  return at === null ? text : fixedMoment(at)
}

// shownTime is the inverse: a moment in the reader's time.
export function shownTime(text: string, utc: boolean): string {
  const at = text.endsWith('Z') ? parseDate(text, utc) : null
  return at === null ? text : formatTime(at, utc)
}

const two = (n: number) => String(n).padStart(2, '0')

// When writes a time of the API, in RFC 3339 or Unix milliseconds.
export type When = (time: string | number) => string

export const toSecond = (utc: boolean): When => (time) => formatTime(Math.floor(new Date(time).getTime() / 1000) * 1000, utc)

// formatTime writes a time to the second, or to the millisecond where it has some.
export function formatTime(ms: number, utc: boolean): string {
  const d = new Date(ms)
  const fraction = ms % 1000 === 0 ? '' : '.' + String(d.getUTCMilliseconds()).padStart(3, '0')
  return utc
    ? `${d.getUTCFullYear()}-${two(d.getUTCMonth() + 1)}-${two(d.getUTCDate())} ${two(d.getUTCHours())}:${two(d.getUTCMinutes())}:${two(d.getUTCSeconds())}${fraction}`
    : `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}${fraction}`
}

// autoStep chooses the step of a graph, in seconds, for about so many points.
export function autoStep(rangeMs: number, points: number): number {
  const wanted = rangeMs / 1000 / Math.max(points, 1)
  const nice = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400]
  return nice.find((n) => n >= wanted) ?? Math.ceil(wanted / 86400) * 86400
}
