// Says that a window is too short for its function, so that a graph has values only at some steps.

import { children, parse, source, type Expr } from '../promql/syntax'
import { queryRange } from '../shared/api'
import { parseValue, series } from '../shared/data'
import { beginning, visible } from '../shared/format'
import { useLookup } from '../shared/load'
import { formatDuration, parseDuration } from '../shared/time'
import type { Answer } from './answers'

const needTwoSamples = ['rate', 'irate', 'increase', 'delta', 'idelta', 'deriv', 'predict_linear']
const windowsMax = 3 // each costs a request
const steps = 40

// Window is the first argument of a call.
interface Window { name: string; text: string; ms: number }

function windowsOf(e: Expr, text: string): Window[] {
  if (e.kind !== 'call' || !needTwoSamples.includes(e.name) || e.args.length === 0) return children(e).flatMap((child) => windowsOf(child, text))
  const window = source(e.args[0], text)
  const ms = parseDuration(/\[(\w+)\][^\]]*$/.exec(window)?.[1] ?? '')
  return ms ? [{ name: e.name, text: window, ms }] : []
}

// isShort counts the samples at steps much finer than the window, since those of the graph may keep time with the scrapes.
async function isShort({ text, ms }: Window, { data }: Answer, signal: AbortSignal): Promise<boolean> {
  const endMs = 1000 * series(data).reduce((last, s) => Math.max(last, (s.values ?? s.histograms)?.at(-1)?.[0] ?? 0), 0)
  const stepMs = Math.ceil(ms / 7)
  const reply = await queryRange(`avg(count_over_time(${text}\n))`, endMs - steps * stepMs, endMs, stepMs / 1000, signal, 1, 'promql')
  const counts = series(reply.data)[0]?.values?.map(([, value]) => parseValue(value)) ?? []
  // A series that has just begun has few samples too, but not for long.
  const thin = counts.filter((n) => n < 2).length
  return counts.length > steps / 2 && counts.every((n) => n <= 2) && thin > counts.length / 10
}

export function ShortWindow({ answer }: { answer: Answer }) {
  const { data } = useLookup(`${answer.expr} ${answer.range.step}`, async (signal) => {
    const tree = parse(answer.expr)
    for (const window of tree ? windowsOf(tree, answer.expr).slice(0, windowsMax) : []) {
      if (await isShort(window, answer, signal)) return { data: window }
    }
    return { data: undefined }
  })
  if (!data) return null
  return (
    <p class="warning">
      The window of <code>{visible(beginning(data.text, 160))}</code> is too short. It often holds one sample, and <code>{data.name}</code> needs two.
      So values are missing, and sums are too low. Take at least <code>[{formatDuration(4 * data.ms)}]</code>.
    </p>
  )
}
