import { expect, it } from 'vitest'
import { gapsOf, weekMs, type Answer } from '../src/graph/answers'
import { parseGaps } from '../src/shared/gaps'
import { band, gapTimes, gapTitle } from '../src/graph/shading'

const gaps = parseGaps('id=5f;cause=cut;state=away;min=150000, cause=novel;state=lost;max=2000;more=1')

it('reads the gaps of a header', () => {
  expect(parseGaps(null)).toEqual([])
  expect(gaps.map((g) => `${gapTitle(g)} ${gapTimes(g, true)}`)).toEqual([
    expect.stringContaining('Region link down: source unreachable since 1970-01-01 00:02:30'), expect.stringContaining('novel: lost until 1970-01-01 00:00:02'),
  ])
  expect(gapTimes({ ...gaps[0], min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }, true)).toBe('at any time')
})

it('places each gap once on the time axis', () => {
  expect(gapsOf([{ gaps }, { gaps }] as Answer[]).map((g) => band(g, [100, 200]))).toEqual([{ left: 50, width: 50 }, null])
  const [earlier] = gapsOf([{ gaps, earlier: true }] as Answer[])
  expect(band(earlier, [100, 200].map((t) => t + weekMs / 1000))).toEqual({ left: 50, width: 50 })
})
