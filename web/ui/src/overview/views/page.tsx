// The Views page: the list of views, or one of them.

import { useEffect, useMemo } from 'preact/hooks'
import { scrapesOf, useAccess } from '../../shared/access'
import { visible } from '../../shared/format'
import { Manual } from '../../shared/manuallinks'
import { useData, useLookup } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import { formatRoute, inDialect, type Route } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { ViewList } from './list'
import { parseTime } from '../../shared/time'
import { allApplications, findMetrics, oneApplication } from './applications'
import { Board, rangeOf, withAddress } from './board'
import { chosenName, chosenTwin, findHosts, type Hosts } from './hosts'
import { Kubernetes, levelIn } from './kubernetes/kubernetes'
import { allHosts, collectorHost, oneHost } from './node'
import { Saved, Unsaved } from './saved'
import { hasChecks, services } from './services'
import { labelsApart } from '../../graph/identity'
import { applicationsViewLink, listViews, toState, variableParameter } from '../../graph/saved'

const servicesState = inDialect(toState(services), 'promql')

export function ViewsPage({ route }: { route: Route }) {
  const name = route.parameters.get('name')
  const uid = route.parameters.get('uid')
  const builtIn = route.parameters.get('builtin')
  if (builtIn === 'services') return <Services route={route} />
  if (builtIn === 'node' || builtIn === 'hosts') return <OfHosts key={builtIn} all={builtIn === 'hosts'} route={route} />
  if (builtIn === 'applications' || builtIn === 'application') return <Applications key={builtIn} all={builtIn === 'applications'} route={route} />
  const level = levelIn(builtIn)
  if (level) return <Kubernetes key={level} level={level} route={route} />
  if (uid) return <Imported key={uid} uid={uid} route={route} />
  if (name) return <Saved key={name} name={name} route={route} />
  return route.parameters.has('edit') ? <Unsaved route={route} /> : <ViewList />
}

// Imported goes on to the dashboard that had a uid in Grafana. The links of imported tables lead here.
function Imported({ uid, route }: { uid: string; route: Route }) {
  const { data, error } = useLookup('views', listViews)
  const name = data?.views.find((view) => view.uid === uid)?.name
  useEffect(() => {
    const others = [...route.parameters].filter(([key]) => key !== 'uid' && key !== 'name')
    if (name) location.replace(formatRoute('views', new URLSearchParams([['name', name], ...others])))
  }, [name])
  if (error) return <Problem error={error} />
  if (name || !data) return <p class="empty">Loading…</p>
  return <><Warnings all={[`This link needs the Grafana dashboard with the uid ${visible(uid)}. Import that dashboard too.`]} /><ViewList /></>
}

// OfHosts fits a built-in view to the labels of the hosts, and says how to begin while there is none.
function OfHosts({ all, route }: { all: boolean; route: Route }) {
  const [utc] = useUTC()
  const foreign = scrapesOf(useAccess().data)
  const contentFor = (hosts: Hosts = { names: [], hasJobs: true, labels: [], twins: [] }) => {
    if (all) return allHosts(labelsApart(hosts.twins), hosts.names.length > 0, hosts.hasJobs)
    const twin = chosenTwin(hosts, route.parameters)
    return hosts.collector ? collectorHost(hosts.collector, twin) : oneHost(twin)
  }
  const state = withAddress(toState(contentFor()), route.parameters)
  const chosen = chosenName(route.parameters)
  const { data, error } = useData(JSON.stringify([chosen, state.from, state.to]), async (signal) =>
    ({ data: { chosen, hosts: await findHosts(chosen, ...rangeOf(state, utc), signal) } }), 30000)
  // The next host may be of another kind, unless all are node exporters.
  const hosts = data && (data.chosen === chosen || data.hosts.names.length === 0) ? data.hosts : undefined
  const content = contentFor(hosts)
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  const waiting = !hosts && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = hosts && !hosts.first && !state.variables?.some((v) => v.values?.length) && (
    <Card title="No host has samples in this range">
      {foreign ? <p>{foreign} Scrape the node exporter with an agent that uses remote write.</p> : <>
        <p>Run Prometheus’s node exporter on a machine, and add it to the file that <code>--config.file</code> names:</p>
        <pre class="json" tabIndex={0}>{'scrape_configs:\n  - job_name: node\n    static_configs:\n      - targets: [localhost:9100]'}</pre>
      </>}
      <p>Or run the OpenTelemetry Collector. See <Manual to="metrics/OPENTELEMETRY" />.</p>
    </Card>
  )
  return (
    <Board title={all ? 'All hosts' : 'One host'} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps}
      subject="instance" keepValues instances={all ? undefined : data?.hosts.names} />
  )
}

// Services says how to begin while nothing is checked.
function Services({ route }: { route: Route }) {
  const [utc] = useUTC()
  const { to } = withAddress(servicesState, route.parameters)
  const { data: checked } = useData(to, (signal) => hasChecks(parseTime(to, Date.now(), utc) ?? Date.now(), signal), 30000)
  const firstSteps = checked === false && (
    <Card title="No target, site or service has samples at this time">
      <p>This dashboard shows the state and uptime of scrape targets, sites, certificates and databases. To add them, see <Manual to="metrics/SERVICES" />.</p>
    </Card>
  )
  return <Board title="Services" own={servicesState} route={route} edit="Edit a copy" instead={firstSteps} />
}

// Applications fits its view to the metrics that the services have.
function Applications({ all, route }: { all: boolean; route: Route }) {
  const [utc] = useUTC()
  const job = all ? undefined : (route.parameters.get(variableParameter('job')) ?? '')
  const state = withAddress(toState({ panels: [] }), route.parameters)
  const { data, error } = useData(JSON.stringify([job, state.from, state.to]), async (signal) =>
    ({ data: { job, metrics: await findMetrics(job, ...rangeOf(state, utc), signal) } }), 30000)
  const metrics = data?.job === job ? data?.metrics : undefined
  const content = (all ? allApplications : oneApplication)(metrics ?? { served: [], outgoing: [] })
  const own = useMemo(() => inDialect(toState(content), 'promql'), [JSON.stringify(content)])
  const waiting = !metrics && (error ? <Problem error={error} /> : <p class="empty">Loading…</p>)
  const firstSteps = content.panels.length === 0 && (
    <Card title={`${job ? 'This service has no' : 'No service has'} metrics of requests in this range`}>
      <p>This dashboard reads the HTTP, RPC and span metrics of OpenTelemetry. To send them, see <Manual to="metrics/OPENTELEMETRY" />.</p>
    </Card>
  )
  return (
    <Board title={all ? 'Applications' : 'Service'} own={own} route={route} edit="Edit a copy" instead={waiting || firstSteps}
      parents={all ? undefined : () => [['Applications', applicationsViewLink]]} subject={all ? undefined : 'job'} />
  )
}
