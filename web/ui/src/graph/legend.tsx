// The legend of a graph: a sortable table of its series, or a line of their names.

import { useMemo, useState } from 'preact/hooks'
import { caption, valueText, type GraphLine } from './answers'
import { lineColour } from './colours'
import { labelName, quoted, visible, type Unit } from '../shared/format'
import { reduce } from './reduce'
import { FilterButton } from './refine'
import { SortHead, sortRows, VisibleRows, type Sort } from '../shared/rows'

const usualColumns = ['last', 'min', 'mean', 'max']

// statistic is the value of a line in the column of a reducer.
function statistic({ summary, values }: GraphLine, way: string): number | null {
  if (usualColumns.includes(way)) return summary[way as keyof typeof summary]
  return summary.last === null ? null : reduce(way, values.filter((v) => v !== null))
}

interface Props {
  lines: GraphLine[]
  columns?: string[]
  places: Map<Unit, number>
  dark: boolean
  hidden(line: GraphLine): boolean
  onToggle(line: GraphLine, add: boolean): void
  onFilter?(index: number, label: string, value: string): void
}

// legendOrder keeps expressions apart while their units differ, and puts the week before
// right below its series.
export function legendOrder(lines: GraphLine[], sort: Sort): GraphLine[] {
  const earlier = new Map(lines.filter((l) => l.earlier).map((l) => [l.key, l]))
  const current = new Set(lines.filter((l) => !l.earlier).map((l) => l.key))
  const units = [...new Set(lines.map((l) => l.unit))]
  return sortRows(lines.filter((l) => !l.earlier || !current.has(l.key)), sort.down, (l) => (sort.by === 'series' ? l.tag + l.brief : statistic(l, sort.by)))
    .sort((a, b) => units.indexOf(a.unit) - units.indexOf(b.unit))
    .flatMap((l) => (!l.earlier && earlier.has(l.key) ? [l, earlier.get(l.key)!] : [l]))
}

export function Legend({ lines, columns = usualColumns, places, dark, hidden, onToggle, onFilter }: Props) {
  const [sort, setSort] = useState<Sort>({ by: columns.includes('mean') ? 'mean' : columns[0], down: true })
  const rows = useMemo(() => legendOrder(lines, sort), [lines, sort])
  const head = ['series', ...columns].map((by) => <SortHead key={by} by={by} text={by} numeric={by !== 'series'} sort={sort} onSort={setSort} />)
  const row = (line: GraphLine) => (
    <>
      <td>
        <div class="named" title={`${line.name}\nA click shows this series alone; Ctrl and a click add or remove it`} onClick={(e) => onToggle(line, e.ctrlKey || e.metaKey)}>
          <button type="button" class={hidden(line) ? 'swatch off' : 'swatch'} aria-label={caption(line)} aria-pressed={!hidden(line)}>
            <i class={line.earlier ? 'earlier' : ''} style={{ backgroundColor: lineColour(line, dark) }} />
          </button>
          {line.tag && <em>{line.tag}{line.unit !== lines[0].unit && ', right'}</em>}
          {!line.tag && line.unit !== lines[0].unit && <em>right</em>}
          {line.own.length === 0 && <span>{line.brief}</span>}
          {line.own.map(([label, value]) => (label === '__name__' ? <span>{visible(value)}</span> : (
            <>
              <span style={{ flexShrink: value.length ** 2 }}><small>{labelName(label)}=</small>{quoted(value)}</span>
              {onFilter && !line.earlier && <FilterButton label={label} value={value} onFilter={() => onFilter(line.index, label, value)} />}
            </>
          )))}
          {line.earlier && <em>a week before</em>}
        </div>
      </td>
      {columns.map((c) => {
        const value = statistic(line, c)
        const text = c === 'count' ? value : valueText(line, value, places.get(line.unit))
        return <td key={c} class="number">{c === 'last' ? <b>{text}</b> : text}</td>
      })}
    </>
  )
  const kind = columns === usualColumns ? 'legend' : 'legend chosen'
  return (
    <div class={kind} style={{ '--columns': columns.length }}>
      <VisibleRows label="Series" class="result" head={head} rows={rows} row={row} order={JSON.stringify(sort)} />
    </div>
  )
}

// ShortLegend has each line's name and its value at the end of the range, the largest first.
export function ShortLegend({ lines, places, dark, hidden, onToggle }: Props) {
  return (
    <div class="legend short" role="group" aria-label="Series">
      {legendOrder(lines, { by: 'mean', down: true }).map((line) => (
        <button type="button" key={line.key + line.earlier} class={hidden(line) ? 'off' : ''} title={line.name} aria-pressed={!hidden(line)}
          onClick={(e) => onToggle(line, e.ctrlKey || e.metaKey)}>
          <i class={line.earlier ? 'earlier' : ''} style={{ backgroundColor: lineColour(line, dark) }} />
          <span>{caption(line)}{line.unit !== lines[0].unit && ', right'}</span>
          <b>{valueText(line, line.values.at(-1), places.get(line.unit)! - 1) || '–'}</b>
        </button>
      ))}
    </div>
  )
}
