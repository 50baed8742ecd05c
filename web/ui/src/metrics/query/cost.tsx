// How far the queries of a panel are, and what they have cost.

import { against, useAccess } from '../../shared/access'
import type { Answer } from '../../graph/answers'
import { get, remove, seriesMax, type ActiveQuery, type Stats } from '../../shared/api'
import { series } from '../../shared/data'
import { about, count, counted, percentage } from '../../shared/format'
import { useLookup } from '../../shared/load'

const progressMs = 500

function progressText({ phase, samples = 0, seriesDone = 0, seriesTotal = 0 }: ActiveQuery): string {
  if (phase === 'queued') return 'queued'
  const total = Number(seriesTotal)
  return counted(Number(samples), 'sample') + (total > 0 ? `, ${percentage(Number(seriesDone) / total)} of ${count(total)} series` : '')
}

// Progress looks for the query among those that run.
export function Progress({ exprs }: { exprs: string[] }) {
  const { data: access } = useAccess()
  const { data: mine } = useLookup(access && !access.restricted ? exprs.join() : undefined, async (signal) => {
    await new Promise((done) => setTimeout(done, progressMs)) // Most queries end before that.
    const { data } = await get<{ queries: ActiveQuery[] }>('status/active_queries', {}, signal)
    return { data: data.queries.find((q) => exprs.some((expr) => q.query.replaceAll(/\s/g, '') === expr.replaceAll(/\s/g, ''))) }
  }, progressMs)
  return (
    <span class="cost" role="status">
      <span class="spinner" /> {mine ? progressText(mine) : 'running'}
      {mine && access && against(access) === '' && <button type="button" class="link" onClick={() => void remove('status/active_queries', { id: mine.id }).catch(() => undefined)}>cancel it on the server</button>}
    </span>
  )
}

export function Cost({ answers, tookMs }: { answers: Answer[]; tookMs: number }) {
  const total = (amount: (stats: Stats) => number) => answers.reduce((sum, a) => sum + (a.data.stats ? amount(a.data.stats) : 0), 0)
  const found = answers.map((a) => series(a.data).length)
  const bytes = total((s) => s.execution?.bytesRead ?? 0)
  const samples = total((s) => s.execution?.samples || s.samples.totalQueryableSamples)
  const parts = [
    `${count(found.reduce((a, b) => a + b))}${found.includes(seriesMax) ? ' or more' : ''} series`,
    `${about(tookMs / 1000, 'seconds')} in all`,
    `${about(total((s) => s.timings.execTotalTime), 'seconds')} on the server`,
    `${about(samples, 'short')} ${samples === 1 ? 'sample' : 'samples'}`,
  ]
  if (bytes > 0) parts.push(`${about(bytes, 'bytes')} read`)
  return <span class="cost">{parts.join(' · ')}</span>
}
