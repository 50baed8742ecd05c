// Two layouts for the answers of instant queries: large numbers, and one table with a column for each expression.

import type { ComponentChildren } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { letter, lineUnit, type Answer } from './answers'
import type { Labels, Point } from '../shared/api'
import { inBucketOrder } from '../shared/buckets'
import { hasWords, parseValue, samples, series, telling } from '../shared/data'
import { count, counted, formatNumber, visible, type Unit } from '../shared/format'
import { Figure, figureText, LabelFigure, NoData, wholeOf, type Column, type Reading } from './figure'
import { labelsApart } from './identity'
import { hasThreshold, levelOf } from './levels'
import { cellLink, type Origin } from './links'
import { reduce, reducers } from './reduce'
import { SortHead, sortRows, VisibleRows, type Sort } from '../shared/rows'
import { legendName, wordFor, type Level, type Link, type Look, type Style, type TableColumn, type TableSort } from '../shared/view'

const numbersMax = 12 // of one expression
const largeCharactersMax = 14
const cardFromColumns = 5
const cardHeadingCharactersMax = 14 // that fit a third of a phone
const oldFromSeconds = 60

interface Row { labels: Labels; text: string; values: (number | undefined)[]; age?: number }

// readings takes the last sample of each series, or reduces them all. Of a histogram it takes the count.
export function readings({ data, range, reduce: way }: Answer): Reading[] {
  if (data.resultType === 'scalar') return [{ labels: {}, value: parseValue((data.result as Point)[1]) }]
  return series(data).map((s) => {
    const all = samples(s)
    const points = all.map(([, v]) => parseValue(typeof v === 'string' ? v : v.count))
    const age = range.to / 1000 - all[points.findLastIndex((v) => !Number.isNaN(v))]?.[0]
    const old = way === 'last' && age >= oldFromSeconds
    return { labels: s.metric, value: way ? reduce(way, points) : points.at(-1)!, age: old ? age : undefined }
  })
}

// Without an origin, a table has no links.
interface Props extends Look { answers: Answer[]; unit: string; origin?: Origin }

const toColumns = ({ answers, styles, unit }: Props) => answers.map((a): Column =>
  ({ ...styles?.[a.index], index: a.index, reduce: a.reduce, unit: (styles?.[a.index]?.unit || unit || lineUnit(a)) as Unit, readings: readings(a) }))

// withBarEnd ends a bar that has no maximum at the largest of several values.
function withBarEnd(column: Column, peers: Column[]): Column {
  if (!column.bar || (column.max ?? wholeOf(column.unit)) !== undefined) return column
  const values = peers.flatMap((c) => c.readings.map((r) => r.value)).filter(Number.isFinite)
  return values.length > 1 ? { ...column, max: values.reduce((a, b) => Math.max(a, b)) } : column
}

const reduction = (c: Column) => c.reduce !== 'last' && reducers.get(c.reduce ?? '')?.word
const ageText = (age?: number) => age && `${formatNumber(age, 'seconds', 2)} old`

// LargeNumber shows a long text, such as a date, in smaller letters.
function LargeNumber({ column, reading, caption }: { column: Column; reading?: Reading; caption: string }) {
  const text = reading && visible(legendName(column.text ?? '', reading.labels))
  const wordy = (text || (reading ? figureText(column, reading.value) : '')).length > largeCharactersMax
  return (
    <p>
      <b class={wordy ? 'wordy' : undefined}>{text ? <LabelFigure style={column} text={text} value={reading.value} /> : <Figure column={column} value={reading?.value} />}</b>
      {[caption !== text && caption, reading && !text && reduction(column), ageText(reading?.age)].filter(Boolean).join(', ')}
    </p>
  )
}

// A series that has ended must not push a current one out of sight.
const currentFirst = (c: Column): Column => ({ ...c, readings: inBucketOrder(c.readings).toSorted((a, b) => (a.age ?? 0) - (b.age ?? 0)) })

