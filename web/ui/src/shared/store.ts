// What a browser remembers: settings, history, favourites.

import { useEffect, useRef, useState } from 'preact/hooks'

const prefix = 'varve.'

function load<T>(name: string, otherwise: T): T {
  try {
    const text = localStorage.getItem(prefix + name)
    return text === null ? otherwise : (JSON.parse(text) as T)
  } catch {
    return otherwise // storage may be forbidden or hold something else
  }
}

const listeners = new Map<string, Set<() => void>>()

export function save<T>(name: string, value: T) {
  try {
    localStorage.setItem(prefix + name, JSON.stringify(value))
  } catch {
    // It lasts as long as the page.
  }
  memory.set(name, value)
  listeners.get(name)?.forEach((f) => f())
}

const memory = new Map<string, unknown>()

export function current<T>(name: string, otherwise: T): T {
  if (!memory.has(name)) memory.set(name, load(name, otherwise))
  return memory.get(name) as T
}

// useStored is a state that all parts of the page share and the browser keeps.
export function useStored<T>(name: string, otherwise: T): [T, (value: T) => void] {
  const [value, setValue] = useState<T>(() => current(name, otherwise))
  useEffect(() => {
    const changed = () => setValue(current(name, otherwise))
    if (!listeners.has(name)) listeners.set(name, new Set())
    listeners.get(name)!.add(changed)
    changed() // An effect runs after the paint, and the value may have changed since the first draw.
    return () => {
      listeners.get(name)!.delete(changed)
    }
  }, [name])
  return [value, (v: T) => save(name, v)]
}

// useChange acts when a value is another than before. An effect would act at the start,
// too: after the first paint, when somebody may have typed already.
export function useChange(value: unknown, act: () => void) {
  const last = useRef(value)
  useEffect(() => {
    if (last.current === value) return
    last.current = value
    act()
  }, [value])
}

const historyMax = 100

// remember puts an expression at the top of the history.
export function remember(expr: string) {
  const all = current<string[]>('history', [])
  save('history', [expr, ...all.filter((e) => e !== expr)].slice(0, historyMax))
}

// forget takes an expression out of the history, or all of them.
export function forget(expr?: string) {
  save('history', expr === undefined ? [] : current<string[]>('history', []).filter((e) => e !== expr))
}

export type Theme = 'system' | 'light' | 'dark'

// useTheme also draws its component again when the system turns light or dark.
export function useTheme(): [Theme, (theme: Theme) => void] {
  const [, setDark] = useState(() => isDark('system'))
  useEffect(() => {
    const system = matchMedia('(prefers-color-scheme: dark)')
    const changed = () => setDark(system.matches)
    system.addEventListener('change', changed)
    return () => system.removeEventListener('change', changed)
  }, [])
  return useStored<Theme>('theme', 'system')
}

export const useUTC = () => useStored<boolean>('utc', false)
export const isUTC = () => current('utc', false)

// dark reports whether the page is dark now.
export function isDark(theme: Theme): boolean {
  return theme === 'dark' || (theme === 'system' && matchMedia('(prefers-color-scheme: dark)').matches)
}
