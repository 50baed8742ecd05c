// The keys page: the keys of a keyspace by prefix, and one of them.

import { useState } from 'preact/hooks'
import { ofNode, useAccess } from '../access'
import { get } from '../api'
import { beginning, formatNumber } from '../format'
import { Card, Problem, useData, Warnings } from '../parts'
import type { Route } from '../route'
import { useChange } from '../store'
import { Field, Pager, Reasons, useWriting } from './ask'
import { NewKey } from './edits'
import { Key, remaining } from './key'
import { etcd, keyOf, keysLink, kindName, listKeys, listSpaces, sizeText, type Page, type Row, type View } from './source'
import '../operate.css'

interface Choice { name: string; group: string }

const groups: Record<string, string> = { disk: 'On disk', memory: 'In memory', crdt: 'Replicated' }

const cutOff = 'This node has no leader or lags behind it, so its list of keyspaces may be old. Only keyspaces with copies need no leader.'

// loadChoices lists what can be browsed. The keyspaces on disk do not wait for those in memory to be served.
async function loadChoices(signal: AbortSignal) {
  const stored = await listSpaces(signal)
  const stale = stored.warnings.length > 0
  const status = stale ? undefined : await get<{ keyspaces: { name: string; database: number }[] }>('status/keyspaces', {}, signal).catch(() => undefined)
  const all = stored.data.spaces.map((s): Choice => ({ name: s.name, group: groups[s.policy?.engine ?? 'disk']! }))
  const databases = status?.data.keyspaces.filter((k) => k.database >= 0 && !all.some((c) => c.name === k.name)) ?? []
  return { data: [...all, ...databases.map((k) => ({ name: k.name, group: groups.memory! }))], warnings: stale ? [cutOff] : [] }
}

export function KeysPage({ route }: { route: Route }) {
  const access = useAccess()
  const choices = useData(access.data?.wholeNode ? 'choices' : undefined, loadChoices)
  const absent = access.data && ofNode(access.data, 'Keys are')
  if (absent) return <Card title="Keys"><p class="empty">{absent}</p></Card>
  const view: View = Object.fromEntries(route.parameters)
  view.space ??= choices.data?.[0]?.name
  return (
    <>
      <Problem error={choices.error ?? access.error} />
      <Warnings all={choices.warnings} />
      {choices.data && <Browser view={view} choices={choices.data} onCreate={choices.again} />}
    </>
  )
}

function Browser({ view, choices, onCreate }: { view: View; choices: Choice[]; onCreate(): void }) {
  const [turn, setTurn] = useState(0)
  const [creating, setCreating] = useState(false)
  const refusal = useWriting()
  const refresh = () => setTurn((n) => n + 1)
  const { space, prefix, after, key } = view
  return (
    <>
      <Card title="Keys" aside={<button type="button" disabled={refusal !== ''} onClick={() => setCreating(true)}>New key</button>}>
        <Search view={view} choices={choices} onAgain={refresh} />
        <Reasons all={[refusal]} />
      </Card>
      {creating && <NewKey view={view} onClose={(created) => {
        setCreating(false)
        if (!created) return
        location.assign(keysLink(created.space === space ? { space, prefix, ...created } : created))
        onCreate()
        refresh()
      }} />}
      {space === undefined ? <p class="empty">There is no keyspace yet. The first key creates one.</p> : (
        <div class={key === undefined ? undefined : 'browsing'}>
          {key !== undefined && <Key key={JSON.stringify([space, key])} view={view} turn={turn} onChange={refresh} />}
          <KeyList key={JSON.stringify([space, prefix, after])} view={view} turn={turn} />
        </div>
      )}
    </>
  )
}

