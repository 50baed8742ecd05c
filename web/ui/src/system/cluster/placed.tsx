// The parts of the cluster page about keys over shards: where they lie, and transactions that wait.

import type { KeyPart, Placed, WaitingTransaction } from '../../shared/api'
import { lasting } from '../../shared/duration'
import { about, count, counted, visible } from '../../shared/format'
import { list } from './nodes'
import { Card } from '../../shared/parts'
import { slots } from './shards'

// partsText names the shards that have keys, with their shares of the slots if there are several.
export const partsText = (parts: KeyPart[]) =>
  (parts.length === 1 ? `shard ${parts[0].shard}` : `shards ${list(parts.map((p) => `${p.shard} (${about(p.slots / slots, 'ratio')})`))}`)

const kinds = { keyspace: 'keyspace', database: 'document database', redis: 'Redis Cluster database' }

export function Placements({ all }: { all: Placed[] }) {
  const busyFirst = [...all].sort((a, b) => Number(a.summary === 'ok') - Number(b.summary === 'ok'))
  return (
    <Card title="Keyspaces and databases">
      <div class="scroll" tabIndex={0} role="region" aria-label="Keyspaces and databases">
        <table class="result stacked-rows wrapped">
          <thead><tr><th>Name</th><th>Kind</th><th>Placed on</th><th>Stored on</th><th>State</th></tr></thead>
          <tbody>
            {busyFirst.map((p) => (
              <tr key={`${p.kind} ${p.name}`}>
                <td class="lead">{p.kind === 'redis' ? 'redis:cluster' : visible(p.name)}</td>
                <td data-label="Kind">{kinds[p.kind]}</td>
                <td data-label="Placed on">{p.wanted === 0 ? 'all shards' : `shard ${p.wanted}`}</td>
                <td data-label="Stored on">{partsText(p.parts)}</td>
                <td class="words line">
                  {visible(p.summary)}
                  {p.slotsLeft > 0 && <div class="note">{counted(p.slotsLeft, 'slot')} left{p.move && `, ${about(p.move.bytes, 'bytes')} sent`}</div>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="note">All other keys and documents are stored on shard 1.</p>
    </Card>
  )
}

export function Transactions({ all }: { all: WaitingTransaction[] }) {
  return (
    <Card title="Waiting transactions">
      <table class="result stacked-rows wrapped">
        <thead><tr><th>Transaction</th><th>On</th><th>Waits for</th><th class="number">Age</th><th class="number">Locked keys</th><th>Keyspaces</th></tr></thead>
        <tbody>
          {all.map((t) => (
            <tr key={`${t.shard} ${t.id}`}>
              <td class="lead">{t.id}</td>
              <td data-label="On">shard {t.shard}</td>
              <td data-label="Waits for">shard {t.anchor}</td>
              <td class="number" data-label="Age">{lasting(t.seconds)}</td>
              <td class="number" data-label="Locked keys">{count(t.keys)}</td>
              <td data-label="Keyspaces">{list(t.keyspaces ?? [])}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="note">Each keeps its locks until the shard that it waits for has a leader and tells the outcome. Requests for locked keys wait, and then get 503.</p>
    </Card>
  )
}
