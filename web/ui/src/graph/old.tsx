// What a panel does while its answers are not those of its latest questions.

import { createContext } from 'preact'
import { useUTC } from '../shared/store'
import { toSecond } from '../shared/time'

// AreOld turns off the buttons that use the answers of a panel.
export const AreOld = createContext(false)

export function OldNote({ askedAt }: { askedAt: number }) {
  const [utc] = useUTC()
  return <p class="warning">This is an old result, from {toSecond(utc)(askedAt)}.</p>
}
