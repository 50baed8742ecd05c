// Answers as CSV, in the format of `varve query --format=csv` (internal/terminal.WriteCSV).

import type { Point, QueryData, Series } from '../../shared/api'
import { samples, series } from '../../shared/data'
import { csv } from '../../shared/format'

// mark marks a text that a spreadsheet would run as a formula, or that looks marked (internal/csvtext).
const mark = (text: string) => (/^'*[=+\-@\t\r]/.test(text) ? `'${text}` : text)

// goNumber uses an exponent of at least two digits for very small and very large values.
function goNumber(text: string): string {
  const size = Math.abs(Number(text))
  if (!Number.isFinite(size) || size === 0) return text
  return size < 1e-4 || size >= 1e15 ? Number(text).toExponential().replace(/e([+-])(\d)$/, 'e$10$2') : String(Number(text))
}

// headerOf renames a label that has the name of another column.
function headerOf(label: string, columns: string[], labels: string[]): string {
  if (!columns.includes(label)) return label
  let header = `label_${label}`
  while (labels.includes(header)) header = `label_${header}`
  return header
}

// toCSV writes a row for each point: the time in UTC, a column for each label, the value.
// Several expressions get a column that tells them apart, and so do two weeks. With exact no text is marked.
export function toCSV(answers: { expr: string; data: QueryData; earlier?: boolean }[], exact = false): string {
  const inert = (text: string) => (exact ? text : mark(text))
  if (answers.every((a) => a.data.resultType === 'string')) return csv([['value'], ...answers.map((a) => [inert((a.data.result as Point)[1])])])
  const listed = (data: QueryData): Series[] => (data.resultType === 'scalar' ? [{ metric: {}, value: data.result as Point }] : series(data))
  const names = [...new Set(answers.flatMap((a) => listed(a.data).flatMap((s) => Object.keys(s.metric))))]
    .sort().sort((a, b) => Number(b === '__name__') - Number(a === '__name__'))
  const several = answers.some((a) => a.expr !== answers[0].expr)
  const weeks = answers.some((a) => a.earlier)
  const own = ['time', ...(weeks ? ['week'] : []), ...(several ? ['expression'] : [])]
  const rows = [[...own, ...names.map((name) => inert(headerOf(name, [...own, 'value'], names))), 'value']]
  for (const { expr, data, earlier } of answers) {
    for (const s of listed(data)) {
      const week = weeks ? [earlier ? 'a week before' : 'current'] : []
      const labels = [...week, ...(several ? [expr] : []), ...names.map((n) => (Object.hasOwn(s.metric, n) ? s.metric[n] : ''))].map(inert)
      for (const [t, v] of samples(s)) {
        rows.push([new Date(Math.round(t * 1000)).toISOString(), ...labels, typeof v === 'string' ? goNumber(v) : `histogram(count ${v.count}, sum ${v.sum})`])
      }
    }
  }
  return csv(rows)
}
