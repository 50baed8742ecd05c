// The parts of the cluster page about shards, moves of history, replacements and spares.

import type { Move, Replacement, Shard, Spare } from '../../shared/api'
import { lasting } from '../../shared/duration'
import { about, count, counted, visible } from '../../shared/format'
import { list } from './nodes'
import { Card } from '../../shared/parts'
import type { When } from '../../shared/time'

export const slots = 16384

export function Shards({ shards }: { shards: Shard[] }) {
  return (
    <Card title="Shards">
      <table class="result stacked-rows shards">
        <thead><tr><th>Shard</th><th>Nodes</th><th class="number">Slots</th><th class="number">Series</th><th class="number">Samples on disk</th><th class="number">Keys on disk</th><th>State</th></tr></thead>
        <tbody>
          {shards.map((s) => (
            <tr key={s.number}>
              <td class="lead" data-label="Shard">{s.number}</td>
              <td class="line">{s.nodes.map((n) => <Node key={n.name} n={n} />)}</td>
              <td class="number" data-label="Slots" title={`${count(s.slots)} of ${count(slots)}`}>{about(s.slots / slots, 'ratio')}</td>
              <td class="number" data-label="Series">{s.nodes.some((n) => n.up) && count(s.series)}</td>
              <td class="number" data-label="Samples on disk">{s.nodes.some((n) => n.up) && about(s.bytes, 'bytes')}</td>
              <td class="number" data-label="Keys on disk">{s.keyBytes && about(s.keyBytes, 'bytes')}</td>
              <td class={`words line ${s.state !== 'forming' && (!s.majority || s.full) ? 'reason' : ''}`}>{s.dedicated && 'dedicated; '}{visible(s.summary)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {shards.map(({ number, crowded }) => crowded && (
        <p key={number} class="warning">
          Shard {number} has far more series than the mean of {count(crowded.seriesMean)}.
          {crowded.largest && ` Its largest tenants: ${list(crowded.largest.map((t) => `${t.name} (${count(t.series)}${t.whole ? ', whole' : ''})`))}.`}
        </p>
      ))}
      {shards.filter((s) => s.draining || s.dedicated).map((s) => (
        <p key={s.number} class="note">
          Shard {s.number} {s.draining ? 'is being drained' : 'is dedicated: it has no samples and no split keys'}.
          {' '}<code>varve cluster cancel --shard={s.number}</code> gives it a share again.
        </p>
      ))}
      <p class="note">A node shows lag and problems, such as damaged data, only for its own shard.</p>
    </Card>
  )
}

function Node({ n }: { n: Shard['nodes'][number] }) {
  const marks = [n.zone && `zone ${visible(n.zone)}`, n.leads && 'leader', !n.up && 'no response'].filter(Boolean)
  return <em class={`state ${n.up ? 'up' : 'down'}`}><b>{visible(n.name)}</b>{marks.length > 0 && ` ${marks.join(', ')}`}</em>
}

// moveText says how far a move is, and what holds it up.
export function moveText(m: Move, paused: boolean): string {
  const parts = m.days > 0 ? [`${count(m.daysDone)} of ${counted(m.days, 'day')}`] : []
  if (m.bytes > 0) parts.push(`${about(m.bytesDone, 'bytes')} of about ${about(m.bytes, 'bytes')}`)
  if (paused) parts.push('paused until varve cluster resume')
  else if (m.waiting) parts.push(`waits: ${visible(m.waiting)}`)
  else if (m.secondsLeft > 0) parts.push(`about ${lasting(m.secondsLeft)} left`)
  return parts.join(', ') || 'the days are being counted'
}

export function Moves({ moves, paused }: { moves: Move[]; paused: boolean }) {
  return (
    <Card title="Moves of history">
      {moves.map((m) => {
        const title = `From shard ${m.from} to ${m.to.length > 1 ? 'shards' : 'shard'} ${list(m.to.map(String))}`
        return (
          <div key={m.from} class="running">
            <b>{title}</b>
            <span class="cost">{moveText(m, paused)}</span>
            <progress max={m.bytes || m.days || 1} value={m.bytes > 0 ? m.bytesDone : m.daysDone} aria-label={title} />
          </div>
        )
      })}
      <p class="note"><code>varve cluster cancel</code> stops these moves permanently. What has moved stays moved.</p>
    </Card>
  )
}

export function Replacements({ all, when }: { all: Replacement[]; when: When }) {
  return (
    <Card title="Replacements of nodes">
      {all.map((r) => (
        <div key={r.node} class="running replacement">
          <div><b>{visible(r.node)}</b> of shard {r.shard} <em class={`state ${r.state === 'blocked' ? 'failed' : 'unknown'}`}>{r.state}</em></div>
          <span>{visible(r.summary)}</span>
          <span class="cost">
            {r.drain ? 'drained, since' : 'since'} {when(r.since)}{r.bytes > 0 && `, ${about(r.bytesDone, 'bytes')} of ${about(r.bytes, 'bytes')}`}
          </span>
          {r.bytes > 0 && <progress max={r.bytes} value={r.bytesDone} aria-label={`Copied in place of ${visible(r.node)}`} />}
        </div>
      ))}
    </Card>
  )
}

export function Spares({ spares }: { spares: Spare[] }) {
  return (
    <Card title="Spares">
      <table class="result stacked-rows">
        <thead><tr><th>Node</th><th>Zone</th><th>For</th><th>Address</th><th class="number">Free disk space</th></tr></thead>
        <tbody>
          {spares.map((s) => (
            <tr key={s.name}>
              <td class="lead">{visible(s.name)}</td>
              <td data-label="Zone">{s.zone && visible(s.zone)}</td>
              <td data-label="For">{s.for ? `shard ${s.for}` : 'any shard'}</td>
              <td class="line"><code>{visible(s.address)}</code></td>
              <td class="number" data-label="Free disk space">{s.diskTotal > 0 && about(s.diskTotal - s.diskUsed, 'bytes')}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="note">A spare serves no client. It replaces a node that is drained or stays down, and <code>varve cluster grow</code> forms a new shard of three spares.</p>
    </Card>
  )
}
