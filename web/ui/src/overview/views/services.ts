// The built-in view of all that can be down. It reads what rules/definition/services.yml reads.

import { queryInstant } from '../../shared/api'
import { checkView } from '../../graph/checklink'
import { styled, type Content, type Style } from '../../shared/view'

const exporters = `apache_up haproxy_up memcached_up mongodb_up mysql_up nginx_up
pg_up pgbouncer_up phpfpm_up rabbitmq_up redis_up`.split(/\s/)

// The label check keeps the rows of one target apart.
const check = (name: string, expr: string) => `label_replace(${expr}, "check", "${name}", "", "")`

// The built-in alerts record the targets whose agents have stopped sending, with the time of their last sample.
const silent = 'builtin:target_silent'

const checks = (read: (metric: string) => string) => [
  // A scrape that works says nothing of the site that it probes.
  check('scrape', `(${read('up')}) unless (up == 1 and probe_success unless ${silent})`),
  check('probe', read('probe_success')), ...exporters.map((metric) => check(metric.replace('_up', ''), read(metric))),
].join('\nor ')

// A host has hundreds of units, so only the failed ones get a row.
const failed = 'node_systemd_unit_state{state="failed"}'
const perUnit = (expr: string) => `min without (name, state, type) (label_replace(${expr} and ${failed} == 1, "check", "$1", "name", "(.*)"))`
const units = (share: string) => perUnit(`1 - ${share}`)

// A service is down with its host. A site may be healthy without the host that probes it.
function stateOf(metric: string) {
  if (metric === 'probe_success') return `${metric} unless ${silent}`
  return `0 * ${silent}${metric === 'up' ? '' : ` and last_over_time(${metric}[7d])`} or ${metric}`
}

const states = `min without () (${checks(stateOf)})\nor ${units(failed)}`
// A check keeps its row, without a state, while its exporter is down.
// The samples of a silent host would claim an uptime of 100 %.
const available = (window: string) => checks((metric) =>
  `avg_over_time(${metric}[${window}]) and ((${metric} or up == 0) ${metric === 'probe_success' ? 'or' : 'unless'} ${silent})`)
// A probe that cannot connect has no certificate.
const certificates = 'last_over_time(probe_ssl_earliest_cert_expiry[1h]) - time() and (up or probe_success)'

// A reason is an HTTP status, or the place of its text in this list.
const reasonTexts = ['no response', 'agent is silent', 'scrape fails', 'wrong content', 'unit failed', 'flapping'] as const
const because = (text: (typeof reasonTexts)[number], expr: string) => `${reasonTexts.indexOf(text)} * group without (alertname) (${expr})`
const alertOf = (metric: string) => ({ up: 'TargetDown|HostDown', probe_success: 'ProbeFailed' })[metric] ?? 'ServiceDown'

function reasonOf(metric: string) {
  const failing = metric === 'probe_success'
    ? `(${because('wrong content', 'probe_failed_due_to_regex == 1')} or probe_http_status_code or ${metric}) and ${metric} == 0`
    : because(metric === 'up' ? 'scrape fails' : 'no response', `${metric} == 0`)
  // The recording is at most 1 while it only delays the end of an alert.
  const flapping = because('flapping', `builtin:check_flapping{alertname=~"${alertOf(metric)}"} > 1`)
  return `${because('agent is silent', silent)} and (${stateOf(metric)}) or ${failing} or ${flapping} and ${metric}`
}

const reasons = `min without () (${checks(reasonOf)})\nor ${because('unit failed', units(failed))}`

const alertBegan = (alert: string) => `min without (alertname, builtin, severity) (ALERTS_FOR_STATE{alertname=~"${alert}", builtin!=""})`
const beginOf = (metric: string) => `(${metric === 'up' ? `${silent} or ` : ''}${alertBegan(alertOf(metric))} or ${silent}) and (${stateOf(metric)})`
const failingFor = `time() - (${checks(beginOf)}\nor ${perUnit(alertBegan('SystemdUnitFailed'))})`

const responseTimes = `min without () (${check('probe', `probe_duration_seconds and probe_success unless ${silent}`)}
or ${check('scrape', `scrape_duration_seconds and up == 1 unless probe_success unless ${silent}`)})`

// hasChecks is also true for a partial result, whose warnings the panels must show.
export async function hasChecks(atMs: number, signal: AbortSignal) {
  const { data, warnings } = await queryInstant(`count(${states})`, atMs, signal, 1, 'promql')
  return { data: data.result.length > 0 || !!warnings?.length }
}

const warningBelow = (from: number): Style => ({ steps: [{ level: 'warning' }, { from, level: 'normal' }] })
const soon = { unit: 'seconds', ...warningBelow(20 * 86400), below: 10 * 86400 }
const mostly = { unit: 'ratio', ...warningBelow(0.995), below: 0.99 }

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
      title: 'Checks at the end of the range, worst first', show: 'table', layout: 'columns', link: checkView,
      ...styled([
        [{ name: 'State', unit: 'state', below: 1 }, states],
        [{ name: 'Reason', unit: 'short', mappings: reasonTexts.map((text, i) => ({ from: i, to: i, text })) }, reasons],
        [{ name: 'Failing for', unit: 'seconds' }, failingFor],
        [{ name: 'Response time', unit: 'seconds' }, responseTimes],
        [{ name: 'Cert. expires in', ...soon }, check('probe', certificates)],
        [{ name: 'Uptime, 24 h', ...mostly }, `${available('1d')}\nor ${units(`avg_over_time(${failed}[1d])`)}`],
        [{ name: 'Uptime, 7 d', ...mostly }, available('7d')],
      ]),
    },
  ],
}
