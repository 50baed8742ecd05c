// Applications in an incident: the order of its list, the page of a service, and its warnings.
import { eachLook, press } from './looks.mjs'
import { eventually, withServer } from './server.mjs'

const minutes = 30
const text = (key, stringValue) => ({ key, value: { stringValue } })

// exported has 60 requests a minute, from one minute before now to another. Several starts make it the series of several workers.
function exported(now, { name, environment = 'production', status = '200', from = minutes, to = 0, seconds = 0.05, deltas, starts = [now - 86400] }) {
  const dataPoints = Array.from({ length: from - to + 1 }, (_, i) => {
    const time = now - 60 * (from - i)
    const count = deltas ? 60 : 60 * (i + 1) * (1 + 9 * (i % starts.length))
    return {
      attributes: [text('http.response.status_code', status), text('http.route', `/${seconds}`)], count, sum: count * seconds,
      startTimeUnixNano: `${deltas ? time - 60 : starts[i % starts.length]}000000000`, timeUnixNano: `${time}000000000`,
      explicitBounds: [0.1, 5], bucketCounts: seconds < 0.1 ? [count, 0, 0] : [0, count, 0],
    }
  })
  const resource = { 'service.name': name, 'service.instance.id': `pod-${status}`, 'service.version': `v${status}`, 'deployment.environment.name': environment }
  const metric = { name: 'http.server.request.duration', unit: 's', histogram: { aggregationTemporality: deltas ? 1 : 2, dataPoints } }
  return { resource: { attributes: Object.entries(resource).map((pair) => text(...pair)) }, scopeMetrics: [{ metrics: [metric] }] }
}

async function incident(s) {
  const now = Math.floor(Date.now() / 1000)
  const resourceMetrics = [
    { name: 'shop', environment: 'staging' }, { name: 'shop' }, { name: 'shop', status: '503' }, { name: 'mail', to: 10 },
    { name: 'search' }, { name: 'search', from: 3, seconds: 4 }, { name: 'workers', environment: 'test', starts: [now - 86400, now - 86000] },
    { name: 'till', deltas: true },
  ].map((series) => exported(now, series))
  const body = JSON.stringify({ resourceMetrics })
  const answer = await fetch(s.base + 'api/v1/otlp/v1/metrics', { method: 'POST', body, headers: { 'Content-Type': 'application/json' } })
  s.check(answer.ok, `the export: ${await answer.text()}`)
  await eachLook(s, async (page, look) => {
    const shows = (wanted, what) => eventually(() => page.getByRole('main').innerText(), wanted, what)
    await s.go(page, `#/views?builtin=applications&to=${now}`)
    await shows(/6 rows, 3 marked.*shop\s+production\s+Failing\s+50 %.*mail\s+production\s+Silent.*search\s+production\s+Slow.*shop\s+staging\s+OK/s, 'the list')
    await look.check('applications-list')
    await press(page, page.getByRole('row', { name: /staging/ }).getByRole('link'))
    await shows(/No request has failed/, 'staging')
    await page.getByRole('combobox', { name: 'environment' }).selectOption('production')
    await shows(/Errors by status.*503\s+1,800.*Instances.*pod-503.*pod-200.*Versions.*v503.*v200/s, 'production')
    await look.check('applications-service')

    await page.getByRole('combobox', { name: 'job' }).selectOption('workers')
    await shows(/several senders write.*also in \d+ other panels/, 'the environment and the warning of another service')
    for (const kind of ['several senders write', 'overlaps with previous']) await eventually(() => page.getByText(kind).count(), 1, kind)
    await look.check('applications-warning')

    await s.go(page, `#/views?builtin=application&var-job=till&to=${now}`)
    await shows(/requests\s+1\/s.*p95\s+95 ms/s, 'the graphs of native deltas')
  })
}

export const applications = (s) => withServer(s, { flags: () => ['--otlp.native-deltas', '--self-scrape.interval=0'] }, [incident])
