// The built-in view of all that can be down. It reads what rules/definition/services.yml reads.

import { queryInstant } from '../../shared/api'
import { styled, type Content } from '../../shared/view'

const exporters = `apache_up haproxy_up memcached_up mongodb_up mysql_up nginx_up
pg_up pgbouncer_up phpfpm_up rabbitmq_up redis_up`.split(/\s/)

// The label check keeps the rows of one target apart.
const check = (name: string, expr: string) => `label_replace(${expr}, "check", "${name}", "", "")`

const checks = (read: (metric: string) => string) => [
  // A scrape that works says nothing of the site that it probes.
  check('scrape', `${read('up')} unless (up == 1 and probe_success)`),
  check('probe', read('probe_success')), ...exporters.map((metric) => check(metric.replace('_up', ''), read(metric))),
].join('\nor ')

// A host has hundreds of units, so only the failed ones get a row.
const failed = 'node_systemd_unit_state{state="failed"}'
const units = (share: string) => `min without (name, state, type) (label_replace(1 - ${share} and ${failed} == 1, "check", "$1", "name", "(.*)"))`

const states = `min without () (${checks((metric) => metric)})\nor ${units(failed)}`
// A check keeps its row, without a state, while its exporter is down.
const available = (window: string) => checks((metric) => `avg_over_time(${metric}[${window}]) and (${metric} or up == 0)`)
// A probe that cannot connect has no certificate.
const certificates = 'last_over_time(probe_ssl_earliest_cert_expiry[1h]) - time() and (up or probe_success)'

// hasChecks is also true for a partial result, whose warnings the panels must show.
export async function hasChecks(atMs: number, signal: AbortSignal) {
  const { data, warnings } = await queryInstant(`count(${states})`, atMs, signal, 1, 'promql')
  return { data: data.result.length > 0 || !!warnings?.length }
}

const soon = { unit: 'seconds', below: 10 * 86400 }
const mostly = { unit: 'ratio', below: 0.99 }

export const services: Content = {
  refresh: '1m',
  panels: [
    {
      title: 'Key figures', show: 'table', layout: 'number',
      ...styled([
        [{ name: 'Checks', unit: 'short' }, `count(${states})`],
        [{ name: 'Down', unit: 'short', above: 0 }, `sum((${states}) == bool 0)`],
        [{ name: 'Certificates', unit: 'short' }, `count(${certificates})`],
        [{ name: 'Next certificate expires in', ...soon }, `min(${certificates})`],
      ]),
    },
    {
      title: 'Checks at the end of the range, worst first', show: 'table', layout: 'columns',
      ...styled([
        [{ name: 'State', unit: 'state', below: 1 }, states],
        [{ name: 'Certificate expires in', ...soon }, check('probe', certificates)],
        [{ name: 'Uptime, 24 h', ...mostly }, `${available('1d')}\nor ${units(`avg_over_time(${failed}[1d])`)}`],
        [{ name: 'Uptime, 7 d', ...mostly }, available('7d')],
      ]),
    },
  ],
}
