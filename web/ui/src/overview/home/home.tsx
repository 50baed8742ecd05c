// The front page: what needs attention, live graphs, a tile for each part of the server, and the views.

import { ofNode, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { useHasApplications, useHasKubernetes } from '../../shared/applications'
import { beginning, count, visible } from '../../shared/format'
import { Prose } from '../../shared/manuallinks'
import { isOutage, useCode, useData, whenSeen } from '../../shared/load'
import { applicationsViewLink, hostsViewLink, kubernetesViewLink, listViews, nodeViewLink, servicesViewLink, viewLink } from '../../graph/saved'
import { partLink, partTitle, summary, type Finding, type Line, type Part, type Report } from '../../shared/report'
import { useStored } from '../../shared/store'
import { headlined } from './headline'
import { FirstSteps } from './steps'
import './home.css'

const refreshMs = 10000
const viewsMax = 12
const detailsMax = 5
const waitMs = 12000 // twice as long as the server waits for its parts

const load = (signal: AbortSignal) => get<Report>('status/health', {}, AbortSignal.any([signal, AbortSignal.timeout(waitMs)]))

const tones = { off: 'none', ok: 'good', unknown: 'unknown', warning: 'warn', problem: 'bad' }

export function HomePage() {
  const { data: access } = useAccess()
  const { data, error, old } = useData('health', load, refreshMs)
  const report = old ? undefined : data // An old verdict is none.
  const silent = !error || error.name === 'TimeoutError' || error instanceof TypeError
  const text = report ? summary(report) : error || old ? `Not known: ${silent ? 'the server does not respond.' : visible(error.message)}` : 'Checking…'
  return (
    <div class="home">
      <p class={`overall ${tones[report?.state ?? 'unknown']}`} role="status">{text}</p>
      <FirstSteps />
      <Graphs />
      <div class="tiles">
        {report?.parts.map((part) => <Tile key={part.name} part={headlined(part)} />)}
        <Views key="views" />
      </div>
      {access && !access.wholeNode && <p class="note">{ofNode(access, 'Nodes, disk and backups are')}</p>}
    </div>
  )
}

// Graphs keeps the room that they took at the last visit, so that the tiles do not jump.
function Graphs() {
  const [expected, setExpected] = useStored('homeGraphs', 6)
  const { data: code, error } = useCode(() => whenSeen().then(() => import('./glances')))
  if (error) return <p class="warning">The graphs did not load. Reload the page.</p>
  const room = Array.from({ length: expected }, (_, i) => <div key={i} class="card" />)
  return <div class="glances">{code ? <code.Glances onChosen={setExpected}>{room}</code.Glances> : room}</div>
}

function Tile({ part }: { part: Part }) {
  const [title, link] = [partTitle(part), partLink(part)]
  return (
    <section class={`card tile ${tones[part.state]}`} aria-label={title}>
      <header><h2><a href={link}>{title}</a></h2>{part.state !== 'off' && <em>{part.state}</em>}</header>
      {part.figure && <p class="figure">{visible(part.figure)}</p>}
      <ul>{part.findings.map((f, i) => <Found key={i} {...f} link={f.link === link ? undefined : f.link} />)}</ul>
    </section>
  )
}

const Linked = ({ text, link }: Line) => (link?.startsWith('#/') ? <a href={link}>{visible(text)}</a> : <>{visible(text)}</>)

function Found({ text, link, advice, rule, details = [], nodes }: Finding) {
  if (!text && !advice && !rule && details.length === 0) return null
  return (
    <li>
      <Linked text={text} link={link} />{advice && nodes && ` (${beginning(visible(nodes.join(', ')), 80)})`}
      {details.length > 0 && (
        <ul>
          {details.slice(0, detailsMax).map((d, i) => <li key={i}><Linked text={beginning(d.text, 240)} link={d.link} /></li>)}
          {details.length > detailsMax && <li>and {count(details.length - detailsMax)} more</li>}
        </ul>
      )}
      {rule && <pre class="drop-rule">- {rule}</pre>}
      {advice && <p class="advice"><Prose text={advice} /></p>}
    </li>
  )
}

function Views() {
  const { data, error } = useData('views', listViews, 6 * refreshMs)
  const applications = useHasApplications()
  const kubernetes = useHasKubernetes()
  const all = (data?.views ?? []).toSorted((a, b) => b.version - a.version)
  return (
    <section class="card tile none shelf" aria-label="Dashboards">
      <header><h2><a href="#/views">Dashboards</a></h2></header>
      <ul>
        <li><a href={hostsViewLink}>All hosts</a></li>
        <li><a href={nodeViewLink}>One host</a></li>
        <li><a href={servicesViewLink}>Services</a></li>
        {applications && <li><a href={applicationsViewLink}>Applications</a></li>}
        {kubernetes && <li><a href={kubernetesViewLink}>Kubernetes</a></li>}
        {all.slice(0, viewsMax).map((v) => <li key={v.name}><a href={viewLink(v.name)}>{visible(v.name)}</a></li>)}
        {all.length > viewsMax && <li>and {count(all.length - viewsMax)} more</li>}
      </ul>
      {error && !isOutage(error) && <p class="note">The saved dashboards did not load: {visible(error.message)}</p>}
      {data && all.length === 0 && <p class="note">Save graphs of the Query page to find them here.</p>}
    </section>
  )
}
