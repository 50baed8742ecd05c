// The form of a new silence, and the list of silences.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { useAccess } from '../shared/access'
import { Action } from '../shared/action'
import type { Labels } from '../shared/api'
import { closing, FormProblem, Mistake, useForm } from '../shared/form'
import { count, counted, labelPair, visible } from '../shared/format'
import { Card } from '../shared/parts'
import { useStored, useUTC } from '../shared/store'
import { toSecond, typedDuration } from '../shared/time'
import { createSilence, expireSilence, extendSilence, newSilence, type Attempt, type Silence } from './alertmanager'
import { compile, equal, matcherText, parseMatchers, parseStart, type Matcher } from '../shared/matchers'
import { sentLabels, type Alert } from '../shared/rules'
import { LabelList, Moment, useFirst } from './shared'

// Silencing is what the forms need from the page: all alerts, and a way to load silences again.
export interface Silencing { alerts: Alert[]; onChanged(): void }

const readDuration = (text: string) => typedDuration(text) ?? 0
const aheadMax = typedDuration('100y')!
const pastMs = 60e3 // a start in this minute counts as now

// matching returns null if the browser cannot tell.
function matching(matchers: Matcher[], alerts: Alert[]): Alert[] | null {
  const test = compile(matchers)
  return test && alerts.filter((a) => Object.keys(sentLabels(a)).length > 0 && test(sentLabels(a)))
}

function findObstacle(matchers: Matcher[] | string, start: number | null, ms: number): string {
  if (typeof matchers === 'string') return matchers
  if (compile(matchers)?.({})) return 'Give a label that the alerts have, such as alertname="DiskFull".'
  if (start === null) return 'Write a start such as now, in 2h, 22:00, tomorrow 02:00 or 2026-01-31 22:00.'
  if (start < Date.now() - pastMs) return 'The start has passed.'
  return endObstacle(start, ms)
}

function endObstacle(from: number, ms: number): string {
  if (ms <= 0) return 'Write a duration such as 30m, 2h or 1d.'
  return from + ms > Date.now() + aheadMax ? 'A silence must end within 100 years.' : ''
}

interface Typed { matchers: string; start: string; duration: string; comment: string }

// Unsent is kept up to date by its form, so that another form can go on with it.
export interface Unsent { from: Labels | string; attempts: Attempt[]; typed?: Typed; omitted?: string[] }

// SilenceForm offers the labels of an alert, or else a field that begins with a text.
export function SilenceForm({ first, alerts, onChanged, onClose }: Silencing & { first: Unsent; onClose(): void }) {
  const unsent = useRef(first).current
  const { from, attempts } = unsent
  const resumed = useRef(unsent.typed !== undefined).current
  const user = useAccess().data?.user ?? ''
  const [utc] = useUTC()
  const [author, setAuthor] = useStored('author', '')
  const [omitted, setOmitted] = useState(unsent.omitted ?? [])
  const untouched = { matchers: typeof from === 'string' ? from : '', start: 'now', duration: '2h', comment: '' }
  const [typed, setTyped] = useState(unsent.typed ?? untouched)
  Object.assign(unsent, { typed, omitted })
  const form = useForm([typed, omitted], { untouched: [untouched, []] })
  const { cancel, onKeyDown } = closing(form, onClose)
  const element = useRef<HTMLFormElement>(null)
  useEffect(() => {
    // A form that has moved must not take the focus from the search that has moved it.
    if (!resumed || document.activeElement === document.body) element.current?.querySelector<HTMLElement>('input:not([type])')?.focus()
  }, [])
  const field = (name: keyof typeof typed) => ({
    value: typed[name], onInput: (e: { currentTarget: HTMLInputElement }) => setTyped({ ...typed, [name]: e.currentTarget.value }),
  })
  const matchers = typeof from === 'string' ? parseMatchers(typed.matchers) : Object.entries(from).filter(([k]) => !omitted.includes(k)).map(equal)
  const [start, ms] = [parseStart(typed.start, Date.now(), utc), readDuration(typed.duration)]
  const obstacle = findObstacle(matchers, start, ms)
  const submit = (e: Event) => {
    e.preventDefault()
    form.save(async () => {
      const silence = newSilence(matchers as Matcher[], parseStart(typed.start, Date.now(), utc)!, ms, { createdBy: author || user, comment: typed.comment })
      attempts.push(silence)
      await createSilence(silence, attempts.slice(0, -1))
      onChanged()
    }, onClose)
  }
  const toggle = (name: string) => setOmitted(omitted.includes(name) ? omitted.filter((other) => other !== name) : [...omitted, name])
  return (
    <form ref={element} class="silence-form" aria-label="New silence" onSubmit={submit} onKeyDown={onKeyDown}>
      <div class="matchers">
        {typeof from === 'string'
          ? <label class="reason">Matchers <input spellcheck={false} autocapitalize="off" placeholder='job="api", env=~"prod.*"' {...field('matchers')} /></label>
          : Object.entries(from).map(([k, v]) => (
            <label key={k}><input type="checkbox" checked={!omitted.includes(k)} onChange={() => toggle(k)} /> <code>{labelPair(k, v)}</code></label>
          ))}
      </div>
      <div>
        <label class="reason">Reason <input required {...field('comment')} /></label>
        <label>Start <input {...field('start')} /></label>
        <label>Duration <input class="short" {...field('duration')} /></label>
        <label>Author <input required={user === ''} placeholder={user} value={author} onInput={(e) => setAuthor(e.currentTarget.value)} /></label>
      </div>
      {obstacle ? <p class="note" role="status">{visible(obstacle)}</p> : <Preview matchers={matchers as Matcher[]} alerts={alerts} start={start!} ms={ms} />}
      <FormProblem form={form} />
      <div>
        <button type="submit" class="primary" disabled={form.saving || obstacle !== ''}>Create silence</button>
        <button type="button" onClick={cancel}>Cancel</button>
      </div>
    </form>
  )
}

