// Tables of any length: only the rows in view are in the document.

import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useCrowded } from './crowded'

const viewPixelsMax = 640 // the greatest height of .scroll
const spareRows = 8 // above and below the view, for quick scrolling and for Tab

// visibleRange returns the first row to draw and the one after the last.
export function visibleRange(total: number, scrollTop: number, rowPixels: number): [number, number] {
  const drawn = Math.ceil(viewPixelsMax / rowPixels) + 2 * spareRows
  const first = Math.max(0, Math.min(Math.floor(scrollTop / rowPixels) - spareRows, total - drawn))
  return [first, Math.min(total, first + drawn)]
}

interface Props<T> {
  label: string
  class: string
  head: ComponentChildren // the cells of the header
  rows: T[]
  row(item: T): ComponentChildren // its cells; all rows must be equally high
  order?: string // a change scrolls to the top
}

export function VisibleRows<T>({ label, class: kind, head, rows, row, order }: Props<T>) {
  const box = useRef<HTMLDivElement>(null)
  const [scrollTop, setScrollTop] = useState(0)
  const [rowPixels, setRowPixels] = useState(30)
  useLayoutEffect(() => {
    const body = box.current!.querySelector('tbody')!
    const observer = new ResizeObserver(() => {
      const height = body.rows[1]?.getBoundingClientRect().height
      if (height) requestAnimationFrame(() => setRowPixels((old) => (Math.abs(old - height) > 0.1 ? height : old)))
    })
    observer.observe(body)
    return () => observer.disconnect()
  }, [])
  useLayoutEffect(() => { if (scrollTop > 0) box.current!.scrollTop = 0 }, [order])
  useCrowded(box)
  const [first, end] = visibleRange(rows.length, scrollTop, rowPixels)
  return (
    <div class="scroll windowed" ref={box} tabIndex={0} role="region" aria-label={label} onScroll={(e) => setScrollTop(e.currentTarget.scrollTop)}>
      <div style={{ paddingTop: `${first * rowPixels}px`, paddingBottom: `${(rows.length - end) * rowPixels}px` }}>
        <table class={kind} aria-rowcount={rows.length + 1}>
          <thead><tr aria-rowindex={1}>{head}</tr></thead>
          <tbody>{rows.slice(first, end).map((item, i) => <tr key={first + i} aria-rowindex={first + i + 2}>{row(item)}</tr>)}</tbody>
        </table>
      </div>
    </div>
  )
}

export interface Sort { by: string; down: boolean }

interface HeadProps { by: string; text: string; numeric?: boolean; width?: string; sort: Sort; onSort(sort: Sort): void }

// SortHead sorts numbers from the largest and texts from A; a second click reverses that.
export function SortHead({ by, text, numeric = false, width, sort, onSort }: HeadProps) {
  const active = sort.by === by
  return (
    <th class={numeric ? 'number' : ''} style={{ minWidth: width }} aria-sort={active ? (sort.down ? 'descending' : 'ascending') : 'none'}>
      <button type="button" class="link" onClick={() => onSort({ by, down: active ? !sort.down : numeric })}>{text}{active ? (sort.down ? ' ↓' : ' ↑') : ''}</button>
    </th>
  )
}

let collator: Intl.Collator | undefined // made on first use, which is slow

// sortRows puts rows without a number last, in both directions.
export function sortRows<T>(rows: T[], down: boolean, keyFor: (row: T) => string | number | null): T[] {
  const missing = (key: unknown) => Number(key === null || Number.isNaN(key))
  const compare = (a: string | number, b: string | number) => (typeof a === 'string' ? (collator ??= new Intl.Collator(undefined, { numeric: true })).compare(a, String(b)) : Number(a > Number(b)) - Number(a < Number(b)))
  return rows.map((row) => ({ row, key: keyFor(row) }))
    .sort((a, b) => missing(a.key) - missing(b.key) || (down ? -1 : 1) * compare(a.key ?? 0, b.key ?? 0))
    .map(({ row }) => row)
}
