// The documents of one collection: a query, a page of its results, and how it ran.

import { useRef, useState } from 'preact/hooks'
import { count, counted } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import { useChange } from '../../shared/store'
import { Field, Pager, Reasons, useWriting } from './ask'
import { askQuery, documentsLink, NewDocument, OneDocument, type Finding } from './document'
import { Explained, type Explanation } from './explain'
import { Export } from './export'
import { Grid } from './grid'
import { members } from './json'

const [pageDocuments, pipelineDocuments] = [20, 100]

async function find(view: Finding, signal: AbortSignal) {
  const response = await (view.pipeline ? askQuery(view, '_aggregate', { limit: String(pipelineDocuments + 1) }, signal)
    : askQuery(view, '_find', { limit: String(pageDocuments), cursor: view.cursor ?? '', exact: 'true' }, signal))
  const parts = members(await response.text())
  const [documents, cursor] = ['documents', 'cursor'].map((name) => parts.find((p) => p.name === name)?.text)
  const all = members(documents!).map(({ text }) => text)
  const warning = response.headers.get('Varve-Warning')
  const data = { documents: all.slice(0, pipelineDocuments), cut: all.length > pipelineDocuments, cursor: cursor && JSON.parse(cursor) as string }
  return { data, warnings: warning ? [warning] : [] }
}

// asPipeline writes the filter that somebody has begun with as the first stage.
const asPipeline = (filter: string) => `[\n  {$match: ${filter.trim() || '{}'}}\n]`

export function Find({ view, total, onChange }: { view: Finding; total?: number; onChange(): void }) {
  const [turn, setTurn] = useState(0)
  const [inserting, setInserting] = useState(false)
  const refusal = useWriting()
  const refresh = () => {
    setTurn((n) => n + 1)
    onChange()
  }
  const { collection, filter, sort, projection, pipeline, cursor, id } = view
  const asked = JSON.stringify([filter, sort, projection, pipeline])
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

// QueryForm keeps what was typed for the query and for the pipeline. A switch between them runs only what has run before.
function QueryForm({ view, onAgain }: { view: Finding; onAgain(): void }) {
  const { collection, filter = '', sort = '', projection = '', pipeline = '' } = view
  const [typed, setTyped] = useState({ filter, sort, projection, pipeline })
  const last = useRef({ run: pipeline, offered: '' }).current // pipelines
  useChange(JSON.stringify([filter, sort, projection]), () => setTyped((t) => ({ ...t, filter, sort, projection })))
  useChange(pipeline, () => {
    if (pipeline === '' || pipeline === last.run) return
    last.run = pipeline
    setTyped((t) => ({ ...t, pipeline }))
  })
  const switchTo = (pipeline?: string) => location.assign(documentsLink({ collection, filter, sort, projection, pipeline }))
  const toPipeline = () => {
    if (!pipeline && typed.pipeline === last.offered) {
      last.run = asPipeline(filter)
      last.offered = asPipeline(typed.filter)
      setTyped({ ...typed, pipeline: last.offered })
    }
    switchTo(last.run)
  }
  const run = (explain?: string) => {
    const asked = pipeline ? { filter, sort, projection, pipeline: typed.pipeline } : { ...typed, pipeline: '' }
    const link = documentsLink({ collection, ...asked, explain })
    return link === location.hash ? onAgain() : location.assign(link)
  }
  const field = (name: keyof typeof typed, label: string, hint: string, rows?: number) => (
    <Field label={label} hint={hint} rows={rows} value={typed[name]} set={(text) => setTyped((t) => ({ ...t, [name]: text }))} />
  )
  return (
    <>
      <div class="tabs query-kind" role="group" aria-label="Kind of query">
        <button type="button" aria-pressed={!pipeline} onClick={() => switchTo(undefined)}>Query</button>
        <button type="button" aria-pressed={Boolean(pipeline)} onClick={toPipeline}>Pipeline</button>
      </div>
      <form class="search-data finding" role="search" onSubmit={(e) => { e.preventDefault(); run() }}>
        {pipeline ? field('pipeline', 'Stages', '[{$group: {_id: "$city", total: {$sum: "$total"}}}]', 6) : <>
          {field('filter', 'Filter', '{age: {$gt: 30}}')}
          {field('sort', 'Sort', '-age,name')}
          {field('projection', 'Projection', 'name,age')}
        </>}
        <button type="submit" class="primary">{pipeline ? 'Run' : 'Find'}</button>
        <button type="button" onClick={() => run('1')}>Explain</button>
      </form>
    </>
  )
}

function Explain({ view }: { view: Finding }) {
  const { data, error } = useData('explain', async (signal) => {
    const response = await askQuery(view, '_explain', { limit: view.pipeline ? '' : String(pageDocuments) }, signal)
    return { data: await response.json() as Explanation }
  })
  if (!data) return <Problem error={error} />
  return <Explained explanation={data} collection={view.collection} subject={view.pipeline ? 'The result' : 'The first page'} />
}

function Results({ view, turn, total }: { view: Finding; turn: number; total?: number }) {
  const { data, warnings, error, loading } = useData(`find ${turn}`, (signal) => find(view, signal))
  const page = (cursor?: string) => documentsLink({ ...view, cursor, id: undefined, explain: undefined })
  const nothing = view.pipeline ? 'The pipeline has no results.' : view.filter ? 'No document matches this filter.' : 'There are no documents here.'
  const of = !view.filter && !view.pipeline && total !== undefined ? ` of ${count(total)}` : data?.cursor || data?.cut ? ', and more follow' : ''
  return (
    <Card title="Results" class="key-list" aside={loading ? <span class="spinner" role="status" aria-label="Searching" />
      : data && <span class="note" role="status">{of.startsWith(' of') ? data.documents.length : counted(data.documents.length, 'document')}{of}</span>}>
      <Problem error={error} />
      <Warnings all={warnings} />
      {data && (data.documents.length === 0 ? <p class="empty">{nothing}</p> : <>
        <Export view={view} />
        <Grid view={view} documents={data.documents} />
        {data.cut && <p class="note">These are the first {pipelineDocuments} results. An export has all of them.</p>}
      </>)}
      <Pager first={view.cursor && page()} next={data?.cursor && page(data.cursor)} />
    </Card>
  )
}
