// The targets page: what this server scrapes, and how that goes.

import { get, type Target } from './api'
import { count, formatNumber, visible } from './format'
import { OmittedJobs } from './omitted'
import { Card, Facts, Problem, useData, Warnings } from './parts'
import { replaceRoute, type Route } from './route'
import { useUTC } from './store'
import { formatTime } from './time'
import { useState } from 'preact/hooks'
import './operate.css'

// Scraped is a target with what its scrapes lost; the fields are absent where nothing was refused.
interface Scraped extends Target {
  refusedSamples?: number; lastRefusal?: string
  lastRefused?: { reason: string; samples: number; series: string; detail: string }[]
}

// refusals says what the latest scrape with a refusal lost, a line a reason.
export const refusals = (t: Scraped) => (t.lastRefused ?? []).map((r) => `${count(r.samples)} ${r.reason}, first in ${r.series}: ${r.detail}`)

// chosen are the targets with a health and a text in their address or labels,
// those in trouble first.
export function chosen(all: Scraped[], health: string, text: string): Scraped[] {
  const wanted = text.toLowerCase()
  const has = (t: Scraped) => `${t.scrapePool} ${t.scrapeUrl} ${t.lastError} ${refusals(t).join(' ')} ${Object.entries(t.labels).map(([k, v]) => `${k}=${v}`).join(' ')}`.toLowerCase().includes(wanted)
  const trouble = (t: Scraped) => (t.health === 'down' ? 0 : t.health !== 'up' ? 1 : t.refusedSamples ? 2 : 3)
  return all
    .filter((t) => (health === '' || t.health === health) && has(t))
    .sort((a, b) => trouble(a) - trouble(b) || a.scrapePool.localeCompare(b.scrapePool) || a.scrapeUrl.localeCompare(b.scrapeUrl))
}

// rowsStep is how many more targets are drawn at a time. Discovery can find thousands.
const rowsStep = 100

export function TargetsPage({ route }: { route: Route }) {
  const [utc] = useUTC()
  const [health, setHealth] = useState(route.parameters.get('health') ?? '')
  const [text, setText] = useState(route.parameters.get('search') ?? '')
  const [rows, setRows] = useState(rowsStep)
  const { data, warnings, error } = useData('targets', (signal) => get<{ activeTargets: Scraped[] }>('targets', { state: 'active' }, signal), 5000)
  const all = data?.activeTargets ?? []
  const show = (h: string, t: string) => {
    setHealth(h)
    setText(t)
    setRows(rowsStep)
    replaceRoute('targets', new URLSearchParams({ ...(h && { health: h }), ...(t && { search: t }) }))
  }
  const when = (v: string) => (v && !v.startsWith('0001') ? formatTime(Math.floor(Date.parse(v) / 1000) * 1000, utc) : 'not yet')
  const of = (h: string) => String(all.filter((t) => t.health === h).length)
  const shown = chosen(all, health, text)
  return (
    <>
      <Problem error={error} />
      <Warnings all={warnings} />
      <Facts rows={[['Targets', String(all.length)], ['Up', of('up')], ['Down', of('down')], ['Not yet scraped', of('unknown')], ['With refused samples', String(all.filter((t) => t.refusedSamples).length)]]} />
      <OmittedJobs />
      <Card title="Targets" aside={
        <span class="toolbar slim">
          <select aria-label="Health" value={health} onChange={(e) => show(e.currentTarget.value, text)}>
            <option value="">any health</option><option value="up">up</option><option value="down">down</option><option value="unknown">unknown</option>
          </select>
          <input aria-label="Search targets" placeholder="address, label, error" value={text} onInput={(e) => show(health, e.currentTarget.value)} />
        </span>}>
        {data && all.length === 0 && <p class="empty">This server has no targets. They come from scrape_configs in its configuration. It still takes what is sent to it, and stores its own metrics.</p>}
        {all.length > 0 && shown.length === 0 && <p class="empty">No target is like that.</p>}
        {shown.length > 0 && (
          <div class="scroll" tabIndex={0} role="region" aria-label="Targets">
            <table class="result stacked-rows">
              <thead><tr><th>Job</th><th>Address</th><th>Health</th><th>Last scrape</th><th class="number">Took</th><th>Labels</th><th>Error</th></tr></thead>
              <tbody>
                {shown.slice(0, rows).map((t) => (
                  <tr key={t.scrapePool + t.scrapeUrl + JSON.stringify(t.labels)}>
                    <td class="lead">{t.scrapePool}</td><td class="line">{t.scrapeUrl}</td><td class="lead"><em class={'state ' + t.health}>{t.health}</em></td>
                    <td class="when" data-label="Last scrape">{when(t.lastScrape)}</td><td class="number" data-label="Took">{formatNumber(t.lastScrapeDuration, 'seconds')}</td>
                    <td class="words">{Object.entries(t.labels).map(([k, v]) => <code key={k} class="label">{visible(`${k}="${v}"`)}</code>)}</td>
                    <td class="words line reason">
                      {visible(t.lastError)}
                      {t.lastRefusal && <div>Samples refused: {count(t.refusedSamples ?? 0)}, last at {when(t.lastRefusal)}</div>}
                      {refusals(t).map((line) => <div key={line}>{visible(line)}</div>)}
                    </td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
        {shown.length > rows && <p class="note">The first {count(rows)} of {count(shown.length)} targets. <button type="button" onClick={() => setRows(rows + rowsStep)}>Show more</button></p>}
      </Card>
    </>
  )
}
