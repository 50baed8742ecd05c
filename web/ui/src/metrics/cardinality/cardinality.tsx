// The cardinality page: what the series of each day take, and what is in memory now.

import { ofNode, useAccess } from '../../shared/access'
import { get, type Block, type Cardinality, type NameValue, type QueryData } from '../../shared/api'
import { Culprits } from './culprits'
import { choiceNames, Daily, rowsDefault, type Choices } from './daily'
import { count, formatNumber, quoted } from '../../shared/format'
import { useData } from '../../shared/load'
import { currentParameters } from '../../shared/parameter'
import { Bars, Card, Facts, Problem } from '../../shared/parts'
import { formatRoute, type Route } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'
import { Unread } from './unread'
import { countBy, narrow, tableLink, uncounted } from './usage'

// follow makes the handler of a link whose address needs requests. A late response must not take the user from another page.
const follow = (addressOf: (name: string) => Promise<string>) => async (name: string) => {
  const from = location.hash
  const to = await addressOf(name)
  if (location.hash === from) location.hash = to
}

// hasSamples is true after an error too: the page that follows says what is wrong.
const hasSamples = (match: string[], range: string) =>
  get<QueryData>('query', { query: countBy('__name__', match, range), limit: 1, dialect: 'promql' }).then((r) => r.data.result.length > 0, () => true)

// reach finds a range in which selectors have samples. A series in memory may have ended an hour
// ago, or come from an import of last month.
async function reach(match: string[]): Promise<string> {
  for (const range of ['2h', '2d', '30d']) {
    if (await hasSamples(match, range)) return range
  }
  return '10y'
}

async function toSeries(name: string) {
  const selector = narrow('', '__name__', '=', name)
  return tableLink(`last_over_time(${uncounted(selector)}[${await reach([selector])}])`)
}

async function toLabel(name: string) {
  const match = [narrow('', name, '!=', '')]
  return tableLink(countBy(name, match, await reach(match)))
}

async function toPair(pair: string) {
  // Which = ends the name is known by the names there are.
  const names = pair.split('=').length > 2 ? await get<string[]>('labels').then((r) => r.data, () => []) : []
  const match = selectors(pair, names)
  return tableLink(countBy('__name__', match, await reach(match)))
}

// toMetric explores a metric if it has samples in the hour that the explore page shows.
async function toMetric(name: string) {
  if (!await hasSamples([narrow('', '__name__', '=', name)], '1h')) return toSeries(name)
  return formatRoute('explore', new URLSearchParams({ search: name, metric: name, 'label.__ignore_usage__': '' }))
}

// selectors reads name=value, of which both parts may have a = in them: one for each of
// the names that fit.
export function selectors(pair: string, names: string[]): string[] {
  const fit = names.filter((name) => pair.startsWith(name + '='))
  return (fit.length > 0 ? fit : [pair.slice(0, pair.indexOf('='))]).map((name) => `{${quoted(name)}=${quoted(pair.slice(name.length + 1))}}`)
}

// bytesByMetric adds up what the generations on disk say of each metric.
export function bytesByMetric(blocks: Block[]): NameValue[] {
  const sums = new Map<string, number>()
  for (const b of blocks) {
    for (const m of b.metrics ?? []) {
      sums.set(m.name, (sums.get(m.name) ?? 0) + m.numBytes)
    }
  }
  return [...sums].map(([name, value]) => ({ name, value })).sort((a, b) => b.value - a.value)
}

// largestDay is the UTC date of the generation in which a metric takes the most bytes.
function largestDay(blocks: Block[], name: string): string {
  const bytes = (b: Block) => b.metrics?.find((m) => m.name === name)?.numBytes ?? -1
  return new Date(blocks.reduce((a, b) => (bytes(b) > bytes(a) ? b : a)).minTime).toISOString().slice(0, 10)
}

