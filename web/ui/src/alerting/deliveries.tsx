// Whether notifications arrive: for one alert, and for each receiver and external Alertmanager.

import { useState } from 'preact/hooks'
import { forbids } from '../shared/access'
import { send, type Access } from '../shared/api'
import { useSaves } from '../shared/form'
import { visible } from '../shared/format'
import { useOld } from '../shared/load'
import { Card, Problem } from '../shared/parts'
import type { Deliveries, Outcome, Receiver } from './alertmanager'
import { Ago, Moment, useFirst } from './shared'

// Line is about one alert if it has the time since which that is active. Otherwise it is about all that went to a destination.
function Line({ to, outcome: o, since }: { to: string; outcome: Outcome; since?: string }) {
  const earlier = since !== undefined && Date.parse(o.lastDelivery ?? '') < Date.parse(since)
  const delivered = o.lastDelivery && <>delivered <Ago at={o.lastDelivery} />{earlier && ', for an earlier firing'}</>
  let text = delivered || (since ? 'not delivered yet' : 'nothing sent since the last start')
  if (earlier) text = <>this firing is not delivered yet; last {delivered}</>
  if (o.error) text = <>failed <Ago at={o.lastFailure!} />: {o.error}{delivered && <>; last {delivered}</>}</>
  return <p class={o.error ? 'rule-error' : 'note'}>{visible(to)}: {text}</p>
}

export function ReceiverLines({ receiver: { name, integrations }, since }: { receiver: Receiver; since?: string }) {
  if (integrations.length === 0) return <p class="note">The receiver {visible(name)} sends no notifications: it has no email, webhook or other integration.</p>
  return <>{integrations.map((i) => <Line key={i.name} to={`${since ? 'To ' : ''}${name} by ${i.name}`} outcome={i} since={since} />)}</>
}

export const ExternalLines = ({ all }: { all: Deliveries['alertmanagers'] }) => (
  <>{all.map((a) => <Line to={`Alertmanager ${a.url.split('/')[2]}${a.shard ? ` from shard ${a.shard}` : ''}`} outcome={a} />)}</>
)

// worstOfEach keeps one line for an Alertmanager to which several shards send.
export const worstOfEach = (all: Deliveries['alertmanagers']) => {
  const rank = (o: Outcome) => (o.error ? Number.MAX_SAFE_INTEGER : Date.parse(o.lastDelivery ?? '') || 0)
  return [...new Map(all.toSorted((a, b) => a.url.localeCompare(b.url) || rank(a) - rank(b)).map((a) => [a.url, a])).values()]
}

const failing = (r: Receiver) => Number(r.integrations.some((i) => i.error))

// countFailing counts the receivers and the external Alertmanagers whose last attempt has failed.
export const countFailing = (d: Deliveries) => d.receivers.filter(failing).length + worstOfEach(d.alertmanagers).filter((a) => a.error).length

export function Receivers({ deliveries, access }: { deliveries: Deliveries; access?: Access }) {
  const [shown, more] = useFirst(deliveries.receivers.toSorted((a, b) => failing(b) - failing(a)), 5, 'receivers')
  const mayTest = !!access?.wholeNode && access.scopes.includes('admin')
  if (shown.length + deliveries.alertmanagers.length === 0) return null
  const why = access && !mayTest && shown.length > 0 && (
    <span class="note">{access.protected ? forbids(access, 'admin', 'A test') : 'A test needs the scope admin and the tenant anonymous.'}</span>
  )
  return (
    <Card title="Receivers" aside={why}>
      {shown.map((r) => <Testable key={r.name} receiver={r} mayTest={mayTest} />)}
      {more}
      <ExternalLines all={deliveries.alertmanagers} />
    </Card>
  )
}

function Testable({ receiver, mayTest }: { receiver: Receiver; mayTest: boolean }) {
  const test = useSaves()
  const [tested, setTested] = useState<Receiver>()
  const old = useOld()
  // A failed test is over once a notification has arrived.
  const recovered = ({ name, lastFailure = '' }: Receiver['integrations'][number]) =>
    receiver.integrations.some((i) => i.name === name && Date.parse(i.lastDelivery ?? '') > Date.parse(lastFailure))
  const run = () => test.run('test', async () => {
    setTested(undefined)
    setTested((await send<Receiver>('POST', `deliveries/test?receiver=${encodeURIComponent(receiver.name)}`, {})).data)
  })
  return (
    <div class="receiver">
      <div>
        <ReceiverLines receiver={receiver} />
        <div role="status">
          {test.saving && <p class="note">Sending…</p>}
          {tested?.integrations.filter((i) => !recovered(i)).map((i) => (
            <p key={i.name}>The test by {i.name} {i.error ? `failed: ${i.error}` : 'was delivered'}, at <Moment at={(i.lastFailure ?? i.lastDelivery)!} />.</p>
          ))}
        </div>
        <Problem error={test.error} />
      </div>
      {mayTest && receiver.integrations.length > 0 && (
        <button type="button" aria-label={`Send test to ${visible(receiver.name)}`} disabled={old} onClick={run}>Send test</button>
      )}
    </div>
  )
}
