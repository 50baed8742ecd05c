// The targets that a job's relabelling dropped. The server searches them, since there may be many thousands.

import { useState } from 'preact/hooks'
import { get, type Labels } from '../../shared/api'
import { count, counted, visible } from '../../shared/format'
import { useData } from '../../shared/load'
import { Card, Problem } from '../../shared/parts'
import { masked, ruleText, TargetRow, verdict, type Rule } from './relabelling'

interface Target { discoveredLabels: Labels; rule: number; value: string }
interface Found { dropped: number; kept: number; rules: Rule[]; byRule: number[]; targets: Target[] }

const [rowsStep, rowsMax] = [50, 1000]

// Kubernetes gives a pod's address, and people know its name.
const nameLabels = ['pod', 'service', 'ingress', 'node'].map((role) => `__meta_kubernetes_${role}_name`)
const nameOf = (labels: Labels) => [labels.__meta_kubernetes_namespace, labels[nameLabels.find((n) => labels[n]) ?? '']].filter((t) => t).join('/')

interface Props { job: string; search: string; rule: string; onChange(to: { dropped?: string; rule?: string }): void }

export function Dropped({ job, search, rule, onChange }: Props) {
  const [limit, setLimit] = useState(rowsStep)
  const asked = { scrapePool: job, search, rule, limit }
  const { data, error } = useData(JSON.stringify(asked), (signal) => get<Found>('targets/dropped', asked, signal), 15000)
  const matching = data?.byRule.reduce((sum, n, i) => sum + (rule === '' || rule === String(i + 1) ? n : 0), 0) ?? 0
  return (
    <Card title={`Dropped targets of ${job}`} class="searched" aside={
      <input type="search" aria-label="Search dropped targets" placeholder="value or label=value" value={search}
        onInput={(e) => onChange({ dropped: e.currentTarget.value })} />}>
      <Problem error={error} />
      {!data && !error && <p class="empty">Loading…</p>}
      {data && data.kept < data.dropped && (
        <p class="warning">Of {count(data.dropped)} dropped targets, keep_dropped_targets keeps {count(data.kept)}. Only these are searched and counted below.</p>
      )}
      <ul class="droppers">
        {data?.rules.map((r, i) => {
          const chosen = rule === String(i + 1)
          return (data.byRule[i] > 0 || chosen) && (
            <li key={i}>
              <button type="button" aria-pressed={chosen} onClick={() => onChange({ rule: chosen ? '' : String(i + 1) })}>
                Rule {i + 1} drops {count(data.byRule[i])}
              </button>
              <code>{ruleText(r)}</code>
            </li>
          )
        })}
      </ul>
      {data && matching === 0 && <p class="empty">No dropped target matches. The search is case-sensitive.</p>}
      {data && data.targets.length > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Dropped targets">
          <table class="result stacked-rows wrapped">
            <thead><tr><th>Address</th><th>Dropped by</th><th><span class="unseen">Details</span></th></tr></thead>
            <tbody>
              {data.targets.map(({ discoveredLabels: labels, rule: number, value }) => {
                const address = visible(masked(labels.__address__ ?? 'no address'))
                return (
                  <TargetRow key={JSON.stringify(labels)} job={job} discovered={labels} name={address} columns={3}>
                    <td class="lead">{address} <span class="note">{visible(nameOf(labels))}</span></td>
                    <td class="line">Rule {number}: {verdict(data.rules[number - 1], value)}</td>
                  </TargetRow>
                )
              })}
            </tbody>
          </table>
        </div>
      )}
      {data && data.targets.length < matching && (
        <p class="note">
          The first {count(data.targets.length)} of {counted(matching, 'target')}.{' '}
          {limit < rowsMax ? <button type="button" onClick={() => setLimit(Math.min(limit * 2, rowsMax))}>Show more</button> : 'Search for the others.'}
        </p>
      )}
    </Card>
  )
}
