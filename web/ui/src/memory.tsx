// What requests hold of the memory that they share, and what is kept beside them.

import { get, type MemoryBasis, type MemoryStatus } from './api'
import { count, counted, formatNumber } from './format'
import { Card, Problem, useData } from './parts'

// summary says in a sentence how much is taken, and whether somebody waits for it.
export function summary(m: MemoryStatus): string {
  const held = m.uses.reduce((n, u) => n + u.bytes, 0)
  const waiting = m.waiting === 0 ? 'nobody waits' : m.waiting === 1 ? '1 request waits' : `${counted(m.waiting, 'request')} ${m.waiting === 1 ? 'waits' : 'wait'}`
  return `${formatNumber(held, 'bytes')} of ${formatNumber(m.limitBytes, 'bytes')} are used, ${waiting}`
}

const sources: Record<string, string> = {
  machine: 'the machine has', 'control group': 'the container allows', assumed: 'Varve assumes', 'storage.memory': 'storage.memory allows',
}

// reason says how the limit at which Go collects garbage harder comes about. The first use of a memory
// keyspace lowers it, if the start has set nothing aside for keys.
export function reason(b: MemoryBasis, limit: number): string {
  if (b.gomemlimit) return 'The variable GOMEMLIMIT sets the memory limit of Go.'
  const share = 0.85
  const keys = b.keyBytes || b.bytes - limit / share
  const all = `the ${formatNumber(b.bytes, 'bytes')} that ${sources[b.source] ?? b.source}`
  const aside = `Of ${all}, ${formatNumber(keys, 'bytes')} are for keys in memory (redis.max-memory). `
  return `${keys > 1 << 20 ? aside : ''}The memory limit of Go is ${share * 100} % of ${keys > 1 << 20 ? 'the rest' : all}.`
}

export function MemoryReason({ limit }: { limit: number }) {
  const basis = useData('basis', (signal) => get<MemoryStatus>('status/memory', {}, signal)).data?.basis
  return basis ? <p class="note">{reason(basis, limit)}</p> : null
}

export function Memory() {
  const { data, error } = useData('memory', (signal) => get<MemoryStatus>('status/memory', {}, signal), 2000)
  const share = (bytes: number) => `${Math.min(100, (bytes / Math.max(1, data!.limitBytes)) * 100)}%`
  return (
    <Card title="Memory" aside={<span class="note">{data && summary(data)}</span>}>
      <Problem error={error} />
      {data && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Memory">
          <table class="result memory">
            <thead><tr><th>Held by</th><th class="number">Now</th><th class="timeline">Share</th><th class="number">Most</th><th class="number">Refused</th></tr></thead>
            <tbody>
              {data.uses.map((u) => (
                <tr key={u.name}>
                  <td>{u.name}</td>
                  <td class="number">{formatNumber(u.bytes, 'bytes')}</td>
                  <td class="timeline"><div class="gauge"><div class="most" style={{ width: share(u.peakBytes) }} /><div class="bar" style={{ width: share(u.bytes) }} /></div></td>
                  <td class="number">{formatNumber(u.peakBytes, 'bytes')}</td>
                  <td class="number">{count(u.refused)}</td>
                </tr>
              ))}
              {data.kept.map((k) => (
                <tr key={k.name}>
                  <td>{k.name}</td>
                  <td class="number">{formatNumber(k.bytes, 'bytes')}</td>
                  <td class="timeline" /><td /><td />
                </tr>
              ))}
            </tbody>
          </table>
          <p class="note">Requests share one budget. Most and Refused count since the node started. What is kept without any request has bounds of its own.</p>
        </div>
      )}
    </Card>
  )
}
