// The storage page: what is on disk, by time, and how well it is packed.

import { against, ofNode, useAccess } from '../../shared/access'
import { get, metrics, post, type Block } from '../../shared/api'
import { Archive } from './archive'
import { BackupLine } from './backup'
import { Deletions } from './deletions'
import { Folder, type DiskStatus } from './folder'
import { about, count, formatNumber, visible } from '../../shared/format'
import { jobs, remarks } from './health'
import { useData } from '../../shared/load'
import { Card, Facts, Problem } from '../../shared/parts'
import { Retention, RetentionNotices } from './retention'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { useState } from 'preact/hooks'

export interface Partition { key: string; tenant: number; start: number; end: number; blocks: Block[]; samples: number; series: number; bytes: number; states: string[]; resolution: string }

// partitions groups generations by their window, which begins their names: tenant,
// resolution, start and shard, in 30 hexadecimal digits.
export function partitions(blocks: Block[]): Partition[] {
  const all = new Map<string, Partition>()
  for (const b of blocks) {
    const key = b.id.slice(0, 30)
    let p = all.get(key)
    if (!p) all.set(key, (p = { key, tenant: b.tenant, start: b.minTime, end: b.maxTime, blocks: [], samples: 0, series: 0, bytes: 0, states: [], resolution: b.resolution ?? 'raw' }))
    p.blocks.push(b)
    p.start = Math.min(p.start, b.minTime)
    p.end = Math.max(p.end, b.maxTime)
    p.samples += b.stats.numSamples
    p.series = Math.max(p.series, b.stats.numSeries)
    p.bytes += b.stats.numBytes
    if (!p.states.includes(b.state)) p.states.push(b.state)
  }
  return [...all.values()].sort((a, b) => b.start - a.start)
}

export function StoragePage() {
  const { data: access, error } = useAccess()
  if (!access) return <Problem error={error} />
  const refusal = against(access)
  const mayDelete = access.scopes.includes('admin')
  return (
    <>
      {access.wholeNode && <RetentionNotices />}
      {access.wholeNode ? <Stored maySeal={refusal === ''} /> : <Card title="Partitions"><p class="empty">{ofNode(access, mayDelete ? 'Partitions, health, jobs and what retention removes are' : 'Partitions, health and jobs are')}</p></Card>}
      {mayDelete && access.wholeNode && <Retention />}
      {refusal === '' ? <Deletions /> : <Card title={mayDelete ? 'Deletions' : 'Retention and deletions'}><p class="empty">{refusal}</p></Card>}
    </>
  )
}

const compacting = 'Compacting…'

