// Translates the addresses of Prometheus's pages, as runbooks and notifications have them.
// The server answers their paths with this application: see web/files.go.

import { asDialect, encodeQuery, formatRoute, newPanel, panelsMax, type Panel } from '../shared/route'
import { fixedMoment, formatDuration, parseDuration, parseTime } from '../shared/time'

// translateLink returns the route for an address of Prometheus, or null for any other.
export function translateLink(url: URL): string | null {
  const p = url.searchParams
  const given = (pairs: Record<string, string | null>) => new URLSearchParams(Object.entries(pairs).filter((pair): pair is [string, string] => Boolean(pair[1])))
  const only = (name: string) => (p.getAll(name).length === 1 ? p.get(name) : null)
  // A fragment names a group or a job, unless it is a route of Alertmanager's pages.
  const anchor = url.hash.startsWith('#/') ? '' : new URLSearchParams('a=' + url.hash.slice(1)).get('a')!
  const page = url.pathname.split('/').at(-1)
  switch (page) {
    case 'graph': case 'query':
      return formatRoute('query', translateGraph(p))
    case 'alerts': case 'rules':
      if (url.hash.startsWith('#/')) return formatRoute('alerts', translateAlertmanager(url.hash))
      return formatRoute(page, given({ search: p.get('search') || anchor, state: only('state') }))
    case 'config': case 'flags': case 'status':
      return formatRoute('status', given({}))
    case 'tsdb-status':
      return formatRoute('cardinality', given({}))
    case 'targets': case 'service-discovery':
      return formatRoute('targets', given({ search: p.get('search') || p.get('pool') || p.get('scrapePool') || anchor.replace(/^(pool|job)-/, ''), health: only('health') ?? only('state') }))
    default:
      return null
  }
}

// /alertmanager/ leads to /alerts, with the fragment of a link to Alertmanager's pages.
function translateAlertmanager(hash: string): URLSearchParams {
  const p = new URLSearchParams(hash.slice(hash.indexOf('?') + 1))
  if (hash.startsWith('#/silences/new')) return new URLSearchParams({ silence: p.get('filter') ?? '' })
  return new URLSearchParams(p.get('receiver') ? { search: `receiver=${p.get('receiver')}` } : {})
}

// Each panel of Prometheus has a range of its own. Here all share that of the first graph.
function translateGraph(p: URLSearchParams): URLSearchParams {
  const panels: Panel[] = []
  for (let i = 0; p.has(`g${i}.expr`) && i < panelsMax; i++) panels.push(translatePanel((name) => p.get(`g${i}.${name}`)))
  if (panels.length === 0) return new URLSearchParams()
  const leading = Math.max(0, panels.findIndex((panel) => panel.view === 'graph'))
  const option = (name: string) => p.get(`g${leading}.${name}`) ?? ''
  const length = parseDuration(option('range_input')) || 3600e3
  const moments = [option('end_input'), option('moment_input')].filter(Boolean)
  const end = parseTime(moments.at(panels[leading].view === 'table' ? -1 : 0) ?? '', Date.now(), true)
  const step = option('step_input') || (option('res_type') === 'auto' ? '' : option('res_step'))
  return encodeQuery({
    panels, refresh: '', step: Number(step) > 0 ? formatDuration(Number(step) * 1000) : parseDuration(step) ? step : '',
    from: end === null ? `now-${formatDuration(length)}` : fixedMoment(end - length), to: end === null ? 'now' : fixedMoment(end),
  })
}

function translatePanel(option: (name: string) => string | null): Panel {
  const [tab, mode] = [option('tab'), option('display_mode')]
  return {
    ...newPanel(option('expr')!),
    view: tab === '1' || tab === 'table' ? 'table' : tab === 'explain' ? 'plan' : 'graph',
    drawing: mode === 'stacked' || mode === 'heatmap' ? mode : option('stacked') === '1' ? 'stacked' : 'lines',
    dialect: asDialect(option('dialect')),
    exemplars: option('show_exemplars') === '1',
  }
}

// followPrometheusLink replaces such an address, before the first page is drawn.
export function followPrometheusLink() {
  const route = translateLink(new URL(location.href))
  if (route !== null) history.replaceState(null, '', './' + route)
}
