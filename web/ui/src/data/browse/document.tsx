// One document, and the dialogs that insert, change and delete it. It stays text all the way, so each value keeps its type.

import { useState } from 'preact/hooks'
import { Ask } from '../../shared/action'
import { ApiError } from '../../shared/api'
import { Conflict, hasStatus, Mistake } from '../../shared/form'
import { beginning, count, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { download, Long, Problem } from '../../shared/parts'
import { formatRoute } from '../../shared/route'
import { askKV, Field, named, Reasons, useArrival, useWriting } from './ask'
import { indented, member } from './json'

// A Finding is the state of the documents page. Its id is JSON.
export interface Finding {
  collection: string; filter?: string; sort?: string; projection?: string; cursor?: string; id?: string; explain?: string
  pipeline?: string // takes the place of filter, sort and projection
}

export const documentsLink = (view: Finding) =>
  formatRoute('documents', new URLSearchParams(Object.entries(view).filter(([, value]) => value)))

export const collectionPath = (collection: string) => `docs/${encodeURIComponent(collection)}`

// askQuery sends the query or the pipeline of a view to a route of its collection. Empty parameters are left out.
export function askQuery(view: Finding, route: string, more: Record<string, string>, signal: AbortSignal) {
  const { collection, pipeline, filter = '', sort = '', projection = '' } = view
  const all = pipeline ? more : { filter: filter.trim(), sort: sort.trim(), projection: projection.trim(), ...more }
  const query = new URLSearchParams(Object.entries(all).filter(([, value]) => value !== ''))
  return askKV(`${collectionPath(collection)}/${route}?${query}`, pipeline ? { method: 'POST', body: pipeline, signal } : { signal })
}

// idSegment writes an id so that the server cannot take a number for a string.
export function idSegment(id: string): string {
  if (/^-?\d+$/.test(id)) return `{"$numberLong":"${id}"}`
  return /^-?\d/.test(id) ? `{"$numberDouble":"${id}"}` : id
}

const documentPath = ({ collection, id = '' }: Finding) => `${collectionPath(collection)}/${encodeURIComponent(idSegment(id))}`

interface Stored { text: string; etag: string; refusal?: string }

const shownLengthMax = 256 << 10

async function load(view: Finding, signal: AbortSignal): Promise<{ data: Stored | null }> {
  try {
    const response = await askKV(`${documentPath(view)}?exact=true`, { signal, cache: 'no-store' })
    const text = await response.text()
    // The server reads true, false and null as strings first.
    if (/^[a-z]/.test(view.id!) && member(text, '_id') !== view.id) throw new ApiError(`A string hides this _id: ${view.id}`, 'conflict', 409)
    const cut = text.length > shownLengthMax ? 'only the beginning of the document is shown, and saving that would lose the rest' : undefined
    return { data: { text, etag: response.headers.get('ETag')!, refusal: response.headers.get('Varve-Warning') ?? cut } }
  } catch (e) {
    if (e instanceof ApiError && e.status === 404) return { data: null }
    throw e
  }
}

// Within JSON's strings, the escapes of visible mean the characters that they replace.
const shownText = ({ text }: Stored) => visible(text.length > shownLengthMax ? beginning(text, shownLengthMax) : indented(text))

export function OneDocument({ view, turn, onChange }: { view: Finding; turn: number; onChange(): void }) {
  const { data, error, old } = useData(`document ${turn}`, (signal) => load(view, signal))
  const [wish, setWish] = useState<{ deletes: boolean; stored: Stored }>()
  const heading = useArrival<HTMLHeadingElement>()
  const scope = useWriting()
  const list = documentsLink({ ...view, id: undefined })
  const closed = (done: boolean) => {
    if (done && wish?.deletes) location.assign(list)
    setWish(undefined)
    onChange()
  }
  return (
    <section class="card stored" aria-label="Document">
      <header><h2 ref={heading} tabIndex={-1}><Long text={view.id!.replace(/^\{"\$oid":"(\w+)"\}$/, '$1')} /></h2><a href={list}>Close</a></header>
      <Problem error={error} />
      {data === null && <p class="empty">There is no such document. Somebody may have deleted it.</p>}
      {data && <>
        <div class="toolbar">
          <button type="button" disabled={Boolean(scope || data.refusal)} onClick={() => setWish({ deletes: false, stored: data })}>Edit</button>
          <button type="button" class="danger" disabled={scope !== ''} onClick={() => setWish({ deletes: true, stored: data })}>Delete</button>
          <button type="button" disabled={old} onClick={() => download('document.json', 'application/json', data.text)}>Download</button>
        </div>
        <Reasons all={[scope || data.refusal]} />
        {data.text.length > shownLengthMax && (
          <p class="warning">These are the first {count(shownLengthMax)} of {count(data.text.length)} characters. The download has all.</p>
        )}
        <pre class="json folded" tabIndex={0} role="region" aria-label="JSON">{shownText(data)}</pre>
      </>}
      {wish && <ChangeDocument view={view} {...wish} onClose={closed} />}
    </section>
  )
}

const types = <p class="note">Types that JSON lacks: {'{"$numberLong": "5"}, {"$date": "2026-01-31T19:40:00Z"}, {"$oid": "…"}'}.</p>

function ChangeDocument({ view, deletes, stored, onClose }: { view: Finding; deletes: boolean; stored: Stored; onClose(done: boolean): void }) {
  const [text, setText] = useState(() => shownText(stored))
  const which = `the document ${named(view.id!)} in ${named(view.collection)}`
  const send = (method: string, body?: string) => async () => {
    await askKV(documentPath(view), { method, body, headers: { 'If-Match': stored.etag } }).catch(async (e) => {
      if (!hasStatus(e, 412)) throw e
      // An attempt whose response was lost has changed the document too.
      const { data: now } = await load(view, AbortSignal.timeout(30_000))
      const done = body === undefined ? !now : now && shownText(now) === visible(indented(body))
      if (done) return
      throw new Conflict(now ? 'Somebody has changed the document in the meantime.' : 'Somebody has deleted the document. Replacing it anyway creates it again.')
    })
  }
  const force = (method: string, body?: string) => () => askKV(documentPath(view), { method, body })
  if (deletes) {
    return <Ask title="Delete the document" question={`Delete ${which}?`} verb="Delete permanently" danger act={send('DELETE')}
      anyway={force('DELETE')} onClose={onClose} />
  }
  return (
    <Ask review title="Edit the document" question={`Replace ${which}?`} verb="Replace" act={send('PUT', text)} anyway={force('PUT', text)} onClose={onClose}>
      <Field label="Document" value={text} set={setText} rows={16} required />
      {types}
    </Ask>
  )
}

// newObjectID has the time first, as those of the server, so that documents stay in the order of their insertion.
function newObjectID(): string {
  const random = [...crypto.getRandomValues(new Uint8Array(8))].map((byte) => byte.toString(16).padStart(2, '0'))
  return `{"$oid":"${Math.floor(Date.now() / 1000).toString(16)}${random.join('')}"}`
}

// namesID reports whether a document, whose names need no quotes, has an _id of its own.
export function namesID(text: string): boolean {
  let depth = 0
  for (const [token] of text.matchAll(/(?<=[{,]\s*)(["']?)_id\1\s*:|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[{}]/g)) {
    if (token.endsWith(':') && depth === 1) return true
    if (token === '{') depth++
    if (token === '}') depth--
  }
  return false
}

export function NewDocument({ collection: first, onClose }: { collection: string; onClose(): void }) {
  const [collection, setCollection] = useState(first)
  const [text, setText] = useState('')
  // With an _id from the browser, a second attempt after a lost response stores the same document.
  const [ownID] = useState(newObjectID)
  const insert = async () => {
    if (!text.trim().startsWith('{')) throw new Mistake('a document must be a JSON object')
    let id: string | undefined = ownID
    if (namesID(text)) id = member(await (await askKV(collectionPath(collection), { method: 'POST', body: text })).text(), '_id')
    else await askKV(documentPath({ collection, id }), { method: 'PUT', body: text })
    location.assign(documentsLink({ collection, id }))
  }
  return (
    <Ask review title="New document" question={`Insert this document into ${named(collection)}?`} verb="Insert" act={insert} onClose={onClose}>
      <Field label="Document" value={text} set={setText} rows={12} hint='{"name": "Ada"}' required />
      {types}
      <Field label="In collection" value={collection} set={setCollection} hint="a new name creates one" required />
    </Ask>
  )
}
