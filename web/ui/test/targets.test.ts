import { expect, it } from 'vitest'
import { hasEnded } from '../src/metrics/refused'
import { chosenMonitors, type Monitor } from '../src/metrics/targets/monitors'
import { isRefusing, refusals } from '../src/metrics/targets/refusals'
import { chosen } from '../src/metrics/targets/targets'

it('names refused samples and lists their target before healthy ones', () => {
  const t = (scrapePool: string) => ({ scrapePool, health: 'up', lastError: '', scrapeUrl: 'http://' + scrapePool, labels: {}, lastScrape: '', lastScrapeDuration: 0 })
  const losing = { ...t('b'), lastScrape: '2026-01-01T00:00:00Z', lastRefusal: '2026-01-01T00:00:01Z', refusedSamples: 6, lastRefused: [{ reason: 'duplicate', samples: 2, series: 'hits', detail: 'the first one counts' }] }
  expect(refusals(losing)).toEqual(['2 duplicate, first in hits: the first one counts'])
  expect(chosen([t('a'), losing], '', '').map((x) => x.scrapePool)).toEqual(['b', 'a'])
  expect(chosen([t('a'), losing], '', 'duplicate')).toEqual([losing])
})

it('reads a refusal as past once a later scrape has lost nothing', () => {
  const at = (seconds: number) => new Date(seconds * 1000).toISOString()
  const target = { scrapePool: 'a', health: 'up', lastError: '', scrapeUrl: '', labels: {}, lastScrapeDuration: 0, scrapeInterval: '15s', lastRefusal: at(100) }
  expect([99, 101, 115].map((seconds) => isRefusing({ ...target, lastScrape: at(seconds) }))).toEqual([true, true, false])
  const hourly = { first: at(0), last: at(7200), requests: 3 }
  expect([hasEnded(hourly, 10_000e3), hasEnded(hourly, 20_000e3), hasEnded({ ...hourly, requests: 500 }, 7400e3)]).toEqual([false, true, true])
})

it('lists refused monitors first, then those that lack targets, and searches their reasons', () => {
  const monitor = (name: string, more: Partial<Monitor>) => ({ kind: 'ServiceMonitor', namespace: 'shop', name, ...more })
  const all = [
    monitor('fine', { jobs: [{ scrapePool: 'a', targets: 2 }] }),
    monitor('idle', { jobs: [{ scrapePool: 'b', targets: 0, reason: 'the Service `web` has no pods' }] }),
    monitor('broken', { refusal: '`basicAuth` is not supported' }),
  ]
  const names = (text: string) => chosenMonitors(all, text).map((m) => m.name)
  expect(names('')).toEqual(['broken', 'idle', 'fine'])
  expect(names('BasicAuth')).toEqual(['broken'])
  expect(names('shop/i')).toEqual(['idle'])
})
