// The queries page: what runs now, and what queries have cost.

import { against, useAccess } from '../shared/access'
import { Action } from '../shared/action'
import { get, remove, type Access, type ActiveQuery, type ClusterStatus, type LedgerEntry } from '../shared/api'
import { beginning, count, formatNumber, visible } from '../shared/format'
import { useData, useLookup } from '../shared/load'
import { useParameter } from '../shared/parameter'
import { Card, Problem } from '../shared/parts'
import { Expression } from '../promql/expression'

const orders = { cpuSeconds: 'CPU time', seconds: 'time', samples: 'samples', bytes: 'bytes', count: 'number of runs' } as const

export function QueriesPage() {
  const [order, setOrder] = useParameter('sort', 'cpuSeconds')
  const active = useData('active', (signal) => get<{ queries: ActiveQuery[] }>('status/active_queries', {}, signal), 1000)
  const ledger = useData('ledger ' + order, (signal) => get<{ entries: LedgerEntry[]; total: number }>('status/query_ledger', { sort: order, limit: 200 }, signal), 10000)
  const entries = ledger.data?.entries ?? []
  const { data: access } = useAccess()
  const refusal = access && against(access)
  return (
    <>
      {access && <Whose access={access} />}
      <Card title="Running now" aside={<span class="note">{active.data?.queries.length}</span>}>
        <Problem error={active.error} />
        {active.data?.queries.length === 0 && <p class="empty">None of these queries runs at the moment.</p>}
        {(active.data?.queries ?? []).map((q) => (
          <div key={q.id} class="running asked">
            <Expression text={q.query} />
            <span class="cost">{String(q.phase)} · {formatNumber(Number(q.ageSeconds), 'seconds')} · {count(Number(q.samples ?? 0))} samples · {visible(`${q.client ?? ''} ${q.user ?? ''} ${q.dashboard ?? ''}`)}</span>
            {Number(q.seriesTotal) > 0 && <progress max={Number(q.seriesTotal)} value={Number(q.seriesDone)} aria-label="Series done" />}
            {refusal === '' && (
              <Action name="Cancel" class="danger" title="Cancel the query" verb="End the query" danger onDone={active.again}
                question={`End ${beginning(q.query, 300)}? Its client gets an error.`} act={() => remove('status/active_queries', { id: String(q.id) })} />
            )}
          </div>
        ))}
        {refusal && (active.data?.queries.length ?? 0) > 0 && <p class="note">To cancel a query: {refusal}</p>}
      </Card>
      <Card title="What queries have cost" aside={
        <label>By <select value={order} onChange={(e) => setOrder(e.currentTarget.value)}>{Object.entries(orders).map(([k, name]) => <option key={k} value={k}>{name}</option>)}</select></label>}>
        <Problem error={ledger.error} />
        {ledger.data && entries.length === 0 && <p class="empty">No query has run yet.</p>}
        {entries.length > 0 && (
          <div class="scroll" tabIndex={0} role="region" aria-label="Ledger">
            <table class="result cards">
              <thead><tr><th>Query</th><th>Client</th><th class="number">Times</th><th class="number">Errors</th><th class="number">CPU time</th><th class="number">Time</th><th class="number">Longest</th><th class="number">Samples</th><th class="number">Read</th></tr></thead>
              <tbody>
                {entries.map((e) => (
                  <tr key={e.query + (e.dashboard ?? '') + (e.panel ?? '') + (e.rule ?? '')}>
                    <td><Expression text={e.lastQuery} title={`Run with any numbers in place of these: ${e.query}`} /></td>
                    <td>{visible([e.dashboard && `dashboard ${e.dashboard}`, e.panel && `panel ${e.panel}`, e.rule && `rule ${e.rule}`].filter(Boolean).join(', '))}</td>
                    <td class="number" data-name="Times">{count(e.count)}</td>
                    <td class="number" data-name="Errors">{e.errors > 0 ? count(e.errors) : ''}</td>
                    <td class="number" data-name="CPU time">{formatNumber(e.cpuSeconds, 'seconds')}</td>
                    <td class="number" data-name="Time">{formatNumber(e.seconds, 'seconds')}</td>
                    <td class="number" data-name="Longest">{formatNumber(e.maxSeconds, 'seconds')}</td>
                    <td class="number" data-name="Samples">{formatNumber(e.samples, 'short')}</td>
                    <td class="number" data-name="Read">{formatNumber(e.bytes, 'bytes')}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
        {entries.length > 0 && (
          <p class="note">
            {ledger.data!.total > entries.length && `These are the first ${count(entries.length)} of ${count(ledger.data!.total)} rows. `}
            The sums begin at the last start. A row also counts the queries that differ only in numbers, durations or label values.
          </p>
        )}
      </Card>
    </>
  )
}

// Whose says which queries the page lists, and leads to the others.
function Whose({ access }: { access: Access }) {
  const { data: cluster } = useLookup(access.wholeNode ? 'nodes' : undefined, (signal) => get<ClusterStatus>('status/cluster', {}, signal))
  const others = cluster?.nodes?.filter((n) => !n.self && n.http) ?? []
  const node = cluster?.alone ? 'this server' : `this node${cluster?.node ? `, ${visible(cluster.node)},` : ''}`
  return (
    <p class="note whose">
      This page lists the PromQL queries that {node} got for the tenant {visible(access.tenant)}.
      {others.length > 0 && <> Each other node has its own: {others.map((n, i) => (
        <>{i > 0 && ', '}<a href={`${location.protocol}//${n.http}${location.pathname}#/queries`}>{visible(n.name)}</a></>
      ))}.</>}
      {(cluster?.sharding?.shards.length ?? 0) > 1 && <> So have the nodes of the <a href="#/cluster">other shards</a>.</>}
      {access.wholeNode && <> Queries of documents are not listed: <a href="#/documents">Documents</a> shows the slow ones once they have ended.</>}
    </p>
  )
}
