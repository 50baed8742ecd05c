// The messages or dead letters of a topic, newest first: a live tail, or a page of older ones.

import { useEffect, useRef, useState } from 'preact/hooks'
import { hasStatus } from '../../shared/form'
import { count, formatNumber, labelPair, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { download, Long, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { TopicAction } from './action'
import { follow, hexDump, isID, link, originOf, pageSize, path, precedes, previousID, readPage, send, type Message, type Page, type Topic } from './api'

const tailMs = 1000

export function Messages({ topic, parameters, onChanged }: { topic: Topic; parameters: URLSearchParams; onChanged(): void }) {
  const deadLetter = topic.settings?.dead_letter
  const dead = parameters.get('show') === 'dead' && deadLetter !== undefined
  const here = { topic: topic.name, group: parameters.get('group') ?? undefined }
  const [upto, from] = [parameters.get('upto') ?? '', parameters.get('from') ?? '']
  const source = dead ? deadLetter : topic.name
  // This changes when messages go, also with a topic that is deleted and created again.
  const removals = dead ? String(topic.dead_letters) : `${topic.first} ${topic.published - topic.length}`
  // The links to a pending message and to the dead letters lie further up.
  const card = useRef<HTMLElement>(null)
  useEffect(() => { if (dead || upto) card.current!.scrollIntoView({ block: 'nearest' }) }, [dead, upto])
  return (
    <section ref={card} class="card" aria-label={dead ? 'Dead letters' : 'Messages'}>
      <header>
        <h2 class="shown">
          <a href={link(here)} aria-current={!dead}>Messages</a>
          {deadLetter && <a href={link({ ...here, show: 'dead' })} aria-current={dead}>Dead letters ({count(topic.dead_letters ?? 0)})</a>}
        </h2>
        {dead && Boolean(topic.dead_letters) && (
          <span class="note">all of the topic <a href={link({ topic: source })}>{visible(source)}</a>, which other topics may share</span>
        )}
      </header>
      {dead && !topic.dead_letters ? <p class="empty">There are no dead letters.</p> : (
        <Reader key={source} topic={source} upto={isID(upto) ? upto : ''} from={from} removals={removals} onChanged={onChanged}
          to={(place) => link({ ...here, show: dead ? 'dead' : '', ...place })} />
      )}
    </section>
  )
}

// A Reader shows the page that ends with the id upto, or the one after the place from, or else the tail.
interface ReaderProps {
  topic: string; upto: string; from: string; removals: string
  to(place: { upto?: string; from?: string }): string
  onChanged(): void
}

function Reader({ topic, upto, from, removals, to, onChanged }: ReaderProps) {
  const live = upto === '' && from === ''
  const [turn, setTurn] = useState(0)
  // A page that somebody has paused keeps its messages. The tail begins anew, since it only reads what was added.
  const key = `${upto} ${from} ${turn} ${live && removals}`
  const tail = useRef<{ key: string; page: Page } | undefined>(undefined)
  const { data, error } = useData(key, async (signal) => {
    if (live) {
      const page = await follow(topic, tail.current?.key === key ? tail.current.page : undefined, signal)
      tail.current = { key, page }
      return { data: page }
    }
    tail.current = undefined
    const page = await readPage(topic, upto || from, upto ? pageSize : 0, pageSize, signal)
    return { data: { ...page, missed: false, messages: page.messages.filter((m) => upto === '' || !precedes(upto, m.id)) } }
  }, live ? tailMs : 0)
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const [oldest, newest] = [data.messages.at(0)?.id, data.messages.at(-1)?.id]
  const full = data.messages.length === pageSize
  const older = oldest && (from ? from !== 'start' : full)
  return (
    <>
      <div class="toolbar slim">
        <a class="button" href={to(live ? { upto: newest ?? data.next } : {})}>{live ? 'Pause' : 'Follow'}</a>
        {newest && !live && (upto || full) && <a class="button" href={to({ from: newest })}>Newer</a>}
        {older && <a class="button" href={to({ upto: previousID(oldest) })}>Older</a>}
        {from !== 'start' && (full || !live) && <a class="button" href={to({ from: 'start' })}>Oldest</a>}
        <span class="note">{live && !error && <em class="state up">live</em>} Newest first. Reading here consumes nothing.</span>
      </div>
      <Problem error={error} />
      {data.missed && <p class="warning">Some messages were removed before this page could read them.</p>}
      {!oldest && <p class="empty">{live ? 'No messages. New ones appear here.' : from ? 'There are no newer messages.' : 'The topic keeps no messages this old.'}</p>}
      {data.messages.toReversed().map((m) => <MessageRow key={m.id} topic={topic} message={m} onRemoved={() => { setTurn(turn + 1); onChanged() }} />)}
    </>
  )
}

const timeMax = 8e15 // Redis clients may choose ids beyond all dates

function MessageRow({ topic, message: m, onRemoved }: { topic: string; message: Message; onRemoved(): void }) {
  const [utc] = useUTC()
  const ms = Number(m.id.split('-')[0])
  const origin = originOf(m)
  const at = () => `${path(topic)}/messages/${m.id}`
  // The letter is gone after an attempt that has worked without a response.
  const revive = (_: unknown, repeated: boolean) => send('POST', `${at()}/revive`).catch((e) => (repeated && hasStatus(e, 404) ? undefined : Promise.reject(e)))
  return (
    <article class="message" aria-label={m.id}>
      <header>
        <code>{m.id}</code>
        <span class="note">{ms < timeMax && formatTime(ms, utc)}{origin && <> · of the topic {visible(origin)}</>}</span>
        {origin && <>
          <TopicAction name="Publish again" verb="Publish message" act={revive} onDone={onRemoved}
            question={`All groups of ${origin} get ${m.id} as a new message, also those that have processed it. The dead letter is removed.`} />
          <TopicAction name="Remove" verb="Remove permanently" danger act={() => send('DELETE', at())} onDone={onRemoved}
            question={`This removes the dead letter ${m.id} from ${topic}, without publishing it again.`} />
        </>}
      </header>
      {m.data !== undefined && (m.data === '' ? <span class="note">empty</span> : <Long text={m.data} />)}
      {m.data64 !== undefined && <Binary base64={m.data64} />}
      {m.fields && <div class="fields"><Long text={Object.entries(m.fields).map(([name, value]) => labelPair(name, value)).join('  ')} /></div>}
      {m.fields64 && <div class="fields"><Long text={m.fields64.map(([name, value]) => `"${escaped(name)}"="${escaped(value)}"`).join('  ')} /></div>}
    </article>
  )
}

// escaped writes bytes as redis-cli does.
const escaped = (base64: string) => atob(base64).replace(/[^ -~]|["\\]/g, (c) => '\\x' + c.charCodeAt(0).toString(16).padStart(2, '0'))

const [dumpedFirst, dumpedMax] = [64, 4096] // bytes

function Binary({ base64 }: { base64: string }) {
  const [dumped, setDumped] = useState(dumpedFirst)
  const size = Math.floor((base64.replace(/=+$/, '').length * 3) / 4)
  return (
    <>
      <pre class="dump">{hexDump(base64, dumped, innerWidth < 700 ? 8 : 16)}</pre>
      <span class="note">
        binary, {formatNumber(size, 'bytes')}{size > dumped && `; these are the first ${count(dumped)} bytes`}{' '}
        {size > dumped && dumped < dumpedMax && <button type="button" class="link" onClick={() => setDumped(dumpedMax)}>Show more</button>}{' '}
        <button type="button" class="link" onClick={() => download('message.bin', 'application/octet-stream', Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)))}>Download</button>
      </span>
    </>
  )
}
