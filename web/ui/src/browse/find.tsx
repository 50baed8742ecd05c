// The documents of one collection: a query, a page of its results, and how it ran.

import { useState } from 'preact/hooks'
import { getKV } from '../api'
import { beginning, count, counted, visible } from '../format'
import { Card, Problem, useData } from '../parts'
import { useChange } from '../store'
import { askKV, Field, Pager, Reasons, useWriting } from './ask'
import { collectionPath, documentsLink, NewDocument, OneDocument, type Finding } from './document'
import { Explained, type Explanation } from './explain'
import { member, members } from './json'

const pageDocuments = 20

function query({ filter = '', sort = '', projection = '' }: Finding, more: Record<string, string> = {}) {
  const all = { filter: filter.trim(), sort: sort.trim(), projection: projection.trim(), limit: String(pageDocuments), ...more }
  return new URLSearchParams(Object.entries(all).filter(([, value]) => value !== ''))
}

async function find(view: Finding, signal: AbortSignal) {
  const path = `${collectionPath(view.collection)}?${query(view, { cursor: view.cursor ?? '', exact: 'true' })}`
  const parts = members(await (await askKV(path, { signal })).text())
  const [documents, cursor] = ['documents', 'cursor'].map((name) => parts.find((p) => p.name === name)?.text)
  return { data: {
    documents: members(documents!).map(({ text }) => ({ id: member(text, '_id'), fields: members(text).filter((f) => f.name !== '_id') })),
    cursor: cursor && JSON.parse(cursor) as string,
  } }
}

export function Find({ view, total, onChange }: { view: Finding; total?: number; onChange(): void }) {
  const [turn, setTurn] = useState(0)
  const [inserting, setInserting] = useState(false)
  const refusal = useWriting()
  const refresh = () => {
    setTurn((n) => n + 1)
    onChange()
  }
  const { collection, filter, sort, projection, cursor, id } = view
  const asked = JSON.stringify([filter, sort, projection])
  return (
    <>
      <Card title={`Documents in ${collection}`}
        aside={<button type="button" disabled={refusal !== ''} onClick={() => setInserting(true)}>New document</button>}>
        <QueryForm view={view} onAgain={refresh} />
        <Reasons all={[refusal]} />
        {view.explain && <Explain key={`${asked} ${turn}`} view={view} />}
      </Card>
      {inserting && <NewDocument collection={collection} onClose={() => { setInserting(false); refresh() }} />}
      <div class={id === undefined ? undefined : 'browsing'}>
        {id !== undefined && <OneDocument key={id} view={view} turn={turn} onChange={refresh} />}
        <Results key={`${asked} ${cursor}`} view={view} turn={turn} total={total} />
      </div>
    </>
  )
}

function QueryForm({ view, onAgain }: { view: Finding; onAgain(): void }) {
  const given = { filter: view.filter ?? '', sort: view.sort ?? '', projection: view.projection ?? '' }
  const [typed, setTyped] = useState(given)
  useChange(JSON.stringify(given), () => setTyped(given))
  const run = (explain?: string) => {
    const link = documentsLink({ collection: view.collection, ...typed, explain })
    return link === location.hash ? onAgain() : location.assign(link)
  }
  const field = (name: keyof typeof given, label: string, hint: string) => (
    <Field label={label} hint={hint} value={typed[name]} set={(text) => setTyped((t) => ({ ...t, [name]: text }))} />
  )
  return (
    <form class="search-data finding" role="search" onSubmit={(e) => { e.preventDefault(); run() }}>
      {field('filter', 'Filter', '{age: {$gt: 30}}')}
      {field('sort', 'Sort', '-age,name')}
      {field('projection', 'Projection', 'name,age')}
      <button type="submit" class="primary">Find</button>
      <button type="button" onClick={() => run('1')}>Explain</button>
    </form>
  )
}

function Explain({ view }: { view: Finding }) {
  const { data, error } = useData('explain', (signal) => getKV<Explanation>(`${collectionPath(view.collection)}/_explain?${query(view)}`, signal))
  return data ? <Explained explanation={data} collection={view.collection} /> : <Problem error={error} />
}

const [fieldsMax, fieldLengthMax] = [12, 100]

function Results({ view, turn, total }: { view: Finding; turn: number; total?: number }) {
  const { data, error, loading } = useData(`find ${turn}`, (signal) => find(view, signal))
  const page = (cursor?: string) => documentsLink({ ...view, cursor, id: undefined, explain: undefined })
  const of = !view.filter && total !== undefined ? ` of ${count(total)}` : data?.cursor ? ', and more follow' : ''
  return (
    <Card title="Results" class="key-list" aside={loading ? <span class="spinner" role="status" aria-label="Searching" />
      : data && <span class="note" role="status">{of.startsWith(' of') ? data.documents.length : counted(data.documents.length, 'document')}{of}</span>}>
      <Problem error={error} />
      {data?.documents.length === 0 && <p class="empty">{view.filter ? 'No document matches this filter.' : 'There are no documents here.'}</p>}
      <ul class="documents keyspaces" aria-label="Documents">
        {!error && data?.documents.map(({ id, fields }, i) => (
          <li key={i}>
            {id === undefined ? <span class="note">without _id</span> : (
              <a href={documentsLink({ ...view, id })} aria-current={id === view.id}><code>{beginning(visible(id), fieldLengthMax)}</code></a>
            )}
            <div>
              {fields.slice(0, fieldsMax).map((f, n) => (
                <code key={n}><span>{beginning(visible(f.name), fieldLengthMax)}:</span> {visible(beginning(f.text, fieldLengthMax))}</code>
              ))}
              {fields.length > fieldsMax && <span class="note">and {count(fields.length - fieldsMax)} more</span>}
            </div>
          </li>
        ))}
      </ul>
      <Pager first={view.cursor && page()} next={data?.cursor && page(data.cursor)} />
    </Card>
  )
}
