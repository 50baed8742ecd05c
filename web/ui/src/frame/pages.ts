// All pages: their names in the address, their place in the menu, and their code, which
// comes when somebody opens them. The two pages that people come to first are part of the frame.

import type { ComponentType } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { HomePage } from '../overview/home/home'
import { QueryPage } from '../metrics/query/query'
import { mayFollow } from '../shared/leaving'
import type { Page, Route } from '../shared/route'

export type PageView = ComponentType<{ route: Route }>

export const groups = ['Overview', 'Metrics', 'Alerting', 'Data', 'System'] as const

interface Entry {
  title: string
  group: (typeof groups)[number]
  load(): PageView | Promise<PageView>
}

export const pages = {
  home: { title: 'Home', group: 'Overview', load: () => HomePage },
  views: { title: 'Dashboards', group: 'Overview', load: async () => (await import('../overview/views/page')).ViewsPage },
  manual: { title: 'Manual', group: 'Overview', load: async () => (await import('../overview/manual/page')).ManualPage },

  query: { title: 'Query', group: 'Metrics', load: () => QueryPage },
  changed: { title: 'What changed?', group: 'Metrics', load: async () => (await import('../metrics/changed/page')).ChangedPage },
  explore: { title: 'Explore', group: 'Metrics', load: async () => (await import('../metrics/explore/page')).ExplorePage },
  targets: { title: 'Targets', group: 'Metrics', load: async () => (await import('../metrics/targets/targets')).TargetsPage },
  refused: { title: 'Refused samples', group: 'Metrics', load: async () => (await import('../metrics/refused')).RefusedPage },
  cardinality: { title: 'Cardinality', group: 'Metrics', load: async () => (await import('../metrics/cardinality/cardinality')).CardinalityPage },

  alerts: { title: 'Alerts', group: 'Alerting', load: async () => (await import('../alerting/alerts')).AlertsPage },
  rules: { title: 'Rules', group: 'Alerting', load: async () => (await import('../alerting/rules')).RulesPage },

  keys: { title: 'Keys', group: 'Data', load: async () => (await import('../data/browse/keys')).KeysPage },
  keyspaces: { title: 'Keyspaces', group: 'Data', load: async () => (await import('../data/keyspaces/keyspaces')).KeyspacesPage },
  documents: { title: 'Documents', group: 'Data', load: async () => (await import('../data/documents/documents')).DocumentsPage },
  topics: { title: 'Topics', group: 'Data', load: async () => (await import('../data/topics/list')).TopicsPage },

  status: { title: 'Status', group: 'System', load: async () => (await import('../system/status/status')).StatusPage },
  storage: { title: 'Storage', group: 'System', load: async () => (await import('../system/storage/storage')).StoragePage },
  queries: { title: 'Query load', group: 'System', load: async () => (await import('../system/queries')).QueriesPage },
  cluster: { title: 'Cluster', group: 'System', load: async () => (await import('../system/cluster/cluster')).ClusterPage },
  regions: { title: 'Regions', group: 'System', load: async () => (await import('../system/regions/regions')).RegionsPage },
} satisfies Record<Page, Entry>

// front is the page of an empty address.
export const front: Page = 'home'

// openToRestricted are the pages that show only what a caller's selectors allow.
export const openToRestricted: Page[] = ['query', 'changed', 'explore', 'manual']

export function parseRoute(hash: string): Route {
  const [path, ...query] = hash.replace(/^#\/?/, '').split('?')
  const parameters = new URLSearchParams(query.join('?'))
  // A link with an expression needs no name of a page.
  return { page: Object.hasOwn(pages, path) ? (path as Page) : parameters.has('e0') ? 'query' : front, parameters }
}

export function useRoute(): Route {
  const [route, setRoute] = useState(() => parseRoute(location.hash))
  useEffect(() => {
    const changed = (e: HashChangeEvent) => mayFollow(e) && setRoute(parseRoute(location.hash))
    addEventListener('hashchange', changed)
    return () => removeEventListener('hashchange', changed)
  }, [])
  return route
}
