// The targets page: what this server scrapes, and how that goes.

import { useEffect, useState } from 'preact/hooks'
import { scrapesOf, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { Dropped } from './dropped'
import { count, formatNumber, visible } from '../../shared/format'
import { Listing } from '../../shared/listing'
import { Monitors, useMonitors } from './monitors'
import { OmittedJobs } from '../../shared/omitted'
import { useData } from '../../shared/load'
import { Card, Facts, Problem, Warnings } from '../../shared/parts'
import { isRefusing, refusals, type Scraped } from './refusals'
import { masked, pair, TargetRow } from './relabelling'
import { formatRoute, replaceRoute, type Route } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { toSecond } from '../../shared/time'
import '../../shared/operate.css'
import './targets.css'

// chosen are the targets with a health and a text in their address or labels,
// those in trouble first.
export function chosen(all: Scraped[], health: string, text: string): Scraped[] {
  const wanted = text.toLowerCase()
  const has = (t: Scraped) => `${t.scrapePool} ${t.scrapeUrl} ${t.lastError} ${refusals(t).join(' ')} ${Object.entries(t.labels).map(([k, v]) => `${k}=${v}`).join(' ')}`.toLowerCase().includes(wanted)
  const trouble = (t: Scraped) => (t.health === 'down' ? 0 : t.health !== 'up' ? 1 : isRefusing(t) ? 2 : 3)
  return all
    .filter((t) => (health === '' || t.health === health) && has(t))
    .sort((a, b) => trouble(a) - trouble(b) || a.scrapePool.localeCompare(b.scrapePool) || a.scrapeUrl.localeCompare(b.scrapeUrl))
}

// rowsStep is how many more targets are drawn at a time. Discovery can find thousands.
const rowsStep = 100

interface Job { scrapePool: string; dropped: number }

// Filters are the page's state. Search and health choose active targets; dropped and rule, dropped ones.
type Filters = Record<'job' | 'health' | 'search' | 'dropped' | 'rule', string>

function filtersOf({ parameters }: Route): Filters {
  const given = (name: string) => parameters.get(name) ?? ''
  return { job: given('job'), health: given('health'), search: given('search'), dropped: given('dropped'), rule: given('rule') }
}

export function TargetsPage({ route }: { route: Route }) {
  const [filters, setFilters] = useState(() => filtersOf(route))
  useEffect(() => setFilters(filtersOf(route)), [route])
  const change = (to: Partial<Filters>) => {
    const next = { ...filters, ...to }
    setFilters(next)
    replaceRoute('targets', new URLSearchParams(Object.entries(next).filter(([, value]) => value !== '')))
  }
  const active = useData('targets', (signal) => get<{ activeTargets: Scraped[] }>('targets', { state: 'active' }, signal), 5000)
  const listed = useData('jobs', (signal) => get<{ jobs: Job[] }>('targets/dropped', {}, signal), 5000)
  const monitors = useMonitors()
  const access = useAccess().data
  const server = useData(access?.wholeNode ? 'server' : undefined, (signal) => get<{ reloadConfigSuccess: boolean }>('status/runtimeinfo', {}, signal), 5000)
  const foreign = scrapesOf(access)
  const all = active.data?.activeTargets ?? []
  const jobs = listed.data?.jobs ?? []
  const job = jobs.length === 1 && filters.job === '' ? jobs[0] : jobs.find((j) => j.scrapePool === filters.job)
  const ofJob = filters.job === '' ? all : all.filter((t) => t.scrapePool === filters.job)
  const reasons = new Map(monitors.data?.objects.flatMap((m) => (m.jobs ?? []).map((j) => [j.scrapePool, j.reason] as const)))
  const of = (h: string) => count(all.filter((t) => t.health === h).length)
  return (
    <>
      <Problem error={active.error ?? listed.error ?? monitors.error} />
      <Warnings all={active.warnings} />
      {server.data?.reloadConfigSuccess === false && (
        <div class="problem" role="alert">
          <b>The last reload of the configuration failed</b>
          <span>These are the targets from before it. The server’s log names the mistake, and so does <code>varve check-config</code>.</span>
        </div>
      )}
      {active.data && <Facts rows={[
        ['Targets', count(all.length)], ['Up', of('up')], ['Down', of('down')], ['Not yet scraped', of('unknown')],
        ['Dropped', count(jobs.reduce((sum, j) => sum + j.dropped, 0))], ['Losing samples', count(all.filter(isRefusing).length)],
      ]} />}
      <OmittedJobs />
      {monitors.data && filters.job === '' && <Monitors {...monitors.data} />}
      {active.data && jobs.length > 0 && <Jobs jobs={jobs} targets={all} current={filters.job} reasons={reasons} />}
      {listed.data && filters.job !== '' && !job && <p class="warning">There is no job {visible(filters.job)}.</p>}
      {active.data && listed.data && jobs.length + all.length === 0 && (
        <Card title="Targets">
          <p class="empty">
            {foreign || 'This server has no targets. They come from scrape_configs in its configuration. ' +
              'It still accepts what is sent to it, and stores its own metrics.'}
          </p>
        </Card>
      )}
      {ofJob.length > 0 && <Active key={filters.job} all={ofJob} filters={filters} onChange={change} />}
      {job && job.dropped > 0 && <Dropped key={`dropped ${job.scrapePool}`} job={job.scrapePool} search={filters.dropped} rule={filters.rule} onChange={change} />}
      <p class="note"><a href="#/refused">Refused samples</a> lists what arrived and was not stored, also from other senders.</p>
    </>
  )
}

// Jobs lists every job, first those that scrape nothing or have targets that are down. Reasons are those of the monitors' jobs.
function Jobs({ jobs, targets, current, reasons }: { jobs: Job[]; targets: Scraped[]; current: string; reasons: Map<string, string | undefined> }) {
  const byJob = new Map(jobs.map((j) => [j.scrapePool, { ...j, active: 0, down: 0 }]))
  for (const t of targets) {
    const row = byJob.get(t.scrapePool)
    if (row) row.active++
    if (row && t.health === 'down') row.down++
  }
  const sound = (r: { active: number; down: number }) => Number(r.active > 0 && r.down === 0)
  const rows = [...byJob.values()].sort((a, b) => sound(a) - sound(b) || a.scrapePool.localeCompare(b.scrapePool))
  const address = (job: string) => formatRoute('targets', new URLSearchParams({ job }))
  const link = (job: string) => <a href={address(job)} aria-current={job === current ? 'true' : undefined}>{visible(job)}</a>
  const remark = (r: Job & { active: number }) => {
    if (r.active > 0 || reasons.has(r.scrapePool)) return reasons.get(r.scrapePool) ?? ''
    if (r.dropped === 0) return 'Discovery has found no valid target.'
    return <>Relabeling leaves no target. {r.scrapePool !== current && <a href={address(r.scrapePool)}>See why</a>}</>
  }
  return (
    <Card title="Jobs" class="scrape-jobs" aside={current !== '' && <a href="#/targets">All jobs</a>}>
      <Listing label="Jobs" rows={rows} columns={[
        ['Job', (r) => link(r.scrapePool), 'lead'],
        ['Active', (r) => count(r.active), 'number'],
        ['Down', (r) => (r.down > 0 ? <b class="reason">{count(r.down)}</b> : '0'), 'number'],
        ['Dropped', (r) => count(r.dropped), 'number'],
        ['Remark', remark, 'line'],
      ]} />
    </Card>
  )
}

function Active({ all, filters, onChange }: { all: Scraped[]; filters: Filters; onChange(to: Partial<Filters>): void }) {
  const [utc] = useUTC()
  const [rows, setRows] = useState(rowsStep)
  const show = (to: Partial<Filters>) => {
    setRows(rowsStep)
    onChange(to)
  }
  const when = (v: string) => (v && !v.startsWith('0001') ? toSecond(utc)(v) : 'not yet')
  const shown = chosen(all, filters.health, filters.search)
  return (
    <Card title={filters.job === '' ? 'Targets' : `Targets of ${filters.job}`} class="searched" aside={
      <span class="toolbar slim">
        <select aria-label="Health" value={filters.health} onChange={(e) => show({ health: e.currentTarget.value })}>
          <option value="">any health</option><option value="up">up</option><option value="down">down</option><option value="unknown">unknown</option>
        </select>
        <input aria-label="Search targets" placeholder="address, label, error" value={filters.search} onInput={(e) => show({ search: e.currentTarget.value })} />
      </span>}>
      {shown.length === 0 && <p class="empty">No target matches.</p>}
      {shown.length > 0 && (
        <div class="scroll" tabIndex={0} role="region" aria-label="Targets">
          <table class="result stacked-rows targets">
            <thead>
              <tr>
                <th>Job</th><th>Address</th><th>Health</th><th>Last scrape</th><th class="number">Took</th><th>Labels</th><th>Error</th>
                <th><span class="unseen">Details</span></th>
              </tr>
            </thead>
            <tbody>
              {shown.slice(0, rows).map((t) => (
                <TargetRow key={t.scrapePool + t.scrapeUrl + JSON.stringify(t.labels)} job={t.scrapePool} discovered={t.discoveredLabels ?? {}}
                  name={masked(t.scrapeUrl)} columns={8}>
                  <td class="lead">{t.scrapePool}</td>
                  <td class="words line address">{masked(t.scrapeUrl).split(/(?<=[^:/])(?=[/?&])/).map((part) => <span>{part}</span>)}</td>
                  <td class="lead"><em class={'state ' + t.health}>{t.health}</em></td>
                  <td class="when" data-label="Last scrape">{when(t.lastScrape)}</td>
                  <td class="number" data-label="Took">{formatNumber(t.lastScrapeDuration, 'seconds')}</td>
                  <td class="words">{Object.entries(t.labels).map(([k, v]) => <code key={k} class="label">{pair(k, v)}</code>)}</td>
                  <td class="words line reason">
                    {visible(masked(t.lastError)) || undefined}
                    {t.lastRefusal && (
                      <div class={isRefusing(t) ? undefined : 'note'}>
                        {isRefusing(t) ? 'Samples refused' : 'The last scrape lost nothing. Refused earlier'}: {count(t.refusedSamples ?? 0)}, last at {when(t.lastRefusal)}
                        {refusals(t).map((line) => <div key={line}>{visible(line)}</div>)}
                      </div>
                    )}
                  </td>
                </TargetRow>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {shown.length > rows && (
        <p class="note">The first {count(rows)} of {count(shown.length)} targets. <button type="button" onClick={() => setRows(rows + rowsStep)}>Show more</button></p>
      )}
    </Card>
  )
}
