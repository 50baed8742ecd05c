// One key: what is known of it, its value by type, and the buttons that change it.

import { useEffect, useMemo, useState } from 'preact/hooks'
import { lasting } from '../../shared/duration'
import { count, counted, formatNumber, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Long, Problem, Warnings } from '../../shared/parts'
import { useUTC } from '../../shared/store'
import { toSecond } from '../../shared/time'
import { versionsLink } from '../../system/regions/versions'
import { named, Pager, Reasons, useArrival, useWriting } from './ask'
import { dump, escape, ofBase64, toText, unescape, type Bytes } from './bytes'
import { Change, elementWords, type Wish } from './edits'
import { indented, isContainer } from './json'
import { downloadLink, keysLink, kindName, showKey, sizeText, type Element, type Shown, type View } from './source'

export function remaining(expires: string | number): string {
  const seconds = Math.ceil((new Date(expires).getTime() - Date.now()) / 1000)
  return seconds > 0 ? `in ${lasting(seconds)}` : 'now'
}

const [expiryWaitMin, expiryWaitMax] = [1000, 86400e3]

// useExpiry loads a key again when it or one of its fields is due, and reports whether the key has expired.
// The server decides that, since the browser's clock may differ and a client may have renewed the key.
function useExpiry(shown: Shown | null | undefined, again: () => void, onGone: () => void): boolean {
  const [due, setDue] = useState(false)
  useEffect(() => {
    if (shown === null && due) onGone()
    if (!shown) return
    setDue(false)
    const ofKey = shown.expires ? Date.parse(shown.expires) : Infinity
    const next = Math.min(ofKey, ...(shown.elements ?? []).map((e) => e.expires ?? Infinity))
    if (next - Date.now() > expiryWaitMax) return
    const timer = setTimeout(() => {
      setDue(next === ofKey)
      again()
    }, Math.max(next - Date.now(), expiryWaitMin))
    return () => clearTimeout(timer)
  }, [shown])
  return due
}

export function Key({ view, turn, onChange }: { view: View; turn: number; onChange(): void }) {
  const { data, warnings, error, again } = useData(`${turn} ${view.from}`, (signal) => showKey(view, signal))
  const expired = useExpiry(data, again, onChange)
  // A wish keeps the key as it was shown, which is the condition of the change.
  const [wish, setWish] = useState<Wish>()
  const heading = useArrival<HTMLHeadingElement>()
  const list = keysLink({ ...view, key: undefined, from: undefined })
  const closed = (done: boolean) => {
    if (done && wish?.op === 'delete') location.assign(list)
    setWish(undefined)
    onChange()
  }
  return (
    <section class="card stored" aria-label="Key">
      <header>
        <h2 ref={heading} tabIndex={-1}><Long text={view.key || '""'} /></h2>
        <a href={list}>Close</a>
      </header>
      <Problem error={error} />
      <Warnings all={warnings} />
      {data === null && <p class="empty">{expired ? 'This key has expired.' : 'There is no such key. It may have expired, or somebody has deleted it.'}</p>}
      {data && <Content view={view} shown={data} onWish={(op, element) => setWish({ op, element, shown: data })} />}
      {wish && <Change view={view} wish={wish} onClose={closed} />}
    </section>
  )
}

type OnWish = (op: Wish['op'], element?: Element) => void

function Content({ view, shown, onWish }: { view: View; shown: Shown; onWish: OnWish }) {
  const scope = useWriting()
  const { refusals, type } = shown
  const button = (op: Wish['op'], text: string, refusal?: string) => (
    <button type="button" class={op === 'delete' ? 'danger' : undefined} disabled={Boolean(scope || refusal)} onClick={() => onWish(op)}>{text}</button>
  )
  return (
    <>
      <Traits view={view} shown={shown} />
      <div class="toolbar">
        {type === 'string' ? button('set', 'Edit', refusals.set) : button('add_element', `Add ${elementWords[type].one}`, refusals.set)}
        {button('expire', 'Set expiry', refusals.expire)}
        {button('delete', 'Delete', refusals.delete)}
        {type === 'string' && <a class="button" href={downloadLink(view.space!, view.key!)} download={named(view.key!)}>Download</a>}
      </div>
      <Reasons all={scope ? [scope] : [refusals.set, refusals.expire, refusals.delete]} />
      {type === 'string' ? <Value shown={shown} /> : <>
        <Elements shown={shown} onWish={scope || refusals.set ? undefined : onWish} />
        <Pager first={view.from && keysLink({ ...view, from: undefined })} next={shown.next && keysLink({ ...view, from: shown.next })} />
      </>}
    </>
  )
}

