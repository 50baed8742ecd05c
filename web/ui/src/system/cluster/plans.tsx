// The parts of the cluster page about layouts, and about the plan for another size.

import { useState } from 'preact/hooks'
import { forbids, useAccess } from '../../shared/access'
import { get, type Layout, type Layouts, type Plan, type Sharding } from '../../shared/api'
import { lasting } from '../../shared/duration'
import { about, count, counted, visible } from '../../shared/format'
import { list } from './nodes'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { slots } from './shards'

// namesMax bounds the tenants that a row names.
const namesMax = 20

const layoutText = (l: Layout = {}) => (l.whole ? 'whole, on one shard' : l.by?.length ? `split by ${list(l.by)}` : 'split over all shards')

export function LayoutsCard({ layouts = {} }: { layouts?: Layouts }) {
  const groups = new Map<string, string[]>()
  for (const [name, layout] of Object.entries(layouts.tenants ?? {})) {
    const text = layoutText(layout)
    groups.set(text, [...groups.get(text) ?? [], name])
  }
  const some = (names: string[]) => list(names.length > namesMax ? [...names.slice(0, namesMax), `${count(names.length - namesMax)} more`] : names)
  return (
    <Card title="Layouts">
      <table class="result stacked-rows wrapped">
        <thead><tr><th>Tenants</th><th>Series are</th></tr></thead>
        <tbody>
          {[...groups].map(([text, names]) => <tr key={text}><td class="words line">{some(names)}</td><td class="words line">{text}</td></tr>)}
          <tr><td class="words line">{groups.size > 0 ? 'all others, and new ones' : 'all'}</td><td class="words line">{layoutText(layouts.newTenants)}</td></tr>
        </tbody>
      </table>
      <p class="note"><code>varve cluster layout</code> changes a layout. On several shards, a tenant that is split keeps its layout.</p>
    </Card>
  )
}

// Planner asks only on demand, since a plan has each node list its partitions.
export function Planner({ sharding }: { sharding: Sharding }) {
  const members = sharding.shards.flatMap((s) => s.nodes).length
  const [typed, setTyped] = useState(String(members + Math.max(sharding.spares.length, 3)))
  const [nodes, setNodes] = useState<string>()
  const { data, error, again } = useData(nodes, (signal) => get<Plan>('admin/cluster/plan', { nodes }, signal))
  const refusal = forbids(useAccess().data, 'admin', 'A plan')
  if (refusal) return <Card title="Plan another size"><p class="empty">{refusal}</p></Card>
  return (
    <Card title="Plan another size">
      <form class="toolbar" onSubmit={(e) => { e.preventDefault(); setNodes(typed); again() }}>
        <label>Nodes <input type="number" min={1} max={1000} required value={typed} onInput={(e) => setTyped(e.currentTarget.value)} /></label>
        <button type="submit">Estimate</button>
      </form>
      {error ? <Problem error={error} /> : data && <Estimate plan={data} />}
      <p class="note">A plan changes nothing, and gives each new shard three nodes. <code>varve cluster grow</code> and <code>varve cluster drain</code> carry it out.</p>
    </Card>
  )
}

function planText(p: Plan): string {
  const keys = p.keys ?? []
  const moved = [`${counted(p.days, 'day')} of history (${about(p.bytes, 'bytes')})`]
  if (keys.some((k) => k.bytes === undefined)) moved.push('keys of unknown size')
  else if (keys.length > 0) moved.push(`${about(keys.reduce((sum, k) => sum + k.bytes!, 0), 'bytes')} of keys`)
  return `With ${counted(p.nodes, 'node')}, ${about(p.slots / slots, 'ratio')} of the slots change their shard. `
    + `That moves ${list(moved)}${p.seconds > 0 ? `, in about ${lasting(p.seconds)}` : ''}.`
}

function Estimate({ plan }: { plan: Plan }) {
  const columns = ['Slots', 'Series', 'Samples on disk', 'Keys on disk', 'Redis memory', 'Receives']
  return (
    <>
      {plan.refusal && <p class="warning">The cluster would refuse this: {visible(plan.refusal)}</p>}
      {plan.loads && <>
        <p>{planText(plan)}</p>
        <table class="result stacked-rows" aria-label="Planned shards">
          <thead><tr><th>Shard</th>{columns.map((name) => <th key={name} class="number">{name}</th>)}</tr></thead>
          <tbody>
            {plan.loads.map((l) => {
              const sizes = [l.bytes, l.keyBytes, l.redisBytes, l.received + (l.keyBytesReceived ?? 0)].map((n) => about(n ?? 0, 'bytes'))
              const cells = [about(l.slots / slots, 'ratio'), count(l.series), ...sizes]
              return (
                <tr key={l.shard}>
                  <td class="lead" data-label="Shard">{l.shard}</td>
                  {columns.map((name, i) => <td key={name} class="number" data-label={name}>{cells[i]}</td>)}
                </tr>
              )
            })}
          </tbody>
        </table>
      </>}
    </>
  )
}
