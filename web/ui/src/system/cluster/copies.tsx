// The part of the cluster page about keyspaces with copies.

import type { Copies, CopyNode } from '../../shared/api'
import { count, counted, percentage, visible } from '../../shared/format'
import { Listing, State } from '../../shared/listing'
import { quorums } from './nodes'
import { Card } from '../../shared/parts'
import type { When } from '../../shared/time'
import { shellWord } from '../../shared/shell'

type Peer = CopyNode['peers'][number]

// remarks says what is wrong or under way between a node and another.
const remarks = (p: Peer) => [
  p.state !== 'ok' && `${p.state}${p.error ? `: ${p.error}` : ''}`,
  p.phase && `comparing: ${p.phase}, ${percentage(p.progress ?? 0)}`,
  p.repairError && `the last repair failed: ${p.repairError}`,
  p.comparison?.lost && 'the last comparison found that this copy had lost rows',
].filter(Boolean).map((text) => `${p.node}: ${text}`)

function compared(n: CopyNode, when: When): string {
  const all = n.peers.flatMap((p) => p.comparison ?? [])
  if (n.peers.length === 0) return ''
  if (all.length < n.peers.length) return 'not yet with all'
  return `${when(Math.min(...all.map((c) => c.ended)))}, ${counted(all.reduce((sum, c) => sum + c.changed, 0), 'key')} repaired`
}

const lines = (all: string[]) => all.length > 0 && all.map((text) => <div key={text}>{visible(text)}</div>)

const tones = { ok: 'up', filling: 'suspect', degraded: 'suspect', 'no policy': 'suspect', 'no response': 'failed', lost: 'failed' } as const

export function CopiesCard({ k, when }: { k: Copies; when: When }) {
  const known = (cell: (n: CopyNode) => string) => (n: CopyNode) => n.state !== 'no response' && cell(n)
  const own = (n: CopyNode) => [n.error ?? [], n.lost ? `may lack writes from before ${when(n.lost)}` : []].flat()
  const hints = (n: CopyNode) => n.peers.filter((p) => p.hints > 0).map((p) => `${count(p.hints)} for ${p.node}`).join(', ') || 'none'
  const applied = quorums(k)
  const state = k.fails && k.state !== 'lost' ? <State text={`${k.fails} fail`} tone="failed" /> : <State text={k.state} tone={tones[k.state]} />
  return (
    <Card title={`Copies of ${k.keyspace}`} aside={<span>{k.repairing && <State text="repairing" tone="suspect" />}{state}</span>}>
      <Listing label={`Copies of ${k.keyspace}`} rows={k.nodes} columns={[
        ['Node', (n) => n.node, 'lead'],
        ['State', (n) => <State text={n.state} tone={tones[n.state]} />, 'lead'],
        ['Keys', known((n) => count(n.keys)), 'number'],
        ['Hints', known(hints)],
        ['Read repairs', known((n) => count(n.repairs)), 'number'],
        ['Last comparison', known((n) => compared(n, when))],
        ['Notes', (n) => lines([...own(n), ...n.peers.flatMap(remarks)]), 'line'],
      ]} />
      {k.state === 'no policy' ? <p class="note">These copies have the id <code>{k.id}</code>.</p> : <p class="note">
        N = {applied.n}, W = {applied.w}, R = {applied.r}{applied.n < k.copies && `, until there are nodes for the declared ${k.copies}, ${k.w} and ${k.r}`}.
        Hints are changes that another node has yet to fetch. Read repairs are counted since a node started.
        The nodes compare their copies daily, and on <code>varve kv repair {shellWord(k.keyspace)}</code>.
      </p>}
    </Card>
  )
}
