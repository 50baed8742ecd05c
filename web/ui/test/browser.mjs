// Drives the application in a real browser against running servers:
//
//	node test/browser.mjs http://127.0.0.1:7480/ [folder for screenshots [parts]]
//
// The server must scrape itself, have --web.enable-admin-api and --downsample.widths.
// CHROMIUM names the browser; DOORS, in JSON, the servers of browser/doors.mjs, and
// BINARY the program for parts with servers of their own; these are left out without them. browser.sh
// starts all other servers.
import { alertForm } from './browser/alertform.mjs'
import { alertLife, builtInAlerts, whatFired } from './browser/alertlife.mjs'
import { alertPage } from './browser/alertpage.mjs'
import { alerts } from './browser/alerts.mjs'
import { applications } from './browser/applications.mjs'
import { boards } from './browser/boards.mjs'
import { browseAsReader, browseDocuments, browseKeys } from './browser/browse.mjs'
import { changed } from './browser/changed.mjs'
import { charts } from './browser/charts.mjs'
import { cluster, placements, shards } from './browser/cluster.mjs'
import { compare } from './browser/compare.mjs'
import { write } from './browser/data.mjs'
import { dataPages } from './browser/datapages.mjs'
import { deliveries } from './browser/deliveries.mjs'
import { deltas } from './browser/deltas.mjs'
import { demo } from './browser/demo.mjs'
import { destroy } from './browser/destroy.mjs'
import { documents } from './browser/documents.mjs'
import { doors } from './browser/doors.mjs'
import { editing } from './browser/editing.mjs'
import { explore } from './browser/explore.mjs'
import { fleet } from './browser/fleet.mjs'
import { gaps } from './browser/gaps.mjs'
import { grafana } from './browser/grafana.mjs'
import { home } from './browser/home.mjs'
import { incident } from './browser/incident.mjs'
import { keyboard } from './browser/keyboard.mjs'
import { keyspaces } from './browser/keyspaces.mjs'
import { kubernetes } from './browser/kubernetes.mjs'
import { leaving } from './browser/leaving.mjs'
import { links } from './browser/links.mjs'
import { loading } from './browser/loading.mjs'
import { logins } from './browser/logins.mjs'
import { manual } from './browser/manual.mjs'
import { archive } from './browser/archive.mjs'
import { notifications } from './browser/notifications.mjs'
import { omitted } from './browser/omitted.mjs'
import { allPages } from './browser/pages.mjs'
import { panels } from './browser/panels.mjs'
import { proxies } from './browser/proxies.mjs'
import { queryPage } from './browser/query.mjs'
import { queryLoad } from './browser/queryload.mjs'
import { copies, regions } from './browser/regions.mjs'
import { rest } from './browser/rest.mjs'
import { saving } from './browser/saving.mjs'
import { secondWeek } from './browser/secondweek.mjs'
import { session } from './browser/session.mjs'
import { silencing } from './browser/silences.mjs'
import { sites } from './browser/sites.mjs'
import { slowMachine } from './browser/slow.mjs'
import { speed } from './browser/speed.mjs'
import { state } from './browser/state.mjs'
import { teams } from './browser/teams.mjs'
import { texts } from './browser/texts.mjs'
import { topics } from './browser/topics.mjs'
import { truth } from './browser/truth.mjs'
import { tutorial } from './browser/tutorial.mjs'
import { policy, unread } from './browser/unread.mjs'
import { variables } from './browser/views.mjs'
import { why } from './browser/why.mjs'

const s = await session(process.argv[2] ?? 'http://127.0.0.1:7480/', process.argv[3])
await write(s.base)
const withBinary = (part) => (s) => process.env.BINARY && part(s, process.env.BINARY)
const parts = {
  // These come first, since the samples of the shared server end some minutes after its start.
  speed, charts, keyboard, queryPage, state, rest, incident, sites, texts, explore,
  doors: (s) => process.env.DOORS && doors(s, JSON.parse(process.env.DOORS)), allPages,
  changed, home, variables, boards, editing, grafana, panels, links, kubernetes, omitted, archive, why, unread, fleet, keyspaces, documents, browseKeys, browseDocuments, browseAsReader,
  loading, truth,
  leaving, saving,
  alertForm, alertLife, alertPage, builtInAlerts, whatFired,
  queryLoad, applications, deltas, demo: withBinary(demo),
  tutorial: withBinary(tutorial), secondWeek: withBinary(secondWeek),
  cluster: withBinary(cluster), shards: withBinary(shards), placements: withBinary(placements), regions: withBinary(regions),
  copies: withBinary(copies), compare, slowMachine, topics, silencing, alerts, manual, deliveries, gaps, teams: withBinary(teams),
  logins: withBinary(logins),
  destroy, dataPages, policy, notifications: withBinary(notifications), proxies: withBinary(proxies),
}
const wanted = process.argv.slice(4)
for (const [name, part] of Object.entries(parts)) {
  if (wanted.length > 0 && !wanted.includes(name)) continue
  const [start, before] = [Date.now(), s.problems.length]
  await Promise.resolve(part(s)).catch((e) => s.problems.push(`${name}: ${e.stack}`))
  for (const context of s.browser.contexts()) await context.close() // A page of a failed part would go on polling.
  console.log(`${name}: ${((Date.now() - start) / 1000).toFixed(0)} s, ${s.problems.length - before} problems`)
  for (const p of s.problems.slice(before)) console.error(p)
}
await s.browser.close()
console.log(s.problems.length === 0 ? 'all is well' : `${s.problems.length} problems`)
process.exit(s.problems.length === 0 ? 0 : 1)
