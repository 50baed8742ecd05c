// The line on the storage page that says how old the last backup is.

import { get } from '../../shared/api'
import { lasting } from '../../shared/duration'
import { formatNumber } from '../../shared/format'
import type { Remark } from './health'
import { useData } from '../../shared/load'

export interface BackupStatus {
  to: string
  last?: { name: string; bytes: number }
  ageSeconds?: number
  overdueSeconds?: number
  running: boolean
  doneBytes?: number
  totalBytes?: number
  error?: string
  warnings?: string[]
}

// lateSeconds is how long a backup may be due before that is worth a warning.
const lateSeconds = 600

export function backupRemark(s: BackupStatus): Remark {
  if (s.to === '') return { state: 'warn', text: 'This server makes no backups of its own: set backup.to, and restart it.' }
  const late = !s.running && (s.overdueSeconds ?? 0) > lateSeconds
  const sentences = [
    s.last ? `The last good backup is ${lasting(s.ageSeconds ?? 0)} old: ${formatNumber(s.last.bytes, 'bytes')} in ${s.to}.` : `No good backup is known in ${s.to}.`,
    s.running && `One is running: ${formatNumber(s.doneBytes ?? 0, 'bytes')} of ${formatNumber(s.totalBytes ?? 0, 'bytes')}.`,
    late && `The next has been due for ${lasting(s.overdueSeconds ?? 0)}.`,
    ...(s.warnings ?? []).map((warning) => `Newest backup: ${warning}.`),
    s.error && `Error: ${s.error}`,
  ]
  return { state: s.error || s.warnings ? 'bad' : late || !s.last ? 'warn' : 'good', text: sentences.filter(Boolean).join(' ') }
}

export function BackupLine() {
  const { data, error } = useData('backup', (signal) => get<BackupStatus>('status/backup', {}, signal), 10000)
  if (error) return <li class="warn">The age of the last backup is not known: {error.message}</li>
  if (!data) return null
  const { state, text } = backupRemark(data)
  return <li class={state}>{text}</li>
}
