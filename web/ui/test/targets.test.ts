import { expect, it } from 'vitest'
import { chosenMonitors, type Monitor } from '../src/metrics/targets/monitors'
import { chosen, refusals } from '../src/metrics/targets/targets'

it('names refused samples and lists their target before healthy ones', () => {
  const t = (scrapePool: string) => ({ scrapePool, health: 'up', lastError: '', scrapeUrl: 'http://' + scrapePool, labels: {}, lastScrape: '', lastScrapeDuration: 0 })
  const losing = { ...t('b'), refusedSamples: 6, lastRefused: [{ reason: 'duplicate', samples: 2, series: 'hits', detail: 'the first one counts' }] }
  expect(refusals(losing)).toEqual(['2 duplicate, first in hits: the first one counts'])
  expect(chosen([t('a'), losing], '', '').map((x) => x.scrapePool)).toEqual(['b', 'a'])
  expect(chosen([t('a'), losing], '', 'duplicate')).toEqual([losing])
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
