// The matchers and the start of a silence, as people type them.

import type { Labels } from './api'
import { labelName, quoted } from './format'
import { parseTime, typedDuration } from './time'

export interface Matcher { name: string; value: string; isRegex: boolean; isEqual?: boolean }

export const equal = ([name, value]: [string, string]): Matcher => ({ name, value, isRegex: false, isEqual: true })

export const matcherText = (m: Matcher) =>
  labelName(m.name) + (m.isEqual === false ? (m.isRegex ? '!~' : '!=') : m.isRegex ? '=~' : '=') + quoted(m.value)

// As in Alertmanager, a backslash before anything else stays, so that "\d+" works.
const unquote = (text: string) => (!text.startsWith('"') ? text : text.slice(1, -1)
  .replace(/\\(["\\nt]|u[\da-f]{4})/g, (escape) => JSON.parse(`"${escape}"`)))

// parseMatchers reads a list such as {job="api", env=~"prod.*"}, or returns what is wrong. Braces
// and quotes may be left out, and a name alone is an alertname.
export function parseMatchers(typed: string): Matcher[] | string {
  const text = typed.trim().replace(/^\{(.*)\}$/s, '$1').trim()
  const pattern = /("(?:[^"\\]|\\.)*"|[^\s=!~,"'{}]+)(?:\s*(=~|!~|!=|=)\s*("(?:[^"\\]|\\.)*"|[^\s,"'=~][^\s,"]*))?(?:\s*,\s*|\s+|$)/y
  const matchers: Matcher[] = []
  while (pattern.lastIndex < text.length) {
    const rest = text.slice(pattern.lastIndex)
    const [, name, op, value] = pattern.exec(text) ?? []
    if (name === undefined || (op === undefined && matchers.length > 0)) return `“${rest}” is not a matcher: write job="api" or env=~"prod.*".`
    if (op === undefined) matchers.push(equal(['alertname', unquote(name)]))
    else matchers.push({ name: unquote(name), value: unquote(value), isRegex: op.endsWith('~'), isEqual: op[0] === '=' })
  }
  return matchers
}

// compile returns the test of a list of matchers. It returns null for a regular expression that
// the browser cannot read, or would read otherwise than the server.
export function compile(matchers: Matcher[]): ((labels: Labels) => boolean) | null {
  try {
    const tests = matchers.map((m) => {
      const pattern = m.isRegex ? regularExpression(m.value) : null
      return (labels: Labels) => {
        const value = Object.hasOwn(labels, m.name) ? labels[m.name] : ''
        return (pattern ? pattern.test(value) : value === m.value) === (m.isEqual !== false)
      }
    })
    return (labels) => tests.every((test) => test(labels))
  } catch {
    return null
  }
}

function regularExpression(text: string): RegExp {
  if (/\[:\^?\w+:\]|\\[pPQAzC]/.test(text)) throw new SyntaxError('only RE2 knows this')
  const bare = text.replace(/^\(\?i\)/, '')
  return new RegExp(`^(?:${new RegExp(bare).source})$`, bare === text ? '' : 'i')
}

const dayMs = 86400e3

// parseStart reads now, in 2h, 22:00, tomorrow 02:00 or a date. A time of day alone is the next one.
export function parseStart(typed: string, now: number, utc: boolean): number | null {
  const text = typed.trim()
  const later = /^(?:in |(?:now)? ?\+)(.+)$/.exec(text)
  if (later) {
    const ms = typedDuration(later[1])
    return ms === null ? null : now + ms
  }
  const tomorrow = /^(tomorrow|\d\d?:\d\d)/.test(text)
  return parseTime(text.replace(/^tomorrow/, 'today'), tomorrow ? now + dayMs : now, utc)
}
