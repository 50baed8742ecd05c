// What requests hold of the memory that they share, and what is kept beside them.

import { get, type MemoryBasis, type MemoryShares, type MemoryStatus } from '../../shared/api'
import { count, counted, formatNumber } from '../../shared/format'
import { useData, useLookup } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { holderName } from './holders'

// summary says in a sentence how much is taken, and whether somebody waits for it.
export function summary(m: MemoryStatus): string {
  const held = m.uses.reduce((n, u) => n + u.bytes, 0)
  const waiting = m.waiting === 0 ? 'nobody waits' : m.waiting === 1 ? '1 request waits' : `${counted(m.waiting, 'request')} ${m.waiting === 1 ? 'waits' : 'wait'}`
  return `${formatNumber(held, 'bytes')} of ${formatNumber(m.limitBytes, 'bytes')} are used, ${waiting}`
}

const sources: Record<string, string> = {
  machine: 'the machine has', 'control group': 'the container allows', assumed: 'Varve assumes', 'storage.memory': 'storage.memory allows',
  'storage.memory-limit': 'storage.memory-limit allows',
}

// Go reports the largest int64 if it has no limit.
const unlimited = 2 ** 63

export const goLimit = (bytes: number) => (bytes < unlimited ? formatNumber(bytes, 'bytes') : 'none')

// reason says below which limit the node stays, and how the limit of Go relates to that.
export function reason(b: MemoryBasis, node: Pick<MemoryShares, 'limitBytes' | 'source'>, goBytes = 0): string {
  const keys = b.keyBytes > 0 ? `, beside ${formatNumber(b.keyBytes, 'bytes')} for keys in memory (redis.max-memory)` : ''
  const go = b.gomemlimit ? 'The variable GOMEMLIMIT sets the memory limit of Go.' : 'Varve adjusts the memory limit of Go to fit.'
  return `The node may use ${formatNumber(node.limitBytes, 'bytes')} of what ${sources[node.source] ?? node.source}${keys}.${goBytes < unlimited ? ` ${go}` : ''}`
}

export function MemoryReason({ goBytes }: { goBytes: number }) {
  const { data } = useLookup('basis', (signal) => get<MemoryStatus>('status/memory', {}, signal))
  return data?.basis && data.node ? <p class="note">{reason(data.basis, data.node, goBytes)}</p> : null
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
            <thead><tr><th>Held by</th><th class="number">Now</th><th class="timeline">Share</th><th class="number">Peak</th><th class="number">Refused</th></tr></thead>
            <tbody>
              {data.uses.map((u) => (
                <tr key={u.name}>
                  <td>{holderName(u.name)}</td>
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
          {data.node && <p>Series hold {formatNumber(data.node.seriesBytes, 'bytes')} of their {formatNumber(data.node.seriesMaxBytes, 'bytes')}. As they grow, caches and then requests get less.</p>}
          <p class="note">The rows with a bar share the request memory. Peak and Refused cover the time since the node started. The other rows have separate limits.</p>
        </div>
      )}
    </Card>
  )
}
