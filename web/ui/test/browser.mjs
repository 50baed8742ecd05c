// Drives the application in a real browser against running servers:
//
//	node test/browser.mjs http://127.0.0.1:7480/ [folder for screenshots [parts]]
//
// The server must scrape itself, have --web.enable-admin-api and --downsample.widths.
// CHROMIUM names the browser; DOORS, in JSON, the servers of browser/doors.mjs, and
// BINARY the program for parts with servers of their own; these are left out without them. browser.sh
// starts all other servers.
import { alerts } from './browser/alerts.mjs'
import { charts } from './browser/charts.mjs'
import { cluster, shards } from './browser/cluster.mjs'
import { compare } from './browser/compare.mjs'
import { write } from './browser/data.mjs'
import { documents } from './browser/documents.mjs'
import { doors } from './browser/doors.mjs'
import { incident } from './browser/incident.mjs'
import { keyboard } from './browser/keyboard.mjs'
import { keyspaces } from './browser/keyspaces.mjs'
import { omitted } from './browser/omitted.mjs'
import { allPages } from './browser/pages.mjs'
import { queryPage } from './browser/query.mjs'
import { rest } from './browser/rest.mjs'
import { session } from './browser/session.mjs'
import { sites } from './browser/sites.mjs'
import { slowMachine } from './browser/slow.mjs'
import { speed } from './browser/speed.mjs'
import { state } from './browser/state.mjs'
import { texts } from './browser/texts.mjs'

const s = await session(process.argv[2] ?? 'http://127.0.0.1:7480/', process.argv[3])
await write(s.base)
const parts = { speed, charts, keyboard, queryPage, state, rest, incident, omitted, keyspaces, documents, sites, texts, doors: (s) => process.env.DOORS && doors(s, JSON.parse(process.env.DOORS)), cluster: (s) => process.env.BINARY && cluster(s, process.env.BINARY), shards: (s) => process.env.BINARY && shards(s, process.env.BINARY), allPages, compare, slowMachine, alerts }
const wanted = process.argv.slice(4)
for (const [name, part] of Object.entries(parts)) {
  if (wanted.length > 0 && !wanted.includes(name)) continue
  const [start, before] = [Date.now(), s.problems.length]
  await Promise.resolve(part(s)).catch((e) => s.problems.push(`${name}: ${e.stack}`))
  console.log(`${name}: ${((Date.now() - start) / 1000).toFixed(0)} s, ${s.problems.length - before} problems`)
}
await s.browser.close()
for (const p of s.problems) console.error(p)
console.log(s.problems.length === 0 ? 'all is well' : `${s.problems.length} problems`)
process.exit(s.problems.length === 0 ? 0 : 1)
