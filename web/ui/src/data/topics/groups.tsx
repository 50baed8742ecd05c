// The groups of a topic, and the consumers and pending messages of one.

import { Ago, Moment, queryLink, useFirst } from '../../alerting/shared'
import { roughly } from '../../shared/rules'
import { count, counted, seriesName } from '../../shared/format'
import { Listing, type Column } from '../../shared/listing'
import { useData } from '../../shared/load'
import { breakable, Card, Problem } from '../../shared/parts'
import { TopicAction } from './action'
import { find, link, path, send, type Consumer, type Group, type Pending, type Topic } from './api'

export const refreshMs = 2000
const lateSeconds = 600 // as in the alert VarveTopicGroupBehind
const pendingMax = 20

export const Age = ({ seconds }: { seconds: number }) => <span class={seconds > lateSeconds ? 'late' : undefined}>{roughly(seconds * 1000)}</span>

export function Groups({ topic, chosen, onChanged }: { topic: Topic; chosen: string | null; onChanged(): void }) {
  const [shown, more] = useFirst(topic.groups, 20, 'groups')
  const columns: Column<Group>[] = [
    ['Group', (g) => <a href={link({ topic: topic.name, group: g.name })} aria-current={g.name === chosen}>{breakable(g.name || '""')}</a>, 'lead'],
    ['Lag', (g) => count(g.lag), 'number'],
    ['Pending', (g) => count(g.pending), 'number'],
    ['Oldest age', (g) => (g.lag + g.pending > 0 ? <Age seconds={g.oldest_age_seconds ?? 0} /> : g.missed ? 'none waits' : 'caught up'), 'number'],
    ['Missed', (g) => (g.missed ? <span class="late">{count(g.missed)}</span> : '0'), 'number'],
  ]
  const create = ({ name, after }: Record<string, string>) => send('PUT', path(topic.name, name), { after })
  const aside = (
    <TopicAction name="New group" verb="Create group" question="An existing group is not changed." act={create} onDone={onChanged}>
      <label>Name <input name="name" required spellcheck={false} autocapitalize="off" /></label>
      <label>It gets <select name="after"><option value="start">all stored messages</option><option value="end">only new messages</option></select></label>
    </TopicAction>
  )
  const group = topic.groups.find((g) => g.name === chosen)
  return (
    <>
      <Card title="Groups" aside={aside}>
        {shown.length === 0 ? <p class="empty">No group reads this topic.</p> : (
          <>
            <Listing label="All groups" rows={shown} columns={columns} />
            {more}
            <p class="note legend-line">
              Lag: not yet delivered. Pending: delivered, and not yet acknowledged. Oldest age: of the oldest message of either kind.
              Missed: removed before the group acknowledged them{shown[0].missed_since && <>, since <Moment at={shown[0].missed_since} /></>}.
            </p>
          </>
        )}
      </Card>
      {group && <GroupView key={group.name} topic={topic} name={group.name} onChanged={onChanged} />}
    </>
  )
}

const consumerColumns: Column<Consumer>[] = [
  ['Consumer', (c) => <>{breakable(c.name)}</>, 'lead'], ['Pending', (c) => count(c.pending), 'number'], ['Last seen', (c) => <Ago at={c.seen} />, 'number'],
]

function GroupView({ topic, name, onChanged }: { topic: Topic; name: string; onChanged(): void }) {
  const load = async (signal: AbortSignal) => find<Group>(`${path(topic.name, name)}?limit=${pendingMax}`, signal)
  const { data: group, error, again } = useData(name, load, refreshMs)
  const [consumers, more] = useFirst(group?.consumers ?? [], 10, 'consumers')
  if (!group) return <Problem error={error} />
  const graph = (metric: string) => seriesName({ __name__: `varve_topics_${metric}_messages`, topic: topic.name, group: name })
  const aside = (
    <div class="toolbar">
      {topic.settings && <a class="button" href={queryLink([graph('lag'), graph('pending')])}>Graph</a>}
      <TopicAction name="Delete group" verb="Delete permanently" danger act={() => send('DELETE', path(topic.name, name))}
        onDone={() => { location.replace(link({ topic: topic.name })); onChanged() }}
        question={`This deletes the group ${name} with its offset in the topic and ${counted(group.pending, 'pending message')}. The topic keeps its messages.`} />
    </div>
  )
  return (
    <Card title={`Group ${name}`} aside={aside}>
      <Problem error={error} />
      {consumers.length === 0 ? <p class="empty">No consumer has received a message lately.</p> : <Listing label="Consumers" rows={consumers} columns={consumerColumns} />}
      {more}
      {group.oldest_pending && (
        <>
          <h3>Pending messages{group.pending > pendingMax && `: the oldest ${pendingMax} of ${count(group.pending)}`}</h3>
          {group.oldest_pending.map((p) => <PendingRow key={p.id} topic={topic.name} group={name} pending={p} onDone={() => { again(); onChanged() }} />)}
        </>
      )}
    </Card>
  )
}

function PendingRow({ topic, group, pending: p, onDone }: { topic: string; group: string; pending: Pending; onDone(): void }) {
  const settle = (verb: string) => () => send('POST', `${path(topic, group)}/${verb}`, { ids: [p.id] })
  const left = Date.parse(p.due) - Date.now()
  return (
    <div class="message">
      <header>
        <a href={link({ topic, group, upto: p.id })}><code>{p.id}</code></a>
        <span class="note">
          delivery {count(p.deliveries)} · {p.consumer ? <>with {breakable(p.consumer)}</> : 'returned'} · {left > 500 ? `due again in ${roughly(left)}` : 'due again now'}
        </span>
        <TopicAction name="Return" verb="Return to the group" act={settle('nack')} onDone={onDone}
          question={`The next consumer of ${group} gets ${p.id} at once. After its last delivery it becomes a dead letter instead.`} />
        <TopicAction name="Acknowledge" verb="Acknowledge permanently" danger act={settle('ack')} onDone={onDone}
          question={`The group ${group} never gets ${p.id} again, whether or not a consumer has processed it.`} />
      </header>
    </div>
  )
}
