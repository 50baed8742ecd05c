// The cardinality by day: the server's answers, and the selectors and links made of them.

import { count, formatNumber, quoted } from '../../shared/format'
import { formatRoute } from '../../shared/route'
import { formatTime } from '../../shared/time'

export interface Amount { bytes: number; series: number; samples: number; values?: number }
export interface UsageRow extends Amount { name?: string; value?: string; baseline?: Amount }
export interface UsageReport { date: string; compare?: string; total: UsageRow; metrics: UsageRow[]; labels: UsageRow[]; pairs: UsageRow[] }
export interface StoredDay { date: string; bytes: number }
export type Measure = keyof Amount

const day = 86_400_000

// shiftDate moves a date such as 2030-01-02 by whole days.
export const shiftDate = (date: string, days: number) => new Date(Date.parse(date) + days * day).toISOString().slice(0, 10)

export const difference = (row: UsageRow, measure: Measure) => (row[measure] ?? 0) - (row.baseline?.[measure] ?? 0)

export function formatAmount(n: number, measure: Measure): string {
  if (measure === 'bytes') return formatNumber(n, 'bytes')
  return n < 1e7 ? count(n) : formatNumber(n, 'short')
}

export const formatDifference = (n: number, measure: Measure) => (n === 0 ? '±0' : (n > 0 ? '+' : '−') + formatAmount(Math.abs(n), measure))

export const labelName = (name: string) => (/^[a-zA-Z_]\w*$/.test(name) ? name : quoted(name))

// narrow adds a matcher to a valid selector, which may be empty.
export function narrow(selector: string, name: string, operator: '=' | '!=', value: string): string {
  const [, metric = '', inside = ''] = /^\s*([^{\s]*)\s*(?:\{(.*)\})?\s*$/s.exec(selector) ?? []
  const matchers = inside.trim().replace(/,$/, '')
  const added = labelName(name) + operator + quoted(value)
  const present = (name === '__name__' && metric !== '') || `, ${matchers},`.includes(`, ${added},`)
  return present ? selector : `${metric}{${matchers === '' ? '' : matchers + ', '}${added}}`
}

// uncounted keeps a selector from counting as a read. Otherwise a look at a metric would take it off the list of unread ones.
export const uncounted = (selector: string) => narrow(selector, '__ignore_usage__', '=', '')

// countBy counts the series that had a sample at any time of a range. A plain selector would
// miss those that ended more than five minutes ago.
export const countBy = (label: string, selectors: string[], range: string) =>
  `topk(100, ${selectors.map((s) => `count by (${labelName(label)}) (last_over_time(${uncounted(s)}[${range}]))`).join(' or ')})`

// tableLink opens an expression as a table: now, or at the last millisecond of a UTC day.
export function tableLink(expr: string, date?: string): string {
  const parameters = new URLSearchParams({ e0: expr, v0: 'table' })
  if (date) {
    parameters.set('from', formatTime(Date.parse(date), true) + 'Z')
    parameters.set('to', formatTime(Date.parse(date) + day - 1, true) + 'Z')
  }
  return formatRoute('query', parameters)
}
