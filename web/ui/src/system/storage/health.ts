// What the node's own metrics say of its storage, in plain words.

import { damaged } from '../status/damage'
import { lasting } from '../../shared/duration'
import { about, count, counted, formatNumber } from '../../shared/format'

export interface Remark { state: 'good' | 'warn' | 'bad'; text: string }
export interface Job { name: string; text: string; done?: number; of?: number }

type Metrics = Map<string, number>

const reader = (m: Metrics) => (name: string) => m.get('varve_' + name) ?? 0

// remarks are the sentences, the worst first.
export function remarks(m: Metrics): Remark[] {
  const v = reader(m)
  const all: Remark[] = []
  const say = (state: Remark['state'], text: string) => all.push({ state, text })
  const [free, reserve] = [v('kv_free_bytes'), v('kv_reserve_bytes')]
  const [freeText, reserveText] = [formatNumber(free, 'bytes'), formatNumber(reserve, 'bytes')]
  if (free < 0) say('warn', 'The file system does not report how much space is free.')
  else if (free < reserve) say('bad', `Only ${freeText} of the disk are free: writes are refused until there are ${reserveText}.`)
  else if (free < 2 * reserve) say('warn', `${freeText} of the disk are free; below the disk reserve of ${reserveText} writes are refused.`)
  else say('good', `${freeText} of the disk are free; writes stop below the disk reserve of ${reserveText}.`)

  if (damaged(m).length > 0) say('bad', 'Some of the stored data is damaged and left out of query results: the status page says what, and what to do.')
  else say('good', 'No damage was found.')

  const waiting = v('tsdb_frozen_epochs')
  if (waiting > 4) say('bad', `${waiting} epochs wait to be flushed: writes get 503.`)
  else if (waiting > 2) say('warn', `${waiting} epochs wait to be flushed: flushes do not keep up.`)
  else say('good', `${count(v('tsdb_head_samples'))} samples are in memory and in the WAL, the oldest for ${lasting(v('tsdb_epoch_age_seconds'))}: they wait to be flushed.`)

  const syncs = v('kv_fsync_seconds_count')
  if (syncs > 0) {
    const mean = v('kv_fsync_seconds_sum') / syncs
    say(mean > 0.1 ? 'warn' : 'good', `An fsync takes ${about(mean, 'seconds')} on average${mean > 0.1 ? ', and every write waits for one' : ''}.`)
  }
  if (v('tsdb_seal_failures_total') > 0) say('warn', `${counted(v('tsdb_seal_failures_total'), 'compaction')} failed since the start; the log says why.`)
  if (v('kv_background_errors_total') > 0) say('bad', `Pebble’s flushes or compactions have failed ${counted(v('kv_background_errors_total'), 'time')}: look at the disk and the log.`)
  if (v('retention_failed_steps_total') > 0) say('warn', `${counted(v('retention_failed_steps_total'), 'step')} of retention failed; each is tried again.`)
  if (v('retention_clock_ahead_seconds') > 0) say('warn', `The clock is ${lasting(v('retention_clock_ahead_seconds'))} ahead of the time that retention trusts: nothing expires until the clock is steady.`)
  const order = { bad: 0, warn: 1, good: 2 }
  return all.sort((a, b) => order[a.state] - order[b.state])
}

// jobs are what the node does in the background now.
export function jobs(m: Metrics, now: number): Job[] {
  const v = reader(m)
  const all: Job[] = []
  const since = (job: string) => `for ${lasting(Math.max(0, now / 1000 - v(`tsdb_${job}_start_time_seconds`)))}`
  const parts = (job: string) => `${count(v(`tsdb_${job}_partitions_done`))} of ${count(v(`tsdb_${job}_partitions`))} partitions`
  if (v('tsdb_seals_running') > 0) {
    const [done, of] = [v('tsdb_seal_samples_done'), v('tsdb_seal_samples')]
    all.push({ name: 'Compacting a partition', text: `${count(done)} of ${count(of)} samples, ${since('seal')}`, done, of })
  }
  if (v('tsdb_downsample_partitions') > 0) {
    const [done, of] = [v('tsdb_downsample_samples_done'), v('tsdb_downsample_samples')]
    all.push({ name: 'Downsampling', text: `${parts('downsample')}, ${count(done)} of ${count(of)} samples, ${since('downsample')}`, done, of })
  }
  if (v('tsdb_deletion_partitions') > 0) {
    all.push({ name: 'Deleting samples', text: `${parts('deletion')}, ${since('deletion')}`, done: v('tsdb_deletion_partitions_done'), of: v('tsdb_deletion_partitions') })
  }
  if (v('tsdb_expired_partitions') > 0) all.push({ name: 'Removing expired data', text: `${counted(v('tsdb_expired_partitions'), 'partition')} waiting to be rewritten` })
  if (v('tsdb_frozen_epochs') > 0) all.push({ name: 'Flushing', text: `${counted(v('tsdb_frozen_epochs'), 'epoch')} waiting` })
  if (v('kv_compaction_debt_bytes') > 0) all.push({ name: 'Pebble’s compaction', text: `${formatNumber(v('kv_compaction_debt_bytes'), 'bytes')} to move` })
  return all
}