// Stored is what is on disk and in memory of all tenants.
function Stored({ maySeal }: { maySeal: boolean }) {
  const [utc] = useUTC()
  const [done, setDone] = useState('')
  const [failed, setFailed] = useState<Error | undefined>()
  const { data, error, again, old } = useData('blocks', (signal) => get<{ blocks: Block[]; tenants?: Record<number, string> }>('status/tsdb/blocks', {}, signal), 10000)
  const own = useData('metrics', metrics, 2000)
  const disk = useData('disk', (signal) => get<DiskStatus>('status/disk', {}, signal), 10000)
  const all = partitions(data?.blocks ?? [])
  const sum = (f: (p: Partition) => number) => all.reduce((n, p) => n + f(p), 0)
  const ofSamples = (field: 'samples' | 'bytes') => sum((p) => (p.resolution === 'raw' ? p[field] : 0))
  const [samples, bytes] = [ofSamples('samples'), sum((p) => p.bytes)]
  const most = Math.max(1, ...all.map((p) => p.bytes))
  const seal = async () => {
    setDone(compacting)
    setFailed(undefined)
    try {
      const { data } = await post<{ partitions: { numSamples: number }[] }>('admin/tsdb/seal', {})
      setDone(`${count(data.partitions.reduce((n, p) => n + p.numSamples, 0))} samples compacted in ${data.partitions.length} partitions.`)
      again()
      disk.again()
    } catch (e) {
      setDone('')
      setFailed(e as Error)
    }
  }
  return (
    <>
      <Problem error={error} />
      <Facts rows={[
        ['Data directory', formatNumber(disk.data?.totalBytes, 'bytes')], ['In partitions', formatNumber(disk.data?.partitionBytes ?? bytes, 'bytes')], ['Raw samples on disk', formatNumber(samples, 'short')],
        ['Bytes per raw sample', samples > 0 ? about(ofSamples('bytes') / samples, 'short') : '–'], ['Partitions', count(all.length)],
        ['Samples in memory', formatNumber(own.data?.get('varve_tsdb_head_samples'), 'short')],
      ]} />
      <div class="columns even">
        <Card title="Health">
          <Problem error={own.error} />
          <ul class="remarks">{own.data && remarks(own.data).map((r) => <li key={r.text} class={r.state}>{r.text}</li>)}<BackupLine /></ul>
        </Card>
        <Card title="Jobs">
          {own.data && jobs(own.data, Date.now()).length === 0 && <p class="empty">No job is running.</p>}
          {own.data && jobs(own.data, Date.now()).map((j) => (
            <div key={j.name} class="running"><b>{j.name}</b><span class="cost">{j.text}</span>{j.of !== undefined && j.of > 0 && <progress max={j.of} value={j.done} aria-label={j.name} />}</div>
          ))}
        </Card>
      </div>
      <Folder disk={disk.data} error={disk.error} />
      <Archive utc={utc} />
      <Card title="Timeline"><Timeline all={all} head={(own.data?.get('varve_tsdb_head_samples') ?? 0) > 0 ? (own.data?.get('varve_tsdb_epoch_age_seconds') ?? 0) * 1000 : 0} utc={utc} /></Card>
      <Card title="Partitions" aside={maySeal && <span><span class="note">{done} </span><button type="button" disabled={old || done === compacting} onClick={() => void seal()}>Compact now</button></span>}>
        <Problem error={failed} />
        {all.length === 0 && <p class="empty">Nothing has been flushed yet: what arrived in the last minutes is in memory and in the WAL.</p>}
        {all.length > 0 && <div class="scroll" tabIndex={0} role="region" aria-label="Partitions">
          <table class="result stacked-rows">
            <thead><tr><th>Begins</th><th>Ends</th><th>Tenant</th><th>State</th><th>Resolution</th><th class="number">Generations</th><th class="number">Series</th><th class="number">Samples</th><th class="number">Bytes</th><th class="number">Bytes per sample</th><th class="timeline">Size</th></tr></thead>
            <tbody>
              {all.map((p) => (
                <tr key={p.key}>
                  <td class="when lead">{formatTime(p.start, utc)}</td>
                  <td class="when" data-label="Ends">{formatTime(p.end, utc)}</td>
                  <td class="setting" data-label="Tenant">{visible(data?.tenants?.[p.tenant] ?? `number ${p.tenant}`)}</td>
                  <td>{p.states.map((s) => <em key={s} class={'state ' + s}>{stateName(s)}</em>)}</td>
                  <td>{p.resolution}</td>
                  <td class="number" data-label="Generations">{p.blocks.length}</td>
                  <td class="number" data-label="Series">{count(p.series)}</td>
                  <td class="number" data-label="Samples">{count(p.samples)}</td>
                  <td class="number lead">{formatNumber(p.bytes, 'bytes')}</td>
                  <td class="number" data-label="Bytes per sample">{p.samples > 0 ? about(p.bytes / p.samples, 'short') : ''}</td>
                  <td class="timeline"><div class="bar" style={{ width: `${(p.bytes / most) * 100}%` }} /></td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>}
      </Card>
    </>
  )
}

export interface Lane { resolution: string; bars: { key: string; state: string; left: number; width: number; title: string }[] }

// lanes place partitions on a line of time, in percent: one lane a resolution, the
// head at the end of the raw one.
export function lanes(all: Partition[], head: number, now: number, name: (ms: number) => string): Lane[] {
  const [from, to] = [Math.min(now - head, ...all.map((p) => p.start)), Math.max(now, ...all.map((p) => p.end))]
  const span = Math.max(1, to - from)
  const place = (start: number, end: number) => ({ left: ((start - from) / span) * 100, width: Math.max(0.4, ((end - start) / span) * 100) })
  const by = new Map<string, Lane>([['raw', { resolution: 'raw', bars: [] }]])
  for (const p of all) {
    if (!by.has(p.resolution)) by.set(p.resolution, { resolution: p.resolution, bars: [] })
    const state = p.resolution !== 'raw' ? 'downsampled' : p.states.includes('flushed') ? 'flushed' : p.states[0] ?? 'flushed'
    by.get(p.resolution)!.bars.push({
      key: p.key, state, ...place(p.start, p.end),
      title: `${name(p.start)} to ${name(p.end)}: ${stateName(state)}, ${count(p.series)} series, ${count(p.samples)} samples, ${formatNumber(p.bytes, 'bytes')}`,
    })
  }
  if (head > 0) by.get('raw')!.bars.push({ key: 'head', state: 'head', ...place(now - head, now), title: `The last ${formatNumber(head / 1000, 'seconds')} are in memory and in the WAL` })
  return [...by.values()]
}

const barStates = ['head', 'flushed', 'sealed', 'downsampled']
const stateNames: Record<string, string> = { head: 'in memory', sealed: 'compacted' }
const stateName = (state: string) => stateNames[state] ?? state

function Timeline({ all, head, utc }: { all: Partition[]; head: number; utc: boolean }) {
  const now = Date.now()
  const name = (ms: number) => formatTime(Math.floor(ms / 1000) * 1000, utc)
  if (all.length === 0 && head === 0) return <p class="empty">Nothing is stored yet.</p>
  return (
    <div class="lanes">
      {lanes(all, head, now, name).map((lane) => (
        <div key={lane.resolution} class="lane">
          <span>{lane.resolution}</span>
          <div role="img" aria-label={`Partitions of resolution ${lane.resolution}: ${lane.bars.length}`}>
            {lane.bars.map((b) => <i key={b.key} class={b.state} style={{ left: `${b.left}%`, width: `${b.width}%` }} title={b.title} />)}
          </div>
        </div>
      ))}
      <div class="lane"><span /><div class="ends"><time>{name(Math.min(now - head, ...all.map((p) => p.start)))}</time><time>{name(now)}</time></div></div>
      <p class="note keys">{barStates.map((s) => <span key={s}><i class={s} /> {stateName(s)}</span>)}</p>
    </div>
  )
}
