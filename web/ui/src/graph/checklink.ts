// Where a row of the built-in view of services leads.

import type { Labels } from '../shared/api'
import { labelName, quoted } from '../shared/format'
import { encodeQuery, formatRoute, newPanel } from '../shared/route'

// checkView stands for these graphs in the link of a panel. No saved view has a slash in its name.
export const checkView = '/check'

// checkLink opens the graphs of one check, for the hour before a time or before the present.
export function checkLink({ check = 'scrape', ...target }: Labels, pastMs?: number): string {
  const select = (metric: string, more: Labels = {}) =>
    `${metric}{${Object.entries({ ...target, ...more }).map(([name, value]) => `${labelName(name)}=${quoted(value)}`).join(', ')}}`
  const graphs = [`min without () (0 * ${select('builtin:target_silent')} or ${select('up')})`]
  if (check === 'probe') graphs.unshift(select('probe_success'), select('probe_http_status_code'), select('probe_duration_seconds'))
  else if (check.includes('.')) graphs.unshift(select('node_systemd_unit_state', { name: check, state: 'failed' }))
  else if (check !== 'scrape') graphs.unshift(select(`${check}_up`))
  const [from, to] = pastMs === undefined ? ['now-1h', 'now'] : [-3600, 0].map((seconds) => String(Math.floor(pastMs / 1000) + seconds))
  return formatRoute('query', encodeQuery({ panels: graphs.map((expr) => newPanel(expr)), from, to, step: '', refresh: '' }))
}