function Traits({ view, shown: { type, size, expires, content_type, etcd, concurrent } }: { view: View; shown: Shown }) {
  const [utc] = useUTC()
  const rows = Object.entries({
    Type: kindName(type), Size: sizeText(type, size), 'Content type': content_type,
    Expires: expires ? `${toSecond(utc)(expires)}, ${remaining(expires)}` : 'never',
    ...(etcd && {
      Revision: String(etcd.revision), 'Created at revision': String(etcd.created), Version: String(etcd.version),
      Lease: etcd.lease ? `${etcd.lease}, granted for ${lasting(etcd.lease_ttl ?? 0)}` : 'none',
    }),
  })
  const name = toText(unescape(view.key!))
  const versions = concurrent ? counted(concurrent, 'hidden concurrent value') : 'no hidden value'
  return (
    <dl class="traits">
      {rows.map(([trait, text]) => text && <div key={trait}><dt>{trait}</dt><dd>{visible(text)}</dd></div>)}
      {concurrent !== undefined && (
        <div><dt>Versions</dt><dd>{name === undefined ? versions : <a href={versionsLink(view.space!, name)}>{versions}</a>}</dd></div>
      )}
    </dl>
  )
}

const dumpBytesMax = 16 << 10

// forms returns the ways to show bytes, the best first.
function forms(bytes: Bytes, cut: boolean): Record<string, () => string> {
  const text = toText(bytes, cut)
  const readable = text !== undefined && !/[\0-\x08\x0e-\x1a]/.test(text)
  const hex = () => dump(bytes.slice(0, dumpBytesMax), innerWidth < 700 ? 8 : 16)
  if (!readable) return { Hex: hex, Escaped: () => escape(bytes, true) }
  return { ...(!cut && isContainer(text) && { JSON: () => visible(indented(text)) }), Text: () => visible(text), Hex: hex }
}

function Value({ shown }: { shown: Shown }) {
  const [wanted, setWanted] = useState('')
  const bytes = useMemo(() => ofBase64(shown.value64), [shown.value64])
  const all = useMemo(() => forms(bytes, bytes.length < shown.size), [bytes, shown.size])
  const form = wanted in all ? wanted : Object.keys(all)[0]!
  const text = useMemo(all[form]!, [all, form])
  const length = form === 'Hex' ? Math.min(bytes.length, dumpBytesMax) : bytes.length
  if (shown.size === 0) return <p class="empty">The value is empty.</p>
  return (
    <>
      <div class="toolbar slim">
        <div class="tabs" role="group" aria-label="Show as">
          {Object.keys(all).map((f) => <button key={f} type="button" aria-pressed={f === form} onClick={() => setWanted(f)}>{f}</button>)}
        </div>
        {length < shown.size && (
          <span class="warning">This is the first {formatNumber(length, 'bytes')} of {formatNumber(shown.size, 'bytes')}. The download has all.</span>
        )}
      </div>
      <pre class={form === 'Hex' ? 'json' : 'json folded'} tabIndex={0} role="region" aria-label="Value">{text}</pre>
    </>
  )
}

const shownText = (base64?: string) => escape(ofBase64(base64)) || '""'

function valueText({ value64, fields64 }: Element): string {
  return fields64?.map((f, i) => (i === 0 ? '' : i % 2 ? ': ' : ', ') + shownText(f)).join('') ?? shownText(value64)
}

function Elements({ shown: { type, size, elements = [] }, onWish }: { shown: Shown; onWish?: OnWish }) {
  const words = elementWords[type]
  const when = toSecond(useUTC()[0])
  if (elements.length === 0) return <p class="empty">This page has no elements.</p>
  return (
    <>
      <div class="scroll" tabIndex={0} role="region" aria-label="Elements">
        <table class="result wrapped elements">
          <thead><tr><th>{words.name}</th>{words.value && <th>{words.value}</th>}{onWish && <th><span class="unseen">Change</span></th>}</tr></thead>
          <tbody>
            {elements.map((e, i) => {
              const name = shownText(e.name64)
              const button = (op: Wish['op'], text: string) => (
                <button type="button" class="link" aria-label={`${text} ${named(name)}`} onClick={() => onWish!(op, e)}>{text}</button>
              )
              return (
                <tr key={`${i} ${name}`}>
                  <td class={type === 'list' || type === 'stream' ? 'when' : undefined}><Long text={name} /></td>
                  {words.value && <td><Long text={valueText(e)} />{e.expires && <div class="note">expires {when(e.expires)}, {remaining(e.expires)}</div>}</td>}
                  {(onWish || e.cut) && (
                    <td class="number">
                      {e.cut ? <em class="state suspect">cut</em> : <>{words.changes && button('set_element', 'Edit')} {button('delete_element', 'Remove')}</>}
                    </td>
                  )}
                </tr>
              )
            })}
          </tbody>
        </table>
      </div>
      <p class="note">
        {elements.length < size && `This page has ${count(elements.length)} of ${sizeText(type, size)}. `}
        {type === 'stream' && 'The newest entry is first. '}
        {elements.some((e) => e.cut) && 'Elements are cut at 16 KiB. A Redis client reads and changes longer ones.'}
      </p>
    </>
  )
}
