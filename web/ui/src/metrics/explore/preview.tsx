// A graph of an expression over a period, without anything to set.

import { useMemo } from 'preact/hooks'
import { ask, gapSentences, gapsOf, graphLines } from '../../graph/answers'
import { useChart } from '../../graph/results'
import { grid } from '../../shared/data'
import { useData } from '../../shared/load'
import { Problem, Warnings } from '../../shared/parts'
import { SeesOnly } from '../../shared/restricted'
import { isDark, useTheme, useUTC } from '../../shared/store'
import { autoStep, parseDuration } from '../../shared/time'
import { emptyText, type Picture } from './picture'
import { bounds, type Period } from './place'

const seriesShown = 50

// ranked has the lines of an expression with many, the oddest first.
interface Props { expr: string; period: Period; ranked?: Picture; onZoom(from: number, to: number): void }

export function Preview({ expr, period, ranked, onZoom }: Props) {
  const step = autoStep(parseDuration(period.range)!, 240)
  const [theme] = useTheme()
  const [utc] = useUTC()
  const { data: chart, error: chartError } = useChart()
  const { data, error } = useData('preview ' + expr, async (signal) => {
    return { data: await ask({ expr, index: 0, range: { ...bounds(period), step }, dialect: 'promql' }, signal, seriesShown) }
  })
  const drawn = useMemo(() => {
    if (!data) return null
    const times = grid(data.range.from, data.range.to, step)
    const lines = graphLines([data], times)
    if (!ranked || lines.length < seriesShown) return { times, lines }
    return { times: ranked.times, lines: ranked.lines.slice(0, seriesShown).map((line, hue) => ({ ...lines[0], ...line, key: line.name, hue })) }
  }, [data])
  const problem = (error ?? chartError) && <Problem error={error ?? chartError} />
  if (!data || !drawn || !chart) return problem || <p class="empty coming">Loading…</p>
  const warnings = <Warnings all={[...data.warnings.filter((w) => !w.startsWith('results truncated')), ...gapSentences(data.infos)]} />
  if (drawn.lines.length === 0) {
    return <>{warnings}<p class="empty">{emptyText(expr, period)}.</p><SeesOnly /></>
  }
  return (
    <>
      {problem}
      {warnings}
      <chart.Chart times={drawn.times} lines={drawn.lines} heat={null} drawing="lines" unit={drawn.lines[0].unit}
        gaps={gapsOf([data])} utc={utc} dark={isDark(theme)} onZoom={onZoom} />
      {drawn.lines.length === seriesShown && <p class="note">The {ranked ? `${seriesShown} most unusual` : `first ${seriesShown}`} series.</p>}
    </>
  )
}
