// The tiles of the front page, and the routes that each one asks.

import { otherTenant } from '../access'
import { loadAlerting } from '../alerting/load'
import type { RuleList } from '../alerting/model'
import { get, metrics, type ClusterStatus, type Target } from '../api'
import type { BackupStatus } from '../backup'
import { damaged } from '../damage'
import type { Destination } from '../forward'
import type { Regions } from '../regions'
import { encodeQuery, formatRoute, newPanel } from '../route'
import type { When } from '../time'
import {
  alertsFinding, backupFinding, diskFinding, doubted, finding, forwardFinding, refusedFinding, targetsFinding, verdictFinding, writesFinding,
  type Finding, type Overview,
} from './findings'

export interface Check {
  title: string
  link: string
  wholeNode?: boolean
  optional?: boolean // most servers have no such tile
  // load returns null if the server has no such thing, and needs no tile for it.
  load(signal: AbortSignal, when: When): Promise<Finding | null>
}

export const waitMs = 8000 // for the responses of one tile

const writesLink = formatRoute('query', encodeQuery({
  from: 'now-1h', to: 'now', step: '', refresh: '',
  panels: [
    ['Samples stored', 'sum by (instance) (rate(varve_tsdb_appended_samples_total[5m]) + rate(varve_tsdb_appended_histograms_total[5m]))'],
    ['Write requests', 'sum by (code) (rate(varve_ingest_requests_total[5m]))'],
  ].map(([title, expr]) => ({ ...newPanel(expr), title })),
}))

async function alerts(signal: AbortSignal) {
  const [{ data, warnings = [] }, recording, tenant] = await Promise.all([
    loadAlerting(signal), get<RuleList>('rules', { type: 'record' }, signal), otherTenant(),
  ])
  const lacking = data.managersError ? [`The alerts of the embedded Alertmanager are not known: ${data.managersError.message}`] : []
  return doubted(alertsFinding(data.groups, data.sourceErrors?.length ?? 0, recording.data.groups, tenant), [...warnings, ...lacking])
}

async function targets(signal: AbortSignal) {
  const [{ data, warnings }, omitted, listed, tenant] = await Promise.all([
    get<{ activeTargets: Target[] }>('targets', { state: 'active' }, signal), get<{ jobs: unknown[] }>('status/omitted', {}, signal),
    get<{ jobs: { scrapePool: string }[] }>('targets/dropped', {}, signal), otherTenant(),
  ])
  const jobs = listed.data.jobs.map((j) => j.scrapePool)
  return doubted(targetsFinding(data.activeTargets, omitted.data.jobs.length, jobs, tenant), warnings)
}

// refused stands in for the tile Writes, which other tenants do not get.
async function refused(signal: AbortSignal) {
  if (!(await otherTenant())) return null
  const { data, warnings = [] } = await get<{ senders: { reason: string; last: string }[] }>('status/refused', {}, signal)
  const found = refusedFinding(data.senders, Date.now())
  return found || warnings.length > 0 ? doubted(found ?? finding('none', ''), warnings) : null
}

async function cluster(signal: AbortSignal, when: When) {
  const { data: c } = await get<ClusterStatus>('status/cluster', {}, signal)
  const alone = finding('none', 'One node', 'This server is not part of a cluster.')
  if (c.alone && !c.copies) return alone
  const { follow, judge, judgeCopies, present, shardsOf, withCopies } = await import('../nodes')
  const copies = judgeCopies(c.copies, when)
  if (c.alone) return copies ? verdictFinding(copies, 'One node') : alone
  const trail = follow([], c, Date.now())
  const sharded = shardsOf(c).flatMap((s) => s.nodes.map((n) => n.up))
  const up = sharded.length > 0 ? sharded : present(c.nodes ?? [], trail).map((n) => n.state === 'up')
  const verdict = withCopies(judge(c, trail, when), copies)
  return verdictFinding(verdict, up.length > 0 ? `${up.filter(Boolean).length} of ${up.length} up` : 'Not serving')
}

async function regions(signal: AbortSignal) {
  const { data: r } = await get<Regions>('status/regions', {}, signal)
  if (r.name === '' && r.keyspaces.length === 0) return null
  const { judgeRegions } = await import('../regions')
  return verdictFinding(judgeRegions(r), `${r.peers.filter((p) => p.state === 'up').length} of ${r.peers.length} peers up`)
}

async function damage(signal: AbortSignal) {
  const found = damaged((await metrics(signal)).data)
  return found.length > 0 ? finding('bad', 'Damaged data', ...found) : finding('good', 'None known', 'This node has met no damaged data.')
}

async function forwarding(signal: AbortSignal) {
  const { data } = await get<{ destinations: Destination[]; warnings: string[] }>('status/forward', {}, signal)
  const found = forwardFinding(data.destinations)
  return found || data.warnings.length > 0 ? doubted(found ?? finding('none', ''), data.warnings) : null
}

// Two tiles ask for the overview at the same moment, and share the request. So neither may cancel it.
let asked: Promise<Overview> | undefined
const overview = () =>
  (asked ??= get<Overview>('status/overview', {}, AbortSignal.timeout(waitMs)).then((r) => r.data).finally(() => { asked = undefined }))

const backup = async (signal: AbortSignal) => backupFinding((await get<BackupStatus>('status/backup', {}, signal)).data)

export const checks: Check[] = [
  { title: 'Alerts', link: '#/alerts', load: alerts },
  { title: 'Targets', link: '#/targets', load: targets },
  { title: 'Refused samples', link: '#/refused', optional: true, load: refused },
  { title: 'Nodes', link: '#/cluster', wholeNode: true, load: cluster },
  { title: 'Writes', link: writesLink, wholeNode: true, load: () => overview().then(writesFinding) },
  { title: 'Disk', link: '#/storage', wholeNode: true, load: () => overview().then(diskFinding) },
  { title: 'Last backup', link: '#/storage', wholeNode: true, load: backup },
  { title: 'Damage', link: '#/status', wholeNode: true, load: damage },
  { title: 'Regions', link: '#/regions', wholeNode: true, optional: true, load: regions },
  { title: 'Forwarding', link: '#/status', wholeNode: true, optional: true, load: forwarding },
]
