// The keyspaces page: which keys are hot, what is in memory, slow commands, and policies.

import { ofNode, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { MemoryByPrefix } from '../browse/prefixes'
import { Loading } from '../browse/progress'
import { keysLink } from '../browse/source'
import { count, counted, formatNumber, quoted, visible } from '../../shared/format'
import { HotKeys, Policies } from './keys'
import { useData } from '../../shared/load'
import { Bars, Card, Facts, Long, Problem, Warnings } from '../../shared/parts'
import { formatRoute, type Route } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { Versions } from '../../system/regions/versions'
import '../../shared/operate.css'

interface Keyspace {
  name: string; database: number; durability: string; eviction: string
  maxMemoryBytes: number // 0: only the limit of all keyspaces applies
  usedBytes: number; keys: number; expiring: number; hits: number; misses: number; expired: number; evicted: number
  types: { type: string; keys: number; bytes: number }[]
  largest: { key: string; type: string; bytes: number; elements: number }[]
  warning?: string // that the figures leave out other shards
}
interface SlowCommand { id: number; time: string; seconds: number; database: number; arguments: string[]; client: string; name: string }
interface Status {
  enabled: boolean; serving: boolean; loading: boolean; replicated: boolean; address: string; node: string
  maxMemoryBytes: number; logBytes: number; damagedRows: number; clients: number; blockedClients: number; commands: number
  keyspaces: Keyspace[]; slowCommands: SlowCommand[]
}

const bytes = (n: number) => formatNumber(n, 'bytes')

export const hitRate = (hits: number, misses: number) => (hits + misses === 0 ? 'no reads' : formatNumber(hits / (hits + misses), 'ratio'))

// commandLine quotes the arguments whose ends could not be seen otherwise.
export const commandLine = (words: string[]) => words.map((word) => (/^[^\s"]+$/.test(word) ? word : quoted(word))).join(' ')

export function KeyspacesPage({ route }: { route: Route }) {
  const [keyspace, key] = [route.parameters.get('keyspace'), route.parameters.get('key') ?? '']
  return keyspace ? <Versions key={`${keyspace}/${key}`} keyspace={keyspace} name={key} /> : <AllKeyspaces route={route} />
}

function AllKeyspaces({ route }: { route: Route }) {
  const access = useAccess()
  const { data, error } = useData(access.data?.wholeNode ? 'keyspaces' : undefined, (signal) => get<Status>('status/keyspaces', {}, signal), 3000)
  const absent = (access.data && ofNode(access.data, 'Keyspaces are')) || (data && whyAbsent(data))
  return (
    <>
      <Problem error={error ?? access.error} />
      {!data && !absent && !error && !access.error && <Card title="Keyspaces in memory"><Loading /></Card>}
      {absent ? <Card title="Keyspaces in memory"><p class="empty">{absent}</p></Card> : data && <Served status={data} name={route.parameters.get('name') ?? `redis:${route.parameters.get('database')}`} />}
      {access.data?.wholeNode && <><HotKeys /><Policies inMemory={data?.keyspaces ?? []} /></>}
    </>
  )
}

function whyAbsent(status: Status): string {
  if (!status.enabled) return 'This server has no keys in memory. Start it with --redis.listen=127.0.0.1:6379, or declare a keyspace with the engine memory.'
  return status.serving ? '' : 'No node serves the keyspaces at the moment. They come back after a start or an election. If they do not, see the log.'
}

function Served({ status, name }: { status: Status; name: string }) {
  const all = status.keyspaces
  const sum = (field: 'usedBytes' | 'keys' | 'hits' | 'misses') => all.reduce((n, k) => n + k[field], 0)
  const chosen = all.find((k) => k.name === name) ?? all.find((k) => k.keys > 0) ?? all.at(0)
  return (
    <>
      {status.damagedRows > 0 && <div class="problem" role="alert"><b>Damaged data</b><span>The server skipped {counted(status.damagedRows, 'damaged row')}. Its log has the details.</span></div>}
      {status.loading && <p class="warning" role="status">Stored keys are still loading. The figures count those in memory.</p>}
      <Warnings all={all.filter((k) => k.warning).map((k) => `${k.name}: ${k.warning}.`)} />
      <Facts rows={[
        ['Memory', `${bytes(sum('usedBytes'))} of ${bytes(status.maxMemoryBytes)}`], ['Keys', count(sum('keys'))], ['Hit rate', hitRate(sum('hits'), sum('misses'))],
        ['Clients', count(status.clients) + (status.blockedClients > 0 ? `, ${count(status.blockedClients)} blocked` : '')], ['Commands', count(status.commands)],
        ['Log since the last checkpoint', bytes(status.logBytes)], status.replicated ? ['Served by', status.node] : ['Address', status.address || 'HTTP only'],
      ]} />
      <Overview all={all} chosen={chosen} />
      {chosen && <Details keyspace={chosen} />}
      <SlowCommands list={status.slowCommands} />
    </>
  )
}

function Overview({ all, chosen }: { all: Keyspace[]; chosen?: Keyspace }) {
  return (
    <Card title="Keyspaces in memory" aside={<span class="note">Hits, expiries and evictions are counted since this node began to serve.</span>}>
      <table class="result stacked-rows keyspaces" aria-label="Keyspaces">
        <thead><tr><th>Keyspace</th><th>Durability</th><th>Eviction</th>{['Memory', 'Keys', 'With expiry', 'Hit rate', 'Expired', 'Evicted'].map((name) => <th key={name} class="number">{name}</th>)}</tr></thead>
        <tbody>
          {all.map((k) => (
            <tr key={k.name}>
              <td class="lead"><a href={formatRoute('keyspaces', new URLSearchParams({ name: k.name }))} aria-current={k === chosen}>{k.name}</a></td>
              <td data-label="Durability">{k.durability}</td>
              <td data-label="Eviction">{k.eviction}</td>
              <td class="number lead">{bytes(k.usedBytes)}{k.maxMemoryBytes > 0 && ` of ${bytes(k.maxMemoryBytes)}`}</td>
              <td class="number" data-label="Keys">{count(k.keys)}</td>
              <td class="number" data-label="With expiry">{count(k.expiring)}</td>
              <td class="number" data-label="Hit rate">{hitRate(k.hits, k.misses)}</td>
              <td class="number" data-label="Expired">{count(k.expired)}</td>
              <td class="number" data-label="Evicted">{count(k.evicted)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  )
}

function Details({ keyspace: k }: { keyspace: Keyspace }) {
  const types = k.types.filter((t) => t.keys > 0).sort((a, b) => b.bytes - a.bytes)
  return (
    <div class="columns even">
      <Card title={`Memory by type in ${k.name}`}>
        <Bars unit="bytes" rows={types.map((t) => ({ name: t.type, value: t.bytes, text: `${counted(t.keys, 'key')} · ${bytes(t.bytes)}` }))} />
      </Card>
      <Card title={`Largest keys in ${k.name}`} aside={k.name !== 'redis:cluster' && <a href={keysLink({ space: k.name })}>Browse its keys</a>}>
        <Bars unit="bytes" rows={k.largest.map((l) => ({ name: l.key || '""', value: l.bytes, text: `${l.type}${l.type === 'string' ? '' : ` of ${count(l.elements)}`} · ${bytes(l.bytes)}` }))} />
      </Card>
      {k.name !== 'redis:cluster' && <MemoryByPrefix key={k.name} space={k.name} keys={k.keys} />}
    </div>
  )
}

function SlowCommands({ list }: { list: SlowCommand[] }) {
  const [utc] = useUTC()
  if (list.length === 0) return <Card title="Slow commands"><p class="empty">No command took longer than redis.slower-than.</p></Card>
  return (
    <Card title="Slow commands">
      <div class="scroll" tabIndex={0} role="region" aria-label="Slow commands">
        <table class="result stacked-rows">
          <thead><tr><th>When</th><th class="number">Took</th><th>Command</th><th>Database</th><th>Client</th></tr></thead>
          <tbody>
            {list.map((c) => (
              <tr key={c.id}>
                <td class="when lead">{formatTime(Math.floor(Date.parse(c.time) / 1000) * 1000, utc)}</td>
                <td class="number lead">{formatNumber(c.seconds, 'seconds')}</td>
                <td class="line"><Long text={commandLine(c.arguments)} /></td>
                <td data-label="Database">{c.database}</td>
                <td data-label="Client">{visible(`${c.name} ${c.client}`)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Card>
  )
}