export function Numbers(p: Props) {
  const [whole, setWhole] = useState(false)
  const columns = toColumns(p).map((c, _, all) => withBarEnd(c, all)).map(currentFirst)
  const empty = columns.every((c) => c.readings.length === 0)
  const numbers = (c: Column) => {
    const differing = c.readings.length > 1 ? telling(c.readings.map((r) => r.labels)) : []
    const caption = (labels: Labels) => {
      const values = differing.map((label) => labels[label]).filter((value) => value && value !== legendName(c.text ?? '', labels))
      const name = legendName(c.name ?? '', labels) || values.join(', ')
      return visible(name) || (columns.length > 1 ? letter(c.index) : '')
    }
    if (empty) return <p><b><NoData style={c} /></b>{caption({})}</p>
    if (c.readings.length === 0) return <LargeNumber column={c} caption={caption({})} />
    return c.readings.slice(0, whole ? undefined : numbersMax).map((r) => <LargeNumber column={c} reading={r} caption={caption(r.labels)} />)
  }
  const further = columns.flatMap((c) => c.readings.slice(numbersMax).map((r) => levelOf(c, r.value)))
  const marked = further.filter((level) => level !== 'normal').length
  const more = `Show ${count(further.length)} more${marked > 0 ? `, ${count(marked)} marked` : ''}`
  const gauges = columns.every((c) => c.bar) && (columns.length > 1 || columns[0].readings.length > 1)
  return (
    <div class={gauges ? 'large-numbers gauges' : 'large-numbers'}>
      {columns.map(numbers)}
      {further.length > 0 && <button type="button" class="link more" onClick={() => setWhole(!whole)}>{whole ? 'Show fewer' : more}</button>}
    </div>
  )
}

// oneRow merges rows that have their values in different columns.
function oneRow(group: Row[]): Row {
  const values: Row['values'] = []
  for (const row of group) row.values.forEach((value, i) => { values[i] = value })
  const names = new Set(group.flatMap((row) => Object.keys(row.labels)))
  const texts = (name: string) => [...new Set(group.flatMap((row) => row.labels[name] ?? []))].join(', ')
  const labels = Object.fromEntries([...names].map((name) => [name, texts(name)]))
  return { labels, text: Object.values(labels).join(' '), values, age: Math.max(...group.map((row) => row.age ?? 0)) }
}

// mergeRows makes one row of a group. Rows with a value in the same column stay apart, and each gets the values of the
// other rows, as each container of a pod gets the pod's age.
function mergeRows(group: Row[]): Row[] {
  const filled: number[] = [] // the number of values in each column
  for (const row of group) row.values.forEach((_, i) => { filled[i] = (filled[i] ?? 0) + 1 })
  const competes = (row: Row) => row.values.some((_, i) => filled[i] > 1)
  const common = group.filter((row) => !competes(row))
  if (common.length === group.length) return [oneRow(group)]
  return group.filter(competes).map((row) => oneRow([row, ...common]))
}

// joinBy merges the rows that agree in the label of a style's join.
function joinBy(join: string, rows: Row[]): Row[] {
  const names = join === '*' ? Object.keys(rows[0]?.labels ?? {}).filter((name) => rows.every((row) => name in row.labels)) : [join]
  const groups = new Map<string | Row, Row[]>()
  for (const row of rows) {
    const shared = names.map((name) => row.labels[name])
    const key = shared.some(Boolean) ? JSON.stringify(shared) : row
    if (!groups.has(key)) groups.set(key, [])
    groups.get(key)!.push(row)
  }
  return [...groups.values()].flatMap(mergeRows)
}

// joinRows puts series with equal labels into one row. A metric's name counts only where a column has several.
export function joinRows(columns: Column[]): Row[] {
  const rows = new Map<string, Row>()
  columns.forEach((column, i) => {
    const severalMetrics = new Set(column.readings.map((r) => r.labels.__name__)).size > 1
    for (const { labels, value, age } of column.readings) {
      const pairs = Object.entries(labels).filter(([name]) => severalMetrics || name !== '__name__').sort()
      const key = JSON.stringify(pairs)
      if (!rows.has(key)) rows.set(key, { labels: Object.fromEntries(pairs), text: pairs.map(([, text]) => text).join(' '), values: [] })
      const row = rows.get(key)!
      row.values[i] = value
      if (age) row.age = Math.max(age, row.age ?? 0)
    }
  })
  const all = [...rows.values()]
  const join = columns[0]?.join
  return inBucketOrder(sortRows(join ? joinBy(join, all) : all, false, (row) => row.text))
}

