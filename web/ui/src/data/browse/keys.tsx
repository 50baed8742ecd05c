// The keys page: the keys of a keyspace by prefix, and one of them.

import { useState } from 'preact/hooks'
import { ofNode, useAccess } from '../../shared/access'
import { get } from '../../shared/api'
import { useLookup } from '../../shared/load'
import { Card, Problem, Warnings } from '../../shared/parts'
import type { Route } from '../../shared/route'
import { useChange } from '../../shared/store'
import { Field, Reasons, useWriting } from './ask'
import { NewKey } from './edits'
import { Key } from './key'
import { Loading } from './progress'
import { etcd, keysLink, kindName, listSpaces, type Kind, type View } from './source'
import { KeyTree } from './tree'
import '../../shared/operate.css'

interface Choice { name: string; group: string }

const groups: Record<string, string> = { disk: 'On disk', memory: 'In memory', crdt: 'Replicated' }

const cutOff = 'This node has no leader or lags behind it, so its list of keyspaces may be old. Only keyspaces with copies need no leader.'

// loadChoices lists what can be browsed. The keyspaces on disk do not wait for those in memory to be served.
async function loadChoices(signal: AbortSignal) {
  const stored = await listSpaces(signal)
  const stale = stored.warnings.some((text) => text.endsWith(' old.'))
  const status = stale ? undefined : await get<{ keyspaces: { name: string; database: number }[] }>('status/keyspaces', {}, signal).catch(() => undefined)
  const all = stored.data.spaces.map((s): Choice => ({ name: s.name, group: groups[s.policy?.engine ?? 'disk']! }))
  const databases = status?.data.keyspaces.filter((k) => k.database >= 0 && !all.some((c) => c.name === k.name)) ?? []
  return { data: [...all, ...databases.map((k) => ({ name: k.name, group: groups.memory! }))], warnings: stale ? [cutOff] : stored.warnings }
}

export function KeysPage({ route }: { route: Route }) {
  const access = useAccess()
  const choices = useLookup(access.data?.wholeNode ? 'choices' : undefined, loadChoices)
  const absent = access.data && ofNode(access.data, 'Keys are')
  if (absent) return <Card title="Keys"><p class="empty">{absent}</p></Card>
  const view: View = Object.fromEntries(route.parameters)
  view.space ??= choices.data?.[0]?.name
  return (
    <>
      <Problem error={choices.error ?? access.error} />
      <Warnings all={choices.warnings} />
      {!choices.data && !choices.error && !access.error && <Card title="Keys"><Loading /></Card>}
      {choices.data && <Browser view={view} choices={choices.data} onCreate={choices.again} />}
    </>
  )
}

function Browser({ view, choices, onCreate }: { view: View; choices: Choice[]; onCreate(): void }) {
  const [turn, setTurn] = useState(0)
  const [creating, setCreating] = useState(false)
  const refusal = useWriting()
  const refresh = () => setTurn((n) => n + 1)
  const { space, prefix, match, type, by, key } = view
  return (
    <>
      <Card title="Keys" aside={<button type="button" disabled={refusal !== ''} onClick={() => setCreating(true)}>New key</button>}>
        <Search view={view} choices={choices} onAgain={refresh} />
        <Reasons all={[refusal]} />
      </Card>
      {creating && <NewKey view={view} onClose={(created) => {
        setCreating(false)
        if (!created) return
        location.assign(keysLink(created.space === space ? { space, prefix, by, ...created } : created))
        onCreate()
        refresh()
      }} />}
      {space === undefined ? <p class="empty">There is no keyspace yet. The first key creates one.</p> : (
        <div class={key === undefined ? undefined : 'browsing'}>
          {key !== undefined && <Key key={JSON.stringify([space, key])} view={view} turn={turn} onChange={refresh} />}
          <KeyTree key={JSON.stringify([space, prefix, match, type, by])} view={view} turn={turn} />
        </div>
      )}
    </>
  )
}

const kinds: Kind[] = ['string', 'hash', 'list', 'set', 'zset', 'stream']
const groupings = [['', ': and /'], [':', ': colon'], ['/', '/ slash'], ['.', '. dot'], ['_', '_ underscore'], ['-', '- hyphen'], ['none', 'nothing']]

function Search({ view, choices, onAgain }: { view: View; choices: Choice[]; onAgain(): void }) {
  const { space, type, by } = view
  const given = { prefix: view.prefix ?? '', match: view.match ?? '' }
  const [typed, setTyped] = useState(given)
  useChange(JSON.stringify([space, given]), () => setTyped(given))
  const search = (change?: View) => {
    const link = keysLink({ space, ...typed, type, by, ...change })
    return link === keysLink({ space, ...given, type, by }) ? onAgain() : location.assign(link)
  }
  const onlyStrings = space === etcd || choices.some((c) => c.name === space && c.group === groups.disk)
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
      <Field label="Prefix" value={typed.prefix} set={(prefix) => setTyped((t) => ({ ...t, prefix }))} hint={'such as user: or \\xff'} />
      <Field label="Pattern" value={typed.match} set={(match) => setTyped((t) => ({ ...t, match }))} hint="such as user:*:profile" />
      {(type || !onlyStrings) && (
        <label class="field"><span>Of type</span>
          <select aria-label="Of type" value={type ?? ''} onChange={(e) => search({ type: e.currentTarget.value })}>
            <option value="">any</option>
            {kinds.map((kind) => <option key={kind} value={kind}>{kindName(kind)}</option>)}
          </select>
        </label>
      )}
      <label class="field"><span>Group by</span>
        <select aria-label="Group by" value={by ?? ''} onChange={(e) => search({ by: e.currentTarget.value })}>
          {groupings.map(([value, text]) => <option key={value} value={value}>{text}</option>)}
        </select>
      </label>
      <button type="submit" class="primary" disabled={space === undefined}>Search</button>
    </form>
  )
}
