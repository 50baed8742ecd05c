// The messages or dead letters of a topic, newest first: a live tail, or a page of older ones.

import { useEffect, useRef, useState } from 'preact/hooks'
import { count, formatNumber, labelPair, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { download, Long, Problem } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { TopicAction } from './action'
import { follow, hexDump, isID, link, pageSize, precedes, previousID, publish, readPage, revived, type Message, type Page, type Topic } from './api'

const tailMs = 1000

export function Messages({ topic, parameters }: { topic: Topic; parameters: URLSearchParams }) {
  const deadLetter = topic.settings?.dead_letter
  const dead = parameters.get('show') === 'dead' && deadLetter !== undefined
  const here = { topic: topic.name, group: parameters.get('group') ?? undefined }
  const [upto, from] = [parameters.get('upto') ?? '', parameters.get('from') ?? '']
  const source = dead ? deadLetter : topic.name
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
        {dead && Boolean(topic.dead_letters) && <span class="note">in the topic <a href={link({ topic: source })}>{visible(source)}</a></span>}
      </header>
      {dead && !topic.dead_letters ? <p class="empty">There are no dead letters.</p> : (
        <Reader key={source} topic={source} upto={isID(upto) ? upto : ''} from={from} to={(place) => link({ ...here, show: dead ? 'dead' : '', ...place })} />
      )}
    </section>
  )
}

// A Reader shows the page that ends with the id upto, or the one after the place from, or else the tail.
interface ReaderProps { topic: string; upto: string; from: string; to(place: { upto?: string; from?: string }): string }

function Reader({ topic, upto, from, to }: ReaderProps) {
  const live = upto === '' && from === ''
  const tail = useRef<Page | undefined>(undefined)
  const { data, error } = useData(`${upto} ${from}`, async (signal) => {
    if (live) return { data: (tail.current = await follow(topic, tail.current, signal)) }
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
      {data.messages.toReversed().map((m) => <MessageRow key={m.id} message={m} />)}
    </>
  )
}

const timeMax = 8e15 // Redis clients may choose ids beyond all dates

function MessageRow({ message: m }: { message: Message }) {
  const [utc] = useUTC()
  const [sent, setSent] = useState(false)
  const ms = Number(m.id.split('-')[0])
  const original = revived(m)
  return (
    <article class="message" aria-label={m.id}>
      <header>
        <code>{m.id}</code>
        <span class="note">{ms < timeMax && formatTime(ms, utc)} {sent && <em class="state up" role="status">published again</em>}</span>
        {original && (
          <TopicAction name="Publish again" verb="Publish message" act={() => publish(original.topic, original.content)} onDone={() => setSent(true)}
            question={`All groups of ${original.topic} get it as a new message, also those that have processed it. This dead letter stays.`} />
        )}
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
