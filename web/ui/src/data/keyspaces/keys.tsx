// The parts of the keyspaces page that cover both engines: hot keys, and policies.

import { getKV, type KeyPart } from '../../shared/api'
import { Loading } from '../browse/progress'
import { keyOf, keysLink, measure, roughly, type Size } from '../browse/source'
import { formatNumber, quoted, visible } from '../../shared/format'
import { list } from '../../system/cluster/nodes'
import { useData } from '../../shared/load'
import { Bars, Card, Problem } from '../../shared/parts'
import { partsText } from '../../system/cluster/placed'
import { versionsLink } from '../../system/regions/versions'

interface Hot { keys: { keyspace: string; key?: string; key64?: string; cut?: boolean; per_second: number; share: number }[]; unreached: string[] }
interface Rule { prefix: string; regions?: string[]; home?: string }
type Policy = Record<string, string | number | boolean | string[] | Rule[]> & { engine?: string; rules?: Rule[] }
interface Space {
  name: string; declared: boolean; policy?: Policy; error?: string
  size?: Size; warning?: string
  shards?: KeyPart[]; moving?: boolean // absent while it rests on shard 1
}
interface Spaces { spaces: Space[]; next?: string }

export function HotKeys() {
  const { data, error } = useData('hot', (signal) => getKV<Hot>('hot?limit=20', signal), 3000)
  const nameOf = (k: Hot['keys'][number]) => `${k.keyspace}/${keyOf(k)}${k.cut ? '…' : ''}`
  const open = (name: string) => {
    const k = data!.keys.find((one) => nameOf(one) === name)!
    location.assign(keysLink({ space: k.keyspace, [k.cut ? 'prefix' : 'key']: keyOf(k) }))
  }
  return (
    <Card title="Hot keys" aside={<span class="note">estimated over the last 20 seconds</span>}>
      <Problem error={error} />
      {!data && !error && <Loading />}
      {data && data.unreached.length > 0 && <p class="warning" role="status">These nodes did not respond: {visible(data.unreached.join(', '))}.</p>}
      {data && (data.keys.length === 0 ? <p class="empty">No key stands out.</p> : (
        <Bars unit="requests per second" onPick={open} rows={data.keys.map((k) => ({
          name: nameOf(k), value: k.per_second,
          text: `${formatNumber(k.per_second, 'persecond', 3)} · ${formatNumber(k.share, 'ratio', 2)}`,
        }))} />
      ))}
    </Card>
  )
}

const sizeFields = ['max_memory', 'value_max', 'watch_bytes', 'external_above']

// The table shows the first two apart. The others mean nothing to a user.
const unlisted = ['engine', 'rules', 'id', 'nodes_version']

const valueText = (field: string, value: unknown) => (Array.isArray(value) ? list(value) : sizeFields.includes(field) ? formatNumber(Number(value), 'bytes') : value)

export const policyText = (policy: object) => Object.entries(policy).filter(([field]) => !unlisted.includes(field))
  .map(([field, value]) => (value === true ? field : `${field} ${valueText(field, value)}`)).join(', ')

// loadSpaces asks for the sizes of keyspaces that the list has not measured, one after another. One that is away leaves a gap.
async function loadSpaces(signal: AbortSignal) {
  const reply = await getKV<Spaces>('spaces?sizes=true', signal)
  for (const s of reply.data.spaces.filter((one) => one.policy?.engine === 'crdt' || (one.shards && one.policy?.engine === 'disk' && !one.size && !one.warning))) {
    await measure(s.name, signal).then(({ data }) => { s.size = data.size }, (e: Error) => {
      s.warning = `${s.warning ? `${s.warning}; ` : ''}its size is not known: ${e.message}`
    })
  }
  return reply
}

// Policies takes the figures of keyspaces in memory from the page, which has them already.
export function Policies({ inMemory }: { inMemory: { name: string; keys: number; usedBytes: number; warning?: string }[] }) {
  const { data, error } = useData('spaces', loadSpaces, 30000)
  const spaces = data?.spaces.map((s): Space => {
    const held = inMemory.find((k) => k.name === s.name)
    return held ? { ...s, size: { keys: held.keys, bytes: held.usedBytes, accuracy: held.warning ? 'at least' : 'exact' } } : s
  })
  const placed = data?.spaces.some((s) => s.shards)
  return (
    <Card title="Keyspaces over HTTP" aside={data?.next && <span class="note">the first {data.spaces.length}</span>}>
      <Problem error={error} />
      {!data && !error && <Loading />}
      {spaces && (spaces.length === 0 ? <p class="empty">There is none yet. The first PUT to /kv/v1/NAME/KEY creates one.</p> : (
        <table class="result stacked-rows" aria-label="Policies">
          <thead><tr><th>Keyspace</th><th>Engine</th><th class="number">Keys</th><th class="number">Size</th>{placed && <th>Stored on</th>}<th>Policy</th></tr></thead>
          <tbody>
            {spaces.map((s) => (
              <tr key={s.name}>
                <td class="lead setting"><a href={keysLink({ space: s.name })}>{s.name}</a></td>
                <td data-label="Engine">{s.policy?.engine}</td>
                <td class="number" data-label="Keys">{s.size && roughly(s.size, 'keys')}</td>
                <td class="number" data-label="Size">{s.size && roughly(s.size, 'bytes')}{s.size && s.policy?.engine === 'memory' && ' of memory'}</td>
                {placed && <td data-label="Stored on">{s.shards ? partsText(s.shards) : 'shard 1'}{s.moving && ', moving'}</td>}
                <td class={s.error ? 'line reason' : 'line'}>
                  {visible(s.error ?? (s.declared ? policyText(s.policy ?? {}) : 'not declared'))}
                  {s.policy?.rules?.map(({ prefix, ...rule }) => <div key={prefix} class="setting">prefix {quoted(prefix)}: {policyText(rule)}</div>)}
                  {s.warning && <div class="warning">{visible(s.warning)}</div>}
                  {s.policy?.engine === 'crdt' && <div><a href={versionsLink(s.name)}>Concurrent values of a key</a></div>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      ))}
    </Card>
  )
}
