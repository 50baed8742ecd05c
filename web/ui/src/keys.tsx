// The parts of the keyspaces page that cover both engines: hot keys, and policies.

import { getKV } from './api'
import { formatNumber, visible } from './format'
import { Bars, Card, Long, Problem, useData } from './parts'

interface Hot { keys: { keyspace: string; key?: string; key64?: string; cut?: boolean; per_second: number; share: number }[]; unreached: string[] }
interface Spaces { spaces: { name: string; declared: boolean; policy?: Record<string, string | number | boolean>; error?: string }[]; next?: string }

export function HotKeys() {
  const { data, error } = useData('hot', (signal) => getKV<Hot>('hot?limit=20', signal), 3000)
  return (
    <Card title="Hot keys" aside={<span class="note">estimated over the last 20 seconds</span>}>
      <Problem error={error} />
      {data && data.unreached.length > 0 && <p class="warning" role="status">These nodes did not respond: {visible(data.unreached.join(', '))}.</p>}
      {data && (data.keys.length === 0 ? <p class="empty">No key stands out.</p> : (
        <Bars unit="requests per second" rows={data.keys.map((k) => ({
          name: `${k.keyspace}/${k.key ?? `base64:${k.key64 ?? ''}`}${k.cut ? '…' : ''}`, value: k.per_second,
          text: `${formatNumber(k.per_second, 'persecond', 3)} · ${formatNumber(k.share, 'ratio', 2)}`,
        }))} />
      ))}
    </Card>
  )
}

const sizeFields = ['max_memory', 'value_max', 'watch_bytes', 'external_above']

// policyText lists a policy's fields but its engine.
export const policyText = (policy: Record<string, string | number | boolean>) => Object.entries(policy).filter(([field]) => field !== 'engine')
  .map(([field, value]) => (value === true ? field : `${field} ${sizeFields.includes(field) ? formatNumber(Number(value), 'bytes') : value}`)).join(', ')

export function Policies() {
  const { data, error } = useData('spaces', (signal) => getKV<Spaces>('spaces', signal), 10000)
  return (
    <Card title="Keyspaces over HTTP" aside={data?.next && <span class="note">the first {data.spaces.length}</span>}>
      <Problem error={error} />
      {data && (data.spaces.length === 0 ? <p class="empty">There is none yet. The first PUT to /kv/v1/NAME/KEY creates one.</p> : (
        <table class="result stacked-rows" aria-label="Policies">
          <thead><tr><th>Keyspace</th><th>Engine</th><th>Policy</th></tr></thead>
          <tbody>
            {data.spaces.map((s) => (
              <tr key={s.name}>
                <td class="lead"><Long text={s.name} /></td>
                <td data-label="Engine">{s.policy?.engine}</td>
                <td class={s.error ? 'line reason' : 'line'}>{visible(s.error ?? (s.declared ? policyText(s.policy ?? {}) : 'not declared'))}</td>
              </tr>
            ))}
          </tbody>
        </table>
      ))}
    </Card>
  )
}
