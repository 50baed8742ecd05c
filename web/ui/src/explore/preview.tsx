// A graph of an expression over a range up to now, without anything to set.

import { useEffect, useMemo, useState } from 'preact/hooks'
import { ask, gapSentences, gapsOf, graphLines } from '../answers'
import { grid } from '../data'
import { Problem, useData, Warnings } from '../parts'
import { isDark, useTheme, useUTC } from '../store'
import { autoStep, parseDuration } from '../time'
import { emptyText } from './picture'

const seriesShown = 50

export function Preview({ expr, range, onZoom }: { expr: string; range: string; onZoom(from: number, to: number): void }) {
  const length = parseDuration(range)!
  const step = autoStep(length, 240)
  const [theme] = useTheme()
  const [utc] = useUTC()
  const [chart, setChart] = useState<typeof import('../chart') | null>(null)
  useEffect(() => void import('../chart').then(setChart, () => undefined), [])
  const { data, error } = useData('preview ' + expr, async (signal) => {
    const to = Math.floor(Date.now() / 1000) * 1000
    return { data: await ask({ expr, index: 0, range: { from: to - length, to, step } }, signal, seriesShown) }
  })
  const drawn = useMemo(() => {
    if (!data) return null
    const times = grid(data.range.from, data.range.to, step)
    return { times, lines: graphLines([data], times) }
  }, [data])
  if (error) return <Problem error={error} />
  if (!data || !drawn || !chart) return <p class="empty coming">Loading…</p>
  const warnings = <Warnings all={[...data.warnings.filter((w) => !w.startsWith('results truncated')), ...gapSentences(data.infos)]} />
  if (drawn.lines.length === 0) {
    return <>{warnings}<p class="empty">{emptyText(expr, range)}.</p></>
  }
  return (
    <>
      {warnings}
      <chart.Chart times={drawn.times} lines={drawn.lines} heat={null} drawing="lines" unit={drawn.lines[0].unit}
        gaps={gapsOf([data])} utc={utc} dark={isDark(theme)} onZoom={onZoom} />
      {drawn.lines.length === seriesShown && <p class="note">The first {seriesShown} series.</p>}
    </>
  )
}
