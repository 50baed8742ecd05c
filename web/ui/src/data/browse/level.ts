// One level of the tree of keys. The server counts in short steps, and the page adds them up.

import { useRef, useState } from 'preact/hooks'
import { count, counted, formatNumber, percentage } from '../../shared/format'
import { useData } from '../../shared/load'
import { escape, ofBase64, toParameter, unescape } from './bytes'
import { load, path, type Row } from './source'

// A Name is a group or a key. It has a row while it stands for one key.
export interface Name { name64: string; group?: boolean; keys: number; bytes: number; row?: Row }
// A Level is partial while it has a next. Its keys and bytes include those behind its last name.
export interface Level {
  names: Name[]; keys: number; bytes: number; measure?: 'memory' | 'stored'; next?: string; searched?: number; warnings: string[]
}
export interface Search { space: string; prefix: string; separators: string; match?: string; type?: string; from?: string; limit: number }

export const usualSeparators = ':/'

export const nameText = (name: Name) => escape(ofBase64(name.name64))

// addStep keeps the first names in the server's order: groups before keys, and both by their bytes.
export function addStep(sum: Level | undefined, step: Level, limit: number): Level {
  const all = new Map<string, Name>()
  for (const name of [...sum?.names ?? [], ...step.names]) {
    const place = (name.group ? '0' : '1') + atob(name.name64)
    const met = all.get(place)
    all.set(place, met ? { ...met, keys: met.keys + name.keys, bytes: met.bytes + name.bytes, row: undefined } : name)
  }
  return {
    ...step, names: [...all.keys()].sort().slice(0, limit).map((place) => all.get(place)!),
    keys: step.keys + (sum?.keys ?? 0), bytes: step.bytes + (sum?.bytes ?? 0), warnings: [...new Set([...sum?.warnings ?? [], ...step.warnings])],
  }
}

export const unlisted = (level: Level) => level.names.reduce((n, name) => n - name.keys, level.keys)

export const atLeast = (level: Level) => (level.next ? 'at least ' : '')

export function totalText(level: Level): string {
  const size = level.measure ? `, ${formatNumber(level.bytes, 'bytes')}${level.measure === 'memory' ? ' of memory' : ''}` : ''
  return atLeast(level) + counted(level.keys, 'key') + size
}

export const partialText = ({ searched, keys }: Level) => 'The counts are partial, and names may be missing: ' +
  (searched === undefined ? `the search has found ${count(keys)} so far.` : `the search has read ${percentage(searched)} of the keys.`)

// In a pattern \\ stays as it is, and so matches a backslash.
export const patternBytes = (text: string) => unescape(text.replaceAll('\\\\', '\\\\\\\\'))

async function loadStep(search: Search, after: string, signal: AbortSignal): Promise<Level> {
  const { space, prefix, separators, match = '', type = '', from, limit } = search
  const query = `prefix=${toParameter(unescape(prefix))}&match=${toParameter(patternBytes(match))}` +
    `${from === undefined ? '' : `&from=${toParameter(unescape(from))}`}&${new URLSearchParams({ separators, type, after, limit: String(limit) })}`
  const { data, warnings } = await load<Level & { warning?: string }>(`${path(space)}?${query}`, signal)
  if (data.warning) warnings.push(data.warning)
  return { ...data, warnings }
}

// A count pauses after so many milliseconds. It reads less from a disk.
const countMillis = (level: Level) => (level.measure === 'memory' ? 10000 : 2000)

export interface Counting { level?: Level; error?: Error; busy: boolean; further(): void }

// useLevel counts anew at each turn, and shows the earlier count meanwhile. The search of a component never changes.
export function useLevel(search: Search, turn: number): Counting {
  const [shown, setShown] = useState<Level>()
  const paused = useRef<Level | undefined>(undefined) // the count that the next load goes on with
  const { error, loading, again } = useData(String(turn), async (signal) => {
    let level = paused.current
    paused.current = undefined
    const quietly = !level && shown !== undefined
    const start = Date.now()
    for (let busy = true; busy;) {
      level = addStep(level, await loadStep(search, level?.next ?? '', signal), search.limit)
      signal.throwIfAborted()
      busy = level.next !== undefined && Date.now() - start < countMillis(level)
      if (!busy || !quietly) setShown(level)
    }
    return { data: null }
  })
  const further = () => {
    paused.current = shown
    again()
  }
  return { level: shown, error: loading ? undefined : error, busy: loading, further }
}
