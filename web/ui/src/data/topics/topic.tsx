// One topic: its size and settings, its groups, and its messages or dead letters.

import { getKV } from '../../shared/api'
import { count, counted, formatNumber, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { breakable, Facts, Problem } from '../../shared/parts'
import { TopicAction } from './action'
import { find, link, path, publish, send, type Settings, type Topic } from './api'
import { Groups, refreshMs } from './groups'
import { Messages } from './messages'

export function TopicView({ name, parameters }: { name: string; parameters: URLSearchParams }) {
  const { data: topic, error, again } = useData(name, async (signal) => find<Topic>(path(name), signal), refreshMs)
  const deadLetter = topic?.settings?.dead_letter
  const remove = () => send('DELETE', path(name))
  return (
    <>
      <div class="toolbar topic-head">
        <h2><a href={link({})}>Topics</a> / {breakable(name)}</h2>
        {topic && (
          <>
            <Publish topic={topic} onDone={again} />
            <Configure topic={topic} onDone={again} />
            <TopicAction name="Delete topic" verb="Delete permanently" danger act={remove} onDone={() => location.replace(link({}))}
              question={`This deletes ${name} with ${counted(topic.length, 'message')} and ${counted(topic.groups.length, 'group')}. It cannot be undone.`} />
          </>
        )}
      </div>
      <Problem error={error} />
      {!topic ? !error && <p class="empty">{topic === null ? 'There is no such topic. Somebody may have deleted it.' : 'Loading…'}</p> : (
        <>
          <Facts rows={[
            ['Messages', count(topic.length)], ['Size', formatNumber(topic.bytes, 'bytes', 3)], ['Total published', count(topic.published)],
            ['Dead letters', deadLetter ? <a href={link({ topic: name, show: 'dead' })}>{count(topic.dead_letters ?? 0)} in {breakable(deadLetter)}</a> : 'off'],
          ]} />
          <p class="note">{visible(describe(topic.settings))}</p>
          <Groups topic={topic} chosen={parameters.get('group')} onChanged={again} />
          <Messages topic={topic} parameters={parameters} onChanged={again} />
        </>
      )}
    </>
  )
}

function describe(s: Settings | null): string {
  if (!s) return 'This is a plain Redis stream. Once it has settings, Redis consumers get redeliveries and its groups get metrics.'
  const limits = [s.max_length && `beyond ${count(s.max_length)}`, s.max_age && `after ${s.max_age}`, s.drop_acked && 'once all groups have acknowledged them']
  return [
    limits.some(Boolean) ? `Messages are removed ${limits.filter(Boolean).join(', or ')}.` : 'It has no retention, and grows until the memory is full.',
    `Without an acknowledgement a message is delivered again after ${s.ack_timeout}.`,
    s.max_deliveries && `After delivery ${count(s.max_deliveries)} it goes to ${s.dead_letter}.`,
    s.max_pending && `A group may have ${counted(s.max_pending, 'pending message')}.`,
  ].filter(Boolean).join(' ')
}

interface Props { topic: Topic; onDone(): void }

function Publish({ topic, onDone }: Props) {
  const act = ({ body, base64 }: Record<string, string>, repeated: boolean) =>
    publish(topic, base64 ? { data64: body.replace(/\s/g, '') } : { data: body }, repeated)
  const question = `This adds one message to ${topic.name}, for ${counted(topic.groups.length, 'group')}. It cannot be taken back.`
  return (
    <TopicAction name="Publish" verb="Publish message" question={question} act={act} onDone={onDone}>
      <label>Message <textarea name="body" rows={6} required spellcheck={false} /></label>
      <label><input type="checkbox" name="base64" /> binary, written in base64</label>
    </TopicAction>
  )
}

const fields: [Exclude<keyof Settings, 'drop_acked'>, string, 'number' | 'text'][] = [
  ['max_length', 'no limit', 'number'], ['max_age', 'no limit; or 7d', 'text'], ['ack_timeout', '30s', 'text'],
  ['max_pending', 'no limit', 'number'], ['max_deliveries', 'no limit', 'number'], ['dead_letter', 'NAME.dead', 'text'],
]

function Configure({ topic, onDone }: Props) {
  const shown = (name: keyof Settings) => String(topic.settings?.[name] ?? '')
  // The request replaces all settings. So the fields that were not changed here get what is stored by now.
  const act = async (typed: Record<string, string>) => {
    const settings: Record<string, unknown> = { ...(await getKV<Topic>(path(topic.name))).data.settings }
    for (const [name, , type] of fields.filter(([name]) => typed[name] !== shown(name))) {
      if (typed[name] === '') delete settings[name]
      else settings[name] = type === 'number' ? Number(typed[name]) : typed[name]
    }
    if (Boolean(typed.drop_acked) !== Boolean(topic.settings?.drop_acked)) settings.drop_acked = Boolean(typed.drop_acked)
    return send('PUT', path(topic.name), settings)
  }
  const question = `A shorter retention removes the oldest messages of ${topic.name} at once, acknowledged or not.`
  return (
    <TopicAction name="Settings" verb="Save settings" question={question} act={act} onDone={onDone}>
      <div class="halves">
        {fields.map(([name, hint, type]) => (
          <label key={name}>{name} <input name={name} type={type as 'text'} placeholder={hint} defaultValue={shown(name)} /></label>
        ))}
      </div>
      <label><input type="checkbox" name="drop_acked" defaultChecked={topic.settings?.drop_acked} /> drop_acked: remove what all groups have acknowledged</label>
    </TopicAction>
  )
}
