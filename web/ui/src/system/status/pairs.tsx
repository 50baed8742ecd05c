// The part of the status page about the tenant's HA pairs of Prometheus.

import { get } from '../../shared/api'
import { about, count, visible } from '../../shared/format'
import { list } from '../cluster/nodes'
import { useData } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import type { When } from '../../shared/time'

interface Pair {
  pair: string; elected: string; previous?: string; switches: number
  since: string // the last switch, or the first election
  replicas: { name: string; lastWrite: string; bufferedBytes: number }[] // that have written in the last minutes
  refusal?: string // why the elected replica's last request failed
}
interface Status {
  replicaLabel: string; failoverSeconds: number; pairs: Pair[]; problems?: string[]; warnings?: string[]
  unpaired: { label: string; values: string[]; advice: string }[] // replica labels that are stored
}

// Pairs reports a failed request only if the node has a replica label, or was seen to store one.
export function Pairs({ configured, when }: { configured: boolean; when: When }) {
  const { data, error } = useData('ha', (signal) => get<Status>('status/ha', {}, signal), 10000)
  if (!data?.replicaLabel && !data?.unpaired.length && !(configured && error)) return null
  const rule = data?.replicaLabel && `The label ${visible(data.replicaLabel)} names the replica. Another is elected after ${about(data.failoverSeconds, 'seconds')} of silence.`
  return (
    <Card title="HA pairs" aside={rule && <span class="note">{rule}</span>}>
      <Problem error={error} />
      <Warnings all={data?.unpaired.map((u) => `Samples of ${list(u.values)} are not deduplicated: ${u.advice}.`)} />
      <Warnings all={data?.problems?.map(visible)} />
      <Warnings all={data?.warnings} />
      {data?.replicaLabel && (data.pairs.length === 0 ? <p class="empty">No pair has written yet.</p> : (
        <div class="scroll" tabIndex={0} role="region" aria-label="HA pairs">
          <table class="result stacked-rows wrapped">
            <thead><tr><th>Pair</th><th>Elected</th><th>Last switch</th><th class="number">Switches</th><th>Last writes</th></tr></thead>
            <tbody>{data.pairs.map((p) => <Row key={p.pair} p={p} when={when} />)}</tbody>
          </table>
        </div>
      ))}
    </Card>
  )
}

function Row({ p, when }: { p: Pair; when: When }) {
  return (
    <tr>
      <td class="lead">{visible(p.pair)}</td>
      <td data-label="Elected"><b>{visible(p.elected)}</b></td>
      <td data-label="Last switch">{p.previous ? `${when(p.since)}, from ${visible(p.previous)}` : `none since ${when(p.since)}`}</td>
      <td class="number" data-label="Switches">{count(p.switches)}</td>
      <td class="line">
        {p.replicas.map((r) => <div key={r.name}>{visible(r.name)} <span class="note">wrote {when(r.lastWrite)}{r.bufferedBytes > 0 && `, ${about(r.bufferedBytes, 'bytes')} buffered`}</span></div>)}
        {p.replicas.length === 0 && <span class="note">no recent write</span>}
        {p.refusal && <div class="reason">Refused: {visible(p.refusal)}</div>}
      </td>
    </tr>
  )
}
