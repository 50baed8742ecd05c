// The requests behind the graphs of Home.

import { gapSentences } from '../../graph/answers'
import { loadPicture } from '../../metrics/explore/picture'
import { queue } from '../../metrics/explore/queue'
import { get, post, type QueryData } from '../../shared/api'
import { grid, lines, series } from '../../shared/data'
import type { Gap } from '../../shared/gaps'
import type { Inventory, Subject } from './subjects'

export interface Trend { times: number[]; lines: { name: string; values: (number | null)[] }[]; gaps: Gap[]; warnings: string[] }

export const stepSeconds = 30
const rangeSeconds = 3600
const namesMax = 1000

// The report of health, and whatever the user opens next, must not wait behind the graphs.
const inTurn = queue(2)

export function inventory(signal: AbortSignal): Inventory {
  const countOf = (expr: string) => inTurn(signal, async () => {
    const { data } = await post<QueryData>('query', { query: `count(${expr})`, dialect: 'promql' }, signal)
    return Number(series(data)[0]?.value?.[1] ?? 0)
  })
  const start = Date.now() / 1000 - rangeSeconds
  return {
    // A graph stays when all its senders have stopped.
    count: async (selector) => (await countOf(selector)) || countOf(`last_over_time(${selector}[${rangeSeconds}s])`),
    names: async (selector) => (await get<string[]>('label/__name__/values', { 'match[]': selector, start, limit: namesMax }, signal)).data,
  }
}

export async function loadTrend({ metric, lines: wanted = {} }: Subject, signal: AbortSignal): Promise<Trend> {
  if (metric) {
    const picture = await loadPicture({ metric, labels: { __ignore_usage__: '' }, range: `${rangeSeconds}s` }, signal)
    return { ...picture, lines: picture.lines.slice(0, 2).map((line) => ({ ...line, name: line.own.length > 0 ? line.brief : picture.caption })) }
  }
  // With whole steps, a line keeps its shape at a refresh, and the server can cache its points.
  const end = stepSeconds * Math.floor(Date.now() / 1000 / stepSeconds)
  const start = end - rangeSeconds
  const times = grid(start * 1000, end * 1000, stepSeconds)
  const replies = await Promise.all(Object.values(wanted).map((query) =>
    inTurn(signal, () => post<QueryData>('query_range', { query, start, end, step: stepSeconds, dialect: 'promql' }, signal))))
  return {
    times,
    lines: Object.keys(wanted).flatMap((name, i) => lines(series(replies[i].data), times, stepSeconds).map(({ values }) => ({ name, values }))),
    gaps: replies[0].gaps ?? [],
    warnings: [...new Set(replies.flatMap((reply) => [...(reply.warnings ?? []), ...gapSentences(reply.infos ?? [])]))],
  }
}

const pointsMin = 11

// trimmed leaves out the time before the first sample, so that the lines of a new server are more than a dot.
export function trimmed(trend: Trend): Trend {
  if (trend.gaps.length > 0) return trend
  const first = trend.times.findIndex((_, i) => trend.lines.some((line) => line.values[i] !== null))
  const from = Math.max(0, Math.min(first, trend.times.length - pointsMin))
  return { ...trend, times: trend.times.slice(from), lines: trend.lines.map((line) => ({ ...line, values: line.values.slice(from) })) }
}
