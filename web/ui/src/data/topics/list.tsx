// The Topics page: all topics with how far their groups are behind, or one of them.

import { useEffect, useState } from 'preact/hooks'
import { ofNode, useAccess } from '../../shared/access'
import { get, getKV } from '../../shared/api'
import { count, counted, formatNumber, visible } from '../../shared/format'
import { Listing, type Column } from '../../shared/listing'
import { useData, useLookup } from '../../shared/load'
import { breakable, Card, Problem } from '../../shared/parts'
import type { Route } from '../../shared/route'
import { TopicAction, useForbidden } from './action'
import { link, path, send, type Topic } from './api'
import { Age } from './groups'
import { TopicView } from './topic'
import '../../shared/operate.css'
import './topics.css'

const pageSize = 50
const [refreshMs, refreshMsMax] = [5000, 80_000]

export function TopicsPage({ route }: { route: Route }) {
  const { data: access, error } = useAccess()
  const forbidden = useForbidden()
  const topic = route.parameters.get('topic')
  if (!access) return <Problem error={error} />
  if (!access.wholeNode) return <Card title="Topics"><p class="empty">{ofNode(access, 'Topics are')}</p></Card>
  return (
    <div class="topics">
      {topic ? <TopicView key={topic} name={topic} parameters={route.parameters} /> : <AllTopics parameters={route.parameters} />}
      {forbidden && <p class="note">{visible(forbidden)}</p>}
    </div>
  )
}

function AllTopics({ parameters }: { parameters: URLSearchParams }) {
  // The first request for topics makes a server set memory aside for good, which a look must not do.
  const status = useLookup('keyspaces', (signal) => get<{ enabled: boolean }>('status/keyspaces', {}, signal))
  const [insisted, setInsisted] = useState(false)
  const create = async ({ name }: Record<string, string>) => {
    await send('PUT', path(name))
    location.hash = link({ topic: name })
  }
  const aside = (
    <TopicAction name="New topic" verb="Create topic" question="It keeps all messages until its settings give it a retention." act={create}>
      <label>Name <input name="name" required spellcheck={false} autocapitalize="off" /></label>
    </TopicAction>
  )
  return (
    <Card title="Topics" aside={aside}>
      {status.data?.enabled || insisted || status.error ? <Found parameters={parameters} /> : status.data && (
        <div class="empty">
          <p>Nobody has used topics on this server. Their first use sets memory aside for them.</p>
          <button type="button" onClick={() => setInsisted(true)}>Look for topics anyway</button>
        </div>
      )}
    </Card>
  )
}

const most = (t: Topic, field: 'lag' | 'oldest_age_seconds' | 'missed') => t.groups.reduce((n, g) => Math.max(n, g[field] ?? 0), 0)
const namedMax = 3

function GroupNames({ topic }: { topic: Topic }) {
  const groups = topic.groups.toSorted((a, b) => (b.oldest_age_seconds ?? 0) - (a.oldest_age_seconds ?? 0) || b.lag - a.lag)
  if (groups.length === 0) return <span class="note">none</span>
  return (
    <>
      {groups.slice(0, namedMax).map((g, i) => <>{i > 0 && ', '}<a href={link({ topic: topic.name, group: g.name })}>{breakable(g.name)}</a></>)}
      {groups.length > namedMax && ` and ${count(groups.length - namedMax)} more`}
    </>
  )
}

const columns: Column<Topic>[] = [
  ['Topic', (t) => <a href={link({ topic: t.name })}>{breakable(t.name)}</a>, 'lead'],
  ['Groups', (t) => <GroupNames topic={t} />, 'line'],
  ['Messages', (t) => count(t.length), 'number'],
  ['Size', (t) => formatNumber(t.bytes, 'bytes', 3), 'number'],
  ['Largest lag', (t) => t.groups.length > 0 && count(most(t, 'lag')), 'number'],
  ['Pending', (t) => t.groups.length > 0 && count(t.groups.reduce((n, g) => n + g.pending, 0)), 'number'],
  ['Oldest age', (t) => most(t, 'oldest_age_seconds') > 0 && <Age seconds={most(t, 'oldest_age_seconds')} />, 'number'],
  ['Missed', (t) => most(t, 'missed') > 0 && <span class="late" title="by one group">{count(most(t, 'missed'))}</span>, 'number'],
]

// deadLetters counts a whole topic for dead letters, so it says if others may send there.
function deadLetters(t: Topic, all: Topic[]) {
  if (!t.dead_letters) return undefined
  const to = t.settings!.dead_letter!
  const shared = all.some((other) => other !== t && other.settings?.dead_letter === to)
  return (
    <>
      <a class="dead" href={link({ topic: t.name, show: 'dead' })}>{count(t.dead_letters)}</a>
      {(shared || to !== `${t.name}.dead`) && <div class="note shared-letters">in {breakable(to)}{shared && ', shared with other topics'}</div>}
    </>
  )
}

function Found({ parameters }: { parameters: URLSearchParams }) {
  const [prefix, after] = [parameters.get('prefix') ?? '', parameters.get('after') ?? '']
  const [typed, setTyped] = useState(prefix)
  useEffect(() => setTyped(prefix), [prefix])
  const query = new URLSearchParams({ limit: String(pageSize), ...(prefix && { prefix }), ...(after && { after }) })
  const [every, setEvery] = useState(refreshMs)
  const { data, error } = useData(String(query), async (signal) => {
    const began = performance.now()
    const reply = await getKV<{ topics: Topic[]; next?: string }>(`topics?${query}`, signal)
    // A list scans all keys of the database, so a slow one is repeated less often.
    if (20 * (performance.now() - began) > every) setEvery(Math.min(2 * every, refreshMsMax))
    return reply
  }, every)
  return (
    <>
      <form class="toolbar" onSubmit={(e) => { e.preventDefault(); location.hash = link({ prefix: typed }) }}>
        <label class="selector">Prefix <input type="search" value={typed} spellcheck={false} autocapitalize="off" onInput={(e) => setTyped(e.currentTarget.value)} /></label>
        <button type="submit">Search</button>
      </form>
      <Problem error={error} />
      {!data ? !error && <p class="empty">Loading…</p> : data.topics.length > 0 ? (
        <Listing label="All topics" rows={data.topics} columns={[...columns, ['Dead letters', (t) => deadLetters(t, data.topics), 'number']]} />
      ) : (
        <p class="empty">{prefix || after ? 'No topic matches.' : 'There is no topic yet. The first message to /kv/topics/NAME/messages creates one.'}</p>
      )}
      {data && (after || data.next) && (
        <div class="toolbar paging">
          {after && <a class="button" href={link({ prefix })}>First page</a>}
          {data.next && <a class="button" href={link({ prefix, after: data.next })}>Next page</a>}
          <span class="note">{counted(data.topics.length, 'topic')} on this page, by name</span>
        </div>
      )}
    </>
  )
}
