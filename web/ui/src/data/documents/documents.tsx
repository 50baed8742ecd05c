// The documents page: all collections and slow queries, or one collection with its documents and indexes.

import { useState } from 'preact/hooks'
import { ofNode, useAccess } from '../../shared/access'
import { getKV } from '../../shared/api'
import { Reasons, useWriting } from '../browse/ask'
import { NewDocument } from '../browse/document'
import { SlowQueries, type SlowQuery } from '../browse/explain'
import { Find } from '../browse/find'
import { Loading } from '../browse/progress'
import { count, counted, formatNumber, percentage, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Facts, Long, Problem, Warnings } from '../../shared/parts'
import { formatRoute, type Route } from '../../shared/route'
import '../../shared/operate.css'

export interface Index {
  name: string; key: Record<string, unknown>; unique?: boolean; sparse?: boolean; multikey?: boolean
  partialFilterExpression?: unknown; expireAfterSeconds?: number
  state: string; progress: number; error?: string; entries: number; bytes: number; uses: number
}
interface Collection {
  name: string; documents: number; bytes: number; index_bytes: number; indexes: Index[]
  schema?: { version: number; action: string }
  migration?: { version: number; running: boolean; progress: number; rewritten: number; failed: number; error?: string }
}
interface Transfer { kind: string; collection: string; running: boolean; bytes: number; bytes_total?: number; documents: number; failed: number }
interface Overview { default_database: string; unreached: string[]; collections: Collection[]; slow_queries: SlowQuery[]; transfers: Transfer[] }

const collectionsShown = 500
const bytes = (n: number) => formatNumber(n, 'bytes')

// traits names what sets an index apart from a plain one.
export const traits = (i: Index) => [
  i.unique && 'unique', i.sparse && 'sparse', i.multikey && 'on arrays',
  i.partialFilterExpression !== undefined && `only ${JSON.stringify(i.partialFilterExpression)}`,
  i.expireAfterSeconds !== undefined && `expires after ${formatNumber(i.expireAfterSeconds, 'seconds')}`,
].filter(Boolean).join(', ')

export function DocumentsPage({ route }: { route: Route }) {
  const access = useAccess()
  const { data, error, again } = useData(access.data?.wholeNode ? 'documents' : undefined, (signal) => getKV<Overview>('docs', signal), 3000)
  const absent = access.data && ofNode(access.data, 'Documents are')
  if (absent) return <Card title="Collections"><p class="empty">{absent}</p></Card>
  const name = route.parameters.get('collection')
  const chosen = data?.collections.find((c) => c.name === name || c.name === `${data.default_database}.${name}`)
  const view = { ...Object.fromEntries(route.parameters), collection: chosen?.name ?? name ?? '' }
  return (
    <>
      <Problem error={error ?? access.error} />
      {!data && !error && !access.error && <Card title="Documents"><Loading /></Card>}
      {data && data.unreached.length > 0 && <Warnings all={[`The uses and slow queries of ${data.unreached.join(', ')} are missing: no response.`]} />}
      {data && (name === null ? <Stored overview={data} /> : <>
        <p class="way-up"><a href={formatRoute('documents', new URLSearchParams())}>All collections</a></p>
        <Find key={view.collection} view={view} total={chosen?.documents} onChange={again} />
        {chosen && <Indexes collection={chosen} />}
        <SlowQueries list={data.slow_queries.filter((q) => q.collection === view.collection)} />
      </>)}
    </>
  )
}

function NoCollection() {
  const [inserting, setInserting] = useState(false)
  const refusal = useWriting()
  return (
    <Card title="Collections" aside={<button type="button" disabled={refusal !== ''} onClick={() => setInserting(true)}>New document</button>}>
      <p class="empty">There is no collection yet. The first POST to /kv/docs/NAME creates one, and so does a MongoDB client at --mongo.listen.</p>
      <Reasons all={[refusal]} />
      {inserting && <NewDocument collection="" onClose={() => setInserting(false)} />}
    </Card>
  )
}

function Stored({ overview: { collections, slow_queries, transfers } }: { overview: Overview }) {
  if (collections.length === 0) return <NoCollection />
  const sum = (field: 'documents' | 'bytes' | 'index_bytes') => collections.reduce((n, c) => n + c[field], 0)
  const largest = [...collections].sort((a, b) => b.bytes - a.bytes).slice(0, collectionsShown)
    .sort((a, b) => a.name.localeCompare(b.name)) // by database
  return (
    <>
      {transfers.filter((t) => t.running).map((t, i) => (
        <p key={i} class="warning" role="status">
          An {t.kind} of {visible(t.collection)} runs: {counted(t.documents, 'document')}, {bytes(t.bytes)}{t.bytes_total ? ` of ${bytes(t.bytes_total)}` : ''}{t.failed > 0 && `, ${count(t.failed)} refused`}.
        </p>
      ))}
      <Facts rows={[['Collections', count(collections.length)], ['Documents', count(sum('documents'))], ['Size of documents', bytes(sum('bytes'))], ['Size of indexes', bytes(sum('index_bytes'))]]} />
      <Card title="Collections" aside={largest.length < collections.length && <span class="note">the {collectionsShown} largest</span>}>
        <table class="result stacked-rows keyspaces" aria-label="Collections">
          <thead><tr><th>Collection</th>{['Documents', 'Size', 'Indexes'].map((title) => <th key={title} class="number">{title}</th>)}<th>Schema</th></tr></thead>
          <tbody>
            {largest.map((c) => (
              <tr key={c.name}>
                <td class="lead"><a href={formatRoute('documents', new URLSearchParams({ collection: c.name }))}>{visible(c.name)}</a></td>
                <td class="number lead">{count(c.documents)}</td>
                <td class="number" data-label="Size">{bytes(c.bytes)}</td>
                <td class="number" data-label="Indexes">{c.indexes.length} · {bytes(c.index_bytes)}</td>
                <td data-label="Schema">{visible(schemaText(c))}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </Card>
      <SlowQueries list={slow_queries} />
    </>
  )
}

function schemaText({ schema, migration: m }: Collection): string {
  if (!schema) return 'none'
  return [
    `version ${schema.version}`, schema.action === 'warn' ? 'warns' : 'strict', m?.running && `migrating, ${percentage(m.progress)}`,
    m && m.failed > 0 && `${counted(m.failed, 'document')} not migrated`, m?.error,
  ].filter(Boolean).join(', ')
}

function Indexes({ collection: c }: { collection: Collection }) {
  return (
    <Card title={`Indexes of ${c.name}`} aside={<span class="note">Uses are counted since the server started.</span>}>
      <table class="result stacked-rows" aria-label="Indexes">
        <thead><tr><th>Index</th><th class="number">Uses</th><th>Key</th><th>State</th><th class="number">Entries</th><th class="number">Size</th></tr></thead>
        <tbody>
          {c.indexes.map((i) => (
            <tr key={i.name}>
              <td class="lead"><Long text={i.name} /></td>
              <td class="number" data-label="Uses">{count(i.uses)}</td>
              <td class="line"><Long text={`${JSON.stringify(i.key)} ${traits(i)}`} /></td>
              <td data-label="State" class={i.error ? 'reason' : undefined}>{i.state === 'building' ? `building, ${percentage(i.progress)}` : i.state}{i.error && `: ${visible(i.error)}`}</td>
              <td class="number" data-label="Entries">{count(i.entries)}</td>
              <td class="number" data-label="Size">{bytes(i.bytes)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  )
}
