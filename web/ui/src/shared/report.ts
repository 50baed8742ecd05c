// The server's verdict of health, and the titles and links with which the front page shows it.

import { encodeQuery, formatRoute, newPanel } from './route'

export type Severity = 'off' | 'ok' | 'unknown' | 'warning' | 'problem'
export interface Line { text: string; link?: string }
export interface Finding extends Line {
  severity: Severity; kind?: string; figure?: string; tenant?: string; since?: string; advice?: string; rule?: string; details?: Line[]; nodes?: string[]
}
export interface Part { name: string; state: Severity; figure?: string; findings: Finding[] }
export interface Report { state: Severity; parts: Part[] }

const writesLink = formatRoute('query', encodeQuery({
  from: 'now-1h', to: 'now', step: '', refresh: '',
  panels: [
    ['Samples stored', 'sum by (instance) (rate(varve_tsdb_appended_samples_total[5m]) + rate(varve_tsdb_appended_histograms_total[5m]))'],
    ['Write requests', 'sum by (code) (rate(varve_ingest_requests_total[5m]))'],
  ].map(([title, expr]) => ({ ...newPanel(expr), title, dialect: 'promql' })),
}))

const titles: Record<string, string> = { backup: 'Last backup', forward: 'Forwarding', ha: 'HA pairs' }

export function partTitle({ name, state }: Part): string {
  // Others may scrape targets for a server that scrapes none, and Home then has a graph Targets.
  if (name === 'targets' && state === 'off') return 'Scraping'
  return titles[name] ?? name[0].toUpperCase() + name.slice(1)
}

export const partLink = ({ name, findings }: Part) =>
  name === 'writes' ? writesLink : (findings.find((f) => f.link?.startsWith('#/'))?.link ?? '#/status')

const names = new Intl.ListFormat('en-GB')

// summary names the parts that are not in order, the worst first.
export function summary({ parts }: Report): string {
  const say = (start: string, ...states: Severity[]) => {
    const found = states.flatMap((state) => parts.filter((p) => p.state === state)).map(partTitle)
    return found.length > 0 ? [`${start}: ${names.format(found)}.`] : []
  }
  return [...say('Needs attention', 'problem', 'warning'), ...say('Not known', 'unknown')].join(' ') || 'Nothing needs attention.'
}
