// The ServiceMonitors, PodMonitors and PrometheusRules that the server reads, each with its targets or the reason why it has none.

import { useState } from 'preact/hooks'
import { get } from '../../shared/api'
import { count, counted, visible } from '../../shared/format'
import { Listing, State } from '../../shared/listing'
import { useData } from '../../shared/load'
import { Card } from '../../shared/parts'
import { formatRoute } from '../../shared/route'

interface Endpoint { scrapePool: string; targets: number; reason?: string }
export interface Monitor { kind: string; namespace: string; name: string; refusal?: string; lastGoodInUse?: boolean; jobs?: Endpoint[]; rules?: number }
interface Watch { kind: string; state: string; error?: string }
interface Found { watches: Watch[]; objects: Monitor[] }

const rowsStep = 20

export const useMonitors = () => useData('monitors', (signal) => get<Found>('targets/monitors', {}, signal), 5000)

const lacksTargets = (m: Monitor) => (m.jobs ?? []).some((j) => j.reason)

// chosenMonitors are those with a text in their kind, name or reasons: first the refused ones, then those that lack targets.
export function chosenMonitors(all: Monitor[], text: string): Monitor[] {
  const words = (m: Monitor) => [m.kind, `${m.namespace}/${m.name}`, m.refusal, ...(m.jobs ?? []).map((j) => j.reason)].join(' ').toLowerCase()
  const trouble = (m: Monitor) => (m.refusal ? 0 : lacksTargets(m) ? 1 : 2)
  return all.filter((m) => words(m).includes(text.toLowerCase())).sort((a, b) => trouble(a) - trouble(b))
}

export function Monitors({ watches, objects }: Found) {
  const [search, setSearch] = useState('')
  const [rows, setRows] = useState(rowsStep)
  if (watches.length === 0) return null
  const shown = chosenMonitors(objects, search)
  const absent = watches.filter((w) => w.state === 'absent').map((w) => w.kind)
  return (
    <Card title="Monitors and PrometheusRules" class="searched" aside={
      <input type="search" aria-label="Search monitors" placeholder="namespace, name, reason" value={search} onInput={(e) => setSearch(e.currentTarget.value)} />}>
      {watches.filter((w) => w.error).map((w) => (
        <p key={w.kind} class="warning">Changes of {w.kind}s are not seen, and their last versions stay in force: {visible(w.error ?? '')}</p>
      ))}
      {shown.length === 0 && <p class="empty">{objects.length > 0 ? 'No object matches.' : 'No object was found.'}</p>}
      {shown.length > 0 && (
        <Listing label="Monitors and PrometheusRules" rows={shown.slice(0, rows)} columns={[
          ['Object', (m) => `${m.namespace}/${m.name}`, 'lead'],
          ['Kind', (m) => m.kind],
          ['State', stateOf],
          ['Result', (m) => <Result monitor={m} />, 'line'],
        ]} />
      )}
      {shown.length > rows && (
        <p class="note">The first {count(rows)} of {count(shown.length)} objects. <button type="button" onClick={() => setRows(rows + 100)}>Show more</button></p>
      )}
      {absent.length > 0 && <p class="note">The cluster has no CRD for {absent.join(', ')}. Varve notices a CRD that comes later.</p>}
    </Card>
  )
}

function stateOf(m: Monitor) {
  if (m.refusal) return <State text="refused" tone="failed" />
  return lacksTargets(m) ? <State text="lacks targets" tone="suspect" /> : <State text="in force" tone="up" />
}

function Result({ monitor: m }: { monitor: Monitor }) {
  const jobs = m.jobs ?? []
  return (
    <>
      {m.refusal && <div class="reason">{visible(m.refusal)}</div>}
      {m.lastGoodInUse && <div>Its last good version stays.</div>}
      {jobs.map((j, i) => (
        <div key={j.scrapePool}>
          {jobs.length > 1 && `Endpoint ${i}: `}
          <a href={formatRoute('targets', new URLSearchParams({ job: j.scrapePool }))}>{counted(j.targets, 'target')}</a>
          {j.reason && `: ${visible(j.reason)}`}
        </div>
      ))}
      {m.rules !== undefined && (
        <a href={formatRoute('rules', new URLSearchParams({ search: `prometheusRule/${m.namespace}/${m.name}` }))}>{counted(m.rules, 'rule')}</a>
      )}
    </>
  )
}