const upperLimit = ({ above, steps }: Style) => above ?? (steps?.at(-1)?.level === 'normal' ? undefined : steps?.at(-1)?.from)

// badness ranks a bad value above all those in later columns, and then counts warnings. Among equals, the largest share of
// an upper limit decides. A table without upper limits goes by the value that is lowest for its lower limit.
export function badness(columns: Column[], { values }: Row, levels = columns.map((c, i) => levelOf(c, values[i]))): number {
  const bad = levels.reduce((bits, level) => 2 * bits + Number(level === 'bad'), 0)
  const marks = bad * (levels.length + 1) + levels.filter((level) => level === 'warning').length
  const upper = columns.map(upperLimit).flatMap((limit, i) => (limit && limit > 0 ? (values[i] || 0) / limit : []))
  const lower = columns.map((c, i) => (c.below && c.unit !== 'state' ? c.below / Math.max(0, values[i] ?? Infinity) || 0 : 0))
  const share = Math.min(1e6, Math.max(0, ...(upper.length > 0 ? upper : lower)))
  return marks + share / (1 + share)
}

const heading = (c: Column) => [visible(legendName(c.name ?? '', {})) || letter(c.index), reduction(c)].filter(Boolean).join(', ')

// Field is a column as it is shown: a label, or a place among the values of a row. A minor label has small letters.
interface Field { key: string; heading: string; style: Style; label?: string; place?: number; minor?: boolean; link?: Link }

const labelKey = (label: string) => `label ${label}`

// tableFields follows the chosen columns. Without them, the labels that name a target come before the values, and its other labels after them.
export function tableFields(columns: Column[], rows: Row[], chosen: TableColumn[] = []): Field[] {
  const names = [...new Set(rows.flatMap((r) => Object.keys(r.labels)))]
  const ofLabel = (label: string, style: TableColumn = {}): Field => ({ key: labelKey(label), heading: visible(style.name || label), style, label, link: style.link })
  const values = columns.map((style, place) => ({ key: String(place), heading: heading(style), style, place }))
  const rest = ({ mappings, link }: TableColumn) => names.toSorted().flatMap((name) => {
    const own = chosen.find((c) => c.label === name)
    if (!own) return ofLabel(name, { mappings, link })
    return own.rest && !own.hidden ? ofLabel(name, own) : []
  })
  const fields = chosen.filter((c) => !c.hidden).flatMap((c) => {
    if (c.rest) return c.label ? [] : rest(c)
    if (c.label) return names.includes(c.label) ? ofLabel(c.label, c) : []
    return values.filter((field) => field.style.index === c.query).map((field) => ({ ...field, link: c.link }))
  })
  if (fields.length > 0) return fields
  const leading = names.includes('instance') ? ['instance', ...labelsApart(rows.map((r) => r.labels))] : names
  const trailing = names.filter((name) => !leading.includes(name))
  return [...leading.map((name) => ofLabel(name)), ...values, ...trailing.map((name) => ({ ...ofLabel(name), minor: true }))]
}

const valueIn = (row: Row, field: Field) => (field.label ? (row.labels[field.label] ?? '') : row.values[field.place!])

// cardClasses makes a row with a state, or with one name and many numbers, a card on a phone.
function cardClasses(fields: Field[], rows: Row[]): string {
  const values = fields.filter((f) => !f.label)
  const name = fields[0].label ?? ''
  if (values[0]?.style.unit === 'state') return rows.some((r) => r.labels[name]?.includes('/')) ? 'states urls' : 'states'
  const oneName = name !== '' && fields.length === values.length + 1
  if (!oneName || values.length < cardFromColumns) return ''
  return values.some((f) => f.heading.length > cardHeadingCharactersMax) ? 'states stateless long-headings' : 'states stateless'
}