export function CardinalityPage({ route }: { route: Route }) {
  const { parameters } = route
  const choices = Object.fromEntries(choiceNames.map((name) => [name, parameters.get(name) ?? ''])) as Choices
  const choose = (changed: Partial<Choices>) => {
    location.hash = formatRoute('cardinality', new URLSearchParams(Object.entries({ ...Object.fromEntries(currentParameters()), ...changed }).filter(([, value]) => value !== '')))
  }
  return (
    <>
      <Culprits />
      <Daily choices={choices} choose={choose} />
      <h2 class="section">Who reads what</h2>
      <Unread limit={Number(choices.limit || rowsDefault)} onPick={(name, date) => {
        choose({ date, match: narrow('', '__name__', '=', name), label: '', compare: '' })
        scrollTo(0, 0)
      }} />
      <h2 class="section">In memory now, all series</h2>
      <InMemory limit={Number(choices.limit || rowsDefault)} choose={choose} />
    </>
  )
}

function InMemory({ limit, choose }: { limit: number; choose(changed: Partial<Choices>): void }) {
  const { data, error } = useData(`tsdb ${limit}`, (signal) => get<Cardinality>('status/tsdb', { limit }, signal), 15000)
  const { data: access } = useAccess()
  const blocks = useData(access?.wholeNode ? 'blocks' : undefined, (signal) => get<{ blocks: Block[] }>('status/tsdb/blocks', {}, signal))
  const [utc] = useUTC()
  if (!data) return error ? <Problem error={error} /> : <p class="empty">Loading…</p>
  const { headStats: h, churn: born } = data
  const hours = born ? Math.max(1, (Date.now() - Date.parse(born.since)) / 3_600_000) : 1
  const bytes = bytesByMetric(blocks.data?.blocks ?? [])
  const toDay = (name: string) => {
    choose({ date: largestDay(blocks.data!.blocks, name), match: narrow('', '__name__', '=', name), label: '', compare: '' })
    scrollTo(0, 0)
  }
  return (
    <>
      <Problem error={error ?? blocks.error} />
      {h && <Facts rows={[['Active series', count(h.numSeries)], ['Label pairs', count(h.numLabelPairs)], ['Open chunks', count(h.chunkCount)],
        ...(born ? [['New series per hour', count(Math.ceil(born.seriesCreated / hours))], ['Counted since', formatTime(Date.parse(born.since), utc)]] as [string, string][] : [])]} />}
      <div class="columns">
        <Card title="Metrics with the most series"><Bars unit="series" rows={data.seriesCountByMetricName ?? []} onPick={follow(toMetric)} /></Card>
        <Card title="Labels with the most values"><Bars unit="values" rows={data.labelValueCountByLabelName ?? []} onPick={follow(toLabel)} /></Card>
        <Card title="Label pairs with the most series"><Bars unit="series" rows={data.seriesCountByLabelValuePair ?? []} onPick={follow(toPair)} /></Card>
        {born && <>
          <Card title="New in the last hour, by metric (estimate)"><Bars unit="new series" rows={born.seriesCreatedByMetricName} onPick={follow(toSeries)} /></Card>
          <Card title="Labels with the most new values (estimate)"><Bars unit="new values" rows={born.valuesCreatedByLabelName} onPick={follow(toLabel)} /></Card>
          <Card title="New in the last hour, by label pair (estimate)"><Bars unit="new series" rows={born.seriesCreatedByLabelValuePair} onPick={follow(toPair)} /></Card>
        </>}
        <Card title="Encoded samples by metric, all compacted days, without index" class="whole">
          {bytes.length === 0 && <p class="note">{(access && ofNode(access, 'These are')) || 'Only compacted partitions are counted.'}</p>}
          {blocks.data && <Bars unit="bytes" rows={bytes.slice(0, limit).map((r) => ({ ...r, text: formatNumber(r.value, 'bytes') }))} onPick={toDay} />}
        </Card>
      </div>
    </>
  )
}
