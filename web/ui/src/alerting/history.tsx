// The card of the Alerts page that lists what has fired.

import { useMemo } from 'preact/hooks'
import { analysis, gapSentences } from '../graph/answers'
import { alertChangedLink } from '../shared/changedlink'
import { hasWords } from '../shared/data'
import { lasting } from '../shared/duration'
import { counted, visible } from '../shared/format'
import { useCode, useData } from '../shared/load'
import { useParameter } from '../shared/parameter'
import { Card, Problem, Warnings } from '../shared/parts'
import { labelText, seriesLabels, type Group, type Rule } from '../shared/rules'
import { useChange } from '../shared/store'
import { fixedMoment, parseDuration } from '../shared/time'
import { findRule, firingsOf, inMinutes, loadFired, storedAlerts } from './fired'
import type { Firing, Period } from './replay'
import { LabelList, Moment, queryLink, useFirst } from './shared'

const lengths = { '1d': '24 hours', '3d': '3 days', '7d': '7 days' }
const againMs = 60e3
const marginMs = 30 * 60e3 // of a graph, around its firing

export function JumpToHistory() {
  const jump = () => {
    const menu = document.querySelector<HTMLElement>('.what-fired select')!
    menu.scrollIntoView({ block: 'center' })
    menu.focus()
  }
  return <p><button type="button" onClick={jump}>Go to what fired</button></p>
}

export function History({ groups, search, receivers = [] }: { groups: Group[]; search: string; receivers?: { name: string }[] }) {
  const [back, setLength] = useParameter('back', '1d')
  const length = Object.hasOwn(lengths, back) ? back : '1d'
  const [name, setName] = useParameter('fired')
  const { data, warnings, error, loading, again } = useData(length + name, (signal) => loadFired(parseDuration(length)!, name, signal), againMs)
  useChange(groups.some((g) => g.rules.some((r) => r.state === 'firing')), again)
  const all = useMemo(() => (data ? firingsOf(data.edges, data.period, groups) : []), [data])
  // The link of a notification searches for its receiver, which a stored alert does not name.
  const words = receivers.reduce((text, r) => text.replace(` receiver=${r.name} `, ' '), ` ${search} `).trim()
  const found = useMemo(() => all.filter((f) => words === '' || hasWords(labelText(f.labels), words)), [all, words])
  const [shown, more] = useFirst(found, 10, 'firings')
  const gaps = gapSentences(warnings ?? [])
  const menus = (
    <div>
      <select aria-label="Which alerts" value={name} onChange={(e) => setName(e.currentTarget.value)}>
        {[...new Set(['', ...(data?.names ?? []), name])].map((n) => <option key={n} value={n}>{visible(n) || 'all alerts'}</option>)}
      </select>
      <select aria-label="How far back" value={length} onChange={(e) => setLength(e.currentTarget.value)}>
        {Object.entries(lengths).map(([value, words]) => <option key={value} value={value}>last {words}</option>)}
      </select>
    </div>
  )
  return (
    <Card title="What fired" class="what-fired" aside={menus}>
      {loading ? <p class="note">Loading…</p> : !data ? <Problem error={error} /> : (
        <>
          <Problem error={error} />
          <Warnings all={warnings?.filter((text) => !gaps.includes(text))} />
          {gaps.length > 0 && <p class="warning">This time has <a href="#/status">gaps</a>, so the list may lack firings.</p>}
          {data.omitted > 0 && (
            <p class="warning">
              This list has the latest alerts of each name, and leaves out {counted(data.omitted, 'other')}. {!name && 'Choose a name to see more. '}
              <a href={queryLink([data.selector], `now-${length}`)}>Query the stored alerts</a>
            </p>
          )}
          {words !== search.trim() && <p class="note">This list covers all receivers.</p>}
          {found.length === 0 && <p class="note">{all.length > 0 ? 'No firing matches the search.' : 'No rule has fired in this time.'}</p>}
          {shown.map((f) => <Row key={labelText(f.labels) + f.from} firing={f} rule={findRule(groups, f.labels)} period={data.period} />)}
          {more}
        </>
      )}
    </Card>
  )
}

// Row leads to the stored alert itself if its rule is gone.
function Row({ firing, rule, period }: { firing: Firing; rule?: Rule; period: Period }) {
  const { data: analysed } = useCode(analysis, !!rule)
  const { alertname = '', ...labels } = firing.labels
  const earlier = firing.from === period.from
  const pendingSince = firing.from - (rule?.duration ?? 0) * 1000
  const graphed = rule ? analysed?.alertQuery(rule.query, seriesLabels(labels, rule)) : [storedAlerts(firing.labels)]
  const ends = [pendingSince - marginMs, Math.min(firing.to + marginMs, period.to)].map((ms) => fixedMoment(Math.floor(ms / 1000) * 1000))
  const changed = graphed && alertChangedLink(graphed[0], new Date(pendingSince).toISOString(), firing.to, labels, rule?.dialect)
  return (
    <div class="firing-row">
      <div>
        <p>
          <b>{visible(alertname)}</b> {earlier && 'since before '}<Moment at={new Date(firing.from).toISOString()} />
          {' '}for {earlier && 'over '}{(rule || earlier ? lasting : inMinutes)((firing.to - firing.from) / 1000)}{firing.ongoing && ' so far'}
          {!rule && <span class="note"> · its rule no longer runs</span>}
        </p>
        <LabelList labels={labels} />
      </div>
      {graphed && <a class="button" href={queryLink(graphed, ends[0], ends[1], rule?.dialect)}>Graph</a>}
      {changed && <a class="button" href={changed}>What changed?</a>}
    </div>
  )
}