const worstFirst: Sort = { by: '', down: true }

// storedField is the field by which a table opens sorted. It may be a hidden one.
function storedField(columns: Column[], { label, query }: TableSort = {}): Field | undefined {
  if (label) return { key: labelKey(label), heading: label, style: {}, label }
  const place = columns.findIndex((c) => c.index === query)
  return place < 0 ? undefined : { key: String(place), heading: '', style: {}, place }
}

export function Columns(p: Props) {
  const [chosenSort, setSort] = useState<Sort>()
  const [search, setSearch] = useState('')
  const columns = useMemo(() => toColumns(p).map((c) => withBarEnd(c, [c])), [p.answers, p.styles, p.unit])
  const rows = useMemo(() => joinRows(columns), [columns])
  const fields = useMemo(() => tableFields(columns, rows, p.columns), [rows, p.columns])
  const judged = fields.filter((f) => hasThreshold(f.style) || f.style.mappings?.some((m) => m.level))
  const levels = (row: Row): Level[] => judged.map((f) => levelOf(f.style, valueIn(row, f)))
  const stored = storedField(columns, p.sort)
  const sort = chosenSort ?? (stored ? { by: stored.key, down: !!p.sort?.descending } : worstFirst)
  const sorted = [...fields, stored].find((f) => f?.key === sort.by)
  const sortKey = (row: Row) => (sorted ? (valueIn(row, sorted) ?? null) : badness(columns, row, levels(row)))
  const words = (row: Row) => [row.text, ...fields.map((f) => wordFor(f.style.mappings, valueIn(row, f)))].join(' ')
  const found = useMemo(() => sortRows(rows.filter((r) => search === '' || hasWords(words(r), search)), sort.down, sortKey), [fields, sort.by, sort.down, search])
  if (rows.length === 0) return <p class="empty">{visible(p.no_data ?? 'No series at this time.')}</p>
  const marked = rows.filter((r) => levels(r).some((level) => level !== 'normal')).length
  const buriesMarks = marked > 0 && marked < rows.length
  const mayShowWorst = judged.length > 0 && sort !== worstFirst && (chosenSort !== undefined || buriesMarks)
  const head = fields.map((f) => <SortHead by={f.key} text={f.heading} numeric={!f.label} sort={sort} onSort={setSort} />)
  const row = (r: Row) => fields.map((f, i) => {
    const value = valueIn(r, f)
    const link = f.link ?? (i === 0 && f.label ? p.link : undefined)
    const href = link && p.origin && value !== undefined && value !== '' && cellLink(link, r.labels, p.origin)
    const linked = (content: ComponentChildren) => (href ? <a href={href}>{content}</a> : content)
    const age = i === 0 && r.age ? <span class="note"> {ageText(r.age)}</span> : null
    if (typeof value !== 'string') return <td class="number" data-name={f.heading}>{linked(<Figure column={columns[f.place!]} value={value} />)}{age}</td>
    if (f.minor) return <td class="note">{visible(value)}</td>
    return <td title={visible(value)} class={value === r.labels.pod && !age ? 'pod' : undefined}><bdi>{linked(<LabelFigure style={f.style} text={value} />)}</bdi>{age}</td>
  })
  return (
    <>
      <p class="note same">
        <span role="status">{search !== '' && `${count(found.length)} of `}{counted(rows.length, 'row')}{marked > 0 && `, ${count(marked)} marked`}</span>
        <span class="spread" />
        {mayShowWorst && <button type="button" onClick={() => setSort(worstFirst)}>Worst first</button>}
        <input type="search" aria-label="Find rows" placeholder="Find rows" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />
      </p>
      <VisibleRows label="Result" class={`result joined ${cardClasses(fields, rows)}`} head={head} rows={found} row={row} order={JSON.stringify([sort, search])} />
    </>
  )
}