function Preview({ matchers, alerts, start, ms }: { matchers: Matcher[]; alerts: Alert[]; start: number; ms: number }) {
  const when = toSecond(useUTC()[0])
  const found = matching(matchers, alerts)
  const [shown, more] = useFirst(found ?? [], 5, 'matching alerts')
  return (
    <section class="preview">
      <p class="note" role="status">
        From {start > Date.now() ? when(start) : 'now'} until {when(start + ms)}.{' '}
        {found ? `It matches ${counted(found.length, 'alert')} now.` : 'The browser cannot read this regular expression, so there is no preview.'}
      </p>
      {shown.map((a) => {
        const { alertname = '', ...labels } = sentLabels(a)
        return <p><b>{visible(alertname)}</b> <em class={`state ${a.state}`}>{a.state}</em> <LabelList labels={labels} /></p>
      })}
      {more}
    </section>
  )
}

export function Silences({ silences, ended, mayWrite, ...silencing }: Silencing & { silences: Silence[]; ended: Silence[]; mayWrite: boolean }) {
  const [shown, more] = useFirst(silences, 10, 'silences')
  const [shownEnded, moreEnded] = useFirst(ended, 10, 'ended silences')
  return (
    <Card title="Silences" class="silences">
      {silences.length === 0 && <p class="note">No silence is active or planned.</p>}
      {shown.map((s) => <SilenceRow key={s.id} silence={s} mayWrite={mayWrite} {...silencing} />)}
      {more}
      {ended.length > 0 && (
        <details class="ended">
          <summary>Ended silences ({count(ended.length)})</summary>
          {shownEnded.map((s) => (
            <div key={s.id} class="alert">
              <div><Matchers silence={s} /><p class="note">ended <Moment at={s.endsAt} /> · {visible(s.createdBy)}: {visible(s.comment)}</p></div>
            </div>
          ))}
          {moreEnded}
        </details>
      )}
    </Card>
  )
}

const Matchers = ({ silence }: { silence: Silence }) => <>{silence.matchers.map((m) => <code class="label">{matcherText(m)}</code>)}</>

function SilenceRow({ silence: s, mayWrite, alerts, onChanged }: Silencing & { silence: Silence; mayWrite: boolean }) {
  const when = toSecond(useUTC()[0])
  const found = useMemo(() => matching(s.matchers, alerts), [s, alerts])
  const which = `the silence of ${s.matchers.map(matcherText).join(', ')}`
  const extend = async ({ longer }: Record<string, string>, attempt: 'first' | 'repeated' | 'anyway') => {
    const ms = readDuration(longer)
    const obstacle = endObstacle(Date.parse(s.endsAt), ms)
    if (obstacle) throw new Mistake(obstacle)
    await extendSilence(s, ms, when, attempt).finally(onChanged)
  }
  return (
    <div class="alert">
      <div>
        <Matchers silence={s} />
        <p class="note">
          {s.status.state === 'pending' && <><em class="state pending">planned</em> from <Moment at={s.startsAt} /> </>}
          until <Moment at={s.endsAt} />{found && ` · matches ${counted(found.length, 'alert')}`} · {visible(s.createdBy)}: {visible(s.comment)}
        </p>
      </div>
      {mayWrite && (
        <div class="actions">
          <Action name="Extend" title="Extend the silence" question={`Extend ${which}?`} verb="Extend silence"
            act={(fields, repeated) => extend(fields, repeated ? 'repeated' : 'first')} anyway={(fields) => extend(fields, 'anyway')}>
            <Longer end={Date.parse(s.endsAt)} />
          </Action>
          <Action name="Expire" title="Expire the silence" verb="Expire silence" danger act={() => expireSilence(s.id)} onDone={onChanged}
            question={`End ${which} now? The alerts that it matches notify again.`} />
        </div>
      )}
    </div>
  )
}

function Longer({ end }: { end: number }) {
  const when = toSecond(useUTC()[0])
  const [text, setText] = useState('2h')
  const ms = readDuration(text)
  return (
    <>
      <label>Longer by <input name="longer" value={text} onFocus={(e) => e.currentTarget.select()} onInput={(e) => setText(e.currentTarget.value)} /></label>
      <p class="note" role="status">{endObstacle(end, ms) || `From its end at ${when(end)}, that is until ${when(end + ms)}.`}</p>
    </>
  )
}
