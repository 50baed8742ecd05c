// What the scrapes of a target have lost, and whether that goes on.

import type { Labels, Target } from '../../shared/api'
import { count } from '../../shared/format'
import { parseDuration } from '../../shared/time'

// Scraped is a target with what its scrapes lost; the fields are absent where nothing was refused.
export interface Scraped extends Target {
  discoveredLabels?: Labels
  scrapeInterval?: string
  refusedSamples?: number; lastRefusal?: string
  lastRefused?: { reason: string; samples: number; exemplars?: number; series: string; detail: string }[]
}

// refusals says what the latest scrape with a refusal lost, a line a reason.
export const refusals = (t: Scraped) => (t.lastRefused ?? []).map((r) => `${count(r.samples + (r.exemplars ?? 0))} ${r.reason}, first in ${r.series}: ${r.detail}`)

// isRefusing reports whether the last scrape has lost samples.
export function isRefusing({ lastRefusal, lastScrape, scrapeInterval = '' }: Scraped): boolean {
  return !!lastRefusal && Date.parse(lastScrape) - Date.parse(lastRefusal) <= (parseDuration(scrapeInterval) ?? 0) / 2
}
