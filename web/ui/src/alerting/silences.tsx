// The form that silences an alert, and the list of silences.

import { useEffect, useRef, useState } from 'preact/hooks'
import { useAccess } from '../access'
import type { Labels } from '../api'
import { counted, labelPair, visible } from '../format'
import { Card, Problem } from '../parts'
import { useStored } from '../store'
import { parseDuration } from '../time'
import { createSilence, expireSilence, matcherText, type Silence } from './alertmanager'
import type { Alert } from './model'
import { Moment, useFirst } from './shared'

// Silencing is what the form needs from the page: all alerts, and a way to load silences again.
export interface Silencing { alerts: Alert[]; onChanged(): void }

export function SilenceForm({ labels, alerts, onChanged, onClose }: Silencing & { labels: Labels; onClose(): void }) {
  const user = useAccess().data?.user ?? ''
  const [author, setAuthor] = useStored('author', '')
  const [omitted, setOmitted] = useState<string[]>([])
  const [duration, setDuration] = useState('2h')
  const [comment, setComment] = useState('')
  const [sending, setSending] = useState(false)
  const [error, setError] = useState<Error>()
  const first = useRef<HTMLInputElement>(null)
  useEffect(() => first.current?.focus(), [])
  const matchers = Object.entries(labels).filter(([k]) => !omitted.includes(k))
  const ms = parseDuration(duration.replaceAll(' ', ''))
  const obstacle = matchers.length === 0 ? 'Choose at least one label.' : !ms ? 'Write a duration such as 30m, 2h or 1d.' : ''
  const submit = (e: Event) => {
    e.preventDefault()
    setSending(true)
    createSilence(Object.fromEntries(matchers), ms!, author || user, comment).then(() => { onChanged(); onClose() }, setError).finally(() => setSending(false))
  }
  return (
    <form class="silence-form" aria-label="New silence" onSubmit={submit} onKeyDown={(e) => e.key === 'Escape' && onClose()}>
      <div class="matchers">
        {Object.entries(labels).map(([k, v]) => (
          <label key={k}><input type="checkbox" checked={!omitted.includes(k)} onChange={(e) => setOmitted(e.currentTarget.checked ? omitted.filter((other) => other !== k) : [...omitted, k])} /> <code>{labelPair(k, v)}</code></label>
        ))}
      </div>
      <div>
        <label class="reason">Reason <input ref={first} required value={comment} onInput={(e) => setComment(e.currentTarget.value)} /></label>
        <label>Duration <input class="short" value={duration} onInput={(e) => setDuration(e.currentTarget.value)} /></label>
        <label>Author <input required={user === ''} placeholder={user} value={author} onInput={(e) => setAuthor(e.currentTarget.value)} /></label>
      </div>
      <Problem error={error} />
      <div>
        <button type="submit" class="primary" disabled={sending || obstacle !== ''}>Create silence</button>
        <button type="button" onClick={onClose}>Cancel</button>
        <span class="note" role="status">{obstacle || `It matches ${counted(alerts.filter((a) => matchers.every(([k, v]) => a.labels[k] === v)).length, 'alert')} now.`}</span>
      </div>
    </form>
  )
}

export function Silences({ silences, mayWrite, onChanged }: { silences: Silence[]; mayWrite: boolean; onChanged(): void }) {
  const [error, setError] = useState<Error>()
  const [shown, more] = useFirst(silences, 10, 'silences')
  return (
    <Card title="Silences" class="silences">
      <Problem error={error} />
      {shown.map((s) => (
        <div key={s.id} class="alert">
          <div>
            {s.matchers.map((m) => <code class="label">{matcherText(m)}</code>)}
            <p class="note">{s.status.state === 'pending' && <>from <Moment at={s.startsAt} /> </>}until <Moment at={s.endsAt} /> · {visible(s.createdBy)}: {visible(s.comment)}</p>
          </div>
          {mayWrite && <button type="button" onClick={() => void expireSilence(s.id).then(() => { setError(undefined); onChanged() }, setError)}>Expire</button>}
        </div>
      ))}
      {more}
    </Card>
  )
}