function Search({ view, choices, onAgain }: { view: View; choices: Choice[]; onAgain(): void }) {
  const { space } = view
  const [prefix, setPrefix] = useState(view.prefix ?? '')
  useChange(JSON.stringify([space, view.prefix]), () => setPrefix(view.prefix ?? ''))
  const search = () => (prefix === (view.prefix ?? '') && !view.after ? onAgain() : location.assign(keysLink({ space, prefix })))
  return (
    <form class="search-data" role="search" onSubmit={(e) => { e.preventDefault(); search() }}>
      <label class="field"><span>Keyspace</span>
        <select aria-label="Keyspace" value={space ?? ''} onChange={(e) => location.assign(keysLink({ space: e.currentTarget.value }))}>
          {space !== etcd && !choices.some((c) => c.name === space) && <option value={space ?? ''}>{space ?? 'none yet'}</option>}
          {Object.values(groups).filter((g) => choices.some((c) => c.group === g)).map((g) => (
            <optgroup key={g} label={g}>{choices.filter((c) => c.group === g).map((c) => <option key={c.name}>{c.name}</option>)}</optgroup>
          ))}
          <optgroup label="etcd"><option value={etcd}>etcd’s keys</option></optgroup>
        </select>
      </label>
      <Field label="Prefix" value={prefix} set={setPrefix} hint={'such as user: or \\xff'} />
      <button type="submit" class="primary" disabled={space === undefined}>Search</button>
    </form>
  )
}

function KeyList({ view, turn }: { view: View; turn: number }) {
  const { data, warnings, error, loading } = useData(`keys ${turn}`, (signal) => listKeys(view, signal))
  const { space, prefix } = view
  const unfinished = data?.next !== undefined && data.searched !== undefined && prefix
  return (
    <Card title={`Keys in ${space === etcd ? 'etcd' : space}`} class="key-list"
      aside={loading && <span class="spinner" role="status" aria-label="Searching" />}>
      <Problem error={error} />
      <Warnings all={warnings} />
      {data && !error && (data.rows.length > 0 ? <Rows view={view} rows={data.rows} /> : <p class="empty">{nothing(view, data)}</p>)}
      {data?.searched !== undefined && (data.rows.length > 1 || unfinished) && (
        <p class="note" role="status">
          This database is a hash table, so its keys come in no order.
          {unfinished && ` A search reads all of them in short steps, and has read ${formatNumber(data.searched, 'ratio', 2)} so far.`}
        </p>
      )}
      <Pager first={view.after && keysLink({ space, prefix })} next={data?.next && keysLink({ space, prefix, after: data.next })}
        more={unfinished ? 'Search further' : undefined} />
    </Card>
  )
}

function nothing({ prefix, after }: View, page: Page): string {
  if (page.next) return 'No key was found so far.'
  if (after) return 'There are no further keys.'
  return prefix ? 'No key has this prefix. It is no pattern: * stands for itself.' : 'There are no keys here.'
}

// A collection whose elements are not in memory has no size.
const figure = ({ type, size = 0, etcd }: Row) =>
  (etcd ? `revision ${etcd.revision}` : size > 0 || type === 'string' ? sizeText(type, size) : '')

function Rows({ view, rows }: { view: View; rows: Row[] }) {
  const ofEtcd = view.space === etcd
  return (
    <table class="result stacked-rows wrapped keyspaces" aria-label="Keys">
      <thead>
        <tr><th>Key</th><th>{ofEtcd ? 'Version' : 'Type'}</th><th class="number">{ofEtcd ? 'Changed' : 'Size'}</th><th>{ofEtcd ? 'Lease' : 'Expires'}</th></tr>
      </thead>
      <tbody>
        {rows.map((row) => {
          const key = keyOf(row)
          return (
            <tr key={key}>
              <td class="line">
                <a href={keysLink({ ...view, key, from: undefined })} aria-current={key === view.key}>
                  <code>{key.trim() === '' ? `"${key}"` : beginning(key, 200)}</code>
                </a>
                {Boolean(row.concurrent) && <> <em class="state suspect">concurrent values</em></>}
              </td>
              <td class="when" data-label={ofEtcd ? 'Version' : undefined}>{row.etcd?.version ?? kindName(row.type)}</td>
              <td class="number">{figure(row)}</td>
              <td class="when" data-label={ofEtcd ? 'Lease' : 'Expires'}>{row.etcd?.lease ?? (row.expires && remaining(row.expires))}</td>
            </tr>
          )
        })}
      </tbody>
    </table>
  )
}
