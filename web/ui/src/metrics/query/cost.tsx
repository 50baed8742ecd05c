// How far the queries of a panel are, and what they have cost.

import { useEffect, useState } from 'preact/hooks'
import { against, isRestricted, useAccess } from '../../shared/access'
import type { Answer } from '../../graph/answers'
import { get, remove, seriesMax, type ActiveQuery, type Stats } from '../../shared/api'
import { series } from '../../shared/data'
import { about, count, counted, percentage } from '../../shared/format'

// Progress looks for the query among those that run.
export function Progress({ exprs }: { exprs: string[] }) {
  const [text, setText] = useState('')
  const [id, setId] = useState<string | null>(null)
  const { data: access } = useAccess()
  useEffect(() => {
    const control = new AbortController()
    const timer = setInterval(async () => {
      if (await isRestricted()) return
      try {
        const { data } = await get<{ queries: ActiveQuery[] }>('status/active_queries', {}, control.signal)
        const mine = data.queries.find((q) => exprs.some((expr) => q.query.replaceAll(/\s/g, '') === expr.replaceAll(/\s/g, '')))
        if (!mine) return
        setId(String(mine.id))
        const [done, total] = [Number(mine.seriesDone ?? 0), Number(mine.seriesTotal ?? 0)]
        setText(mine.phase === 'queued' ? 'queued' : `${counted(Number(mine.samples ?? 0), 'sample')}${total > 0 ? `, ${percentage(done / total)} of ${count(total)} series` : ''}`)
      } catch {
        // The next turn tells.
      }
    }, 500)
    return () => { control.abort(); clearInterval(timer) }
  }, [exprs.join()])
  return (
    <span class="cost" role="status">
      <span class="spinner" /> {text || 'running'}
      {id !== null && access && against(access) === '' && <button type="button" class="link" onClick={() => void remove('status/active_queries', { id }).catch(() => undefined)}>cancel it on the server</button>}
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
