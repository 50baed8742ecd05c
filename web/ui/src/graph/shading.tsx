// The gaps of a graph: a hatched band for each one, and a key that says the same in words.

import type { ComponentChildren } from 'preact'
import { weekMs } from './answers'
import type { Gap } from '../shared/gaps'
import { formatTime } from '../shared/time'
import './shading.css'

const causes: Record<string, string> = {
  takeover: 'Takeover', cut: 'Region link down', refill: 'Region refill', refused: 'Refused from a region', shard: 'Shard', detour: 'Shard’s writes rerouted',
  'lose-data': 'Shard abandoned', restore: 'Restore', repair: 'Repair', ha: 'HA pair', damage: 'Damage', recording: 'Recorded from partial input',
  owed: 'Missed rule evaluations', import: 'Import', full: 'Full disk', lag: 'Rule group lags', 'no-leader': 'No leader',
}

const states: Record<string, string> = { away: 'source unreachable' }

export const gapTitle = (g: Gap) => `${causes[g.cause] ?? g.cause}: ${states[g.state] ?? g.state}${g.earlier ? ', a week before' : ''}`

const dateMax = 8.64e15

export function gapTimes({ min, max }: Gap, utc: boolean): string {
  const [from, to] = [min, max].map((ms) => Math.abs(ms) < dateMax && formatTime(Math.floor(ms / 1000) * 1000, utc))
  return from && to ? `from ${from} to ${to}` : from ? `since ${from}` : to ? `until ${to}` : 'at any time'
}

// band places a gap on a time axis of seconds, in percent. It is null for a gap that only a window or an offset reaches.
export function band(g: Gap, times: number[]): { left: number; width: number } | null {
  const [from, to] = [g.min, g.max].map((ms) => (100 * ((ms + (g.earlier ? weekMs : 0)) / 1000 - times[0])) / (times.at(-1)! - times[0] || 1))
  const left = Math.max(0, from)
  return to < 0 || from > 100 ? null : { left, width: Math.min(100, to) - left }
}

const labelRows = 4

export function Shading({ gaps, times, box, children }: { gaps: Gap[]; times: number[]; box: Record<string, number>; children?: ComponentChildren }) {
  return (
    <div class="shading" aria-hidden="true" style={Object.fromEntries(Object.entries(box).map(([side, n]) => [side, `${n}px`]))}>
      {children}
      {gaps.map((g, i) => {
        const at = band(g, times)
        return at && (
          <div key={i} class={`hatched ${g.state}`} style={{ left: `${at.left}%`, width: `${at.width}%` }}>
            <span style={{ top: `${4 + 22 * (i % labelRows)}px`, [at.left > 50 ? 'right' : 'left']: '3px' }}>{gapTitle(g)}</span>
          </div>
        )
      })}
    </div>
  )
}

export function GapKey({ gaps, times, utc }: { gaps: Gap[]; times: number[]; utc: boolean }) {
  return (
    <ul class="gap-key note" aria-label="Gaps">
      {gaps.map((g, i) => (
        <li key={i}>
          <i class={`hatched ${g.state}`} /><a href="#/status">{gapTitle(g)}</a> {gapTimes(g, utc)}{!band(g, times) && ', outside the graph'}
        </li>
      ))}
    </ul>
  )
}
