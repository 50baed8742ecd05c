// The view of the keyspaces page that shows the concurrent values of a key.

import { useState } from 'preact/hooks'
import { getKV } from '../../shared/api'
import { count, counted } from '../../shared/format'
import { Listing, State, type Column } from '../../shared/listing'
import { list } from '../cluster/nodes'
import { useData } from '../../shared/load'
import { Card, Long, Problem } from '../../shared/parts'
import { formatRoute } from '../../shared/route'
import { useUTC } from '../../shared/store'
import { formatTime } from '../../shared/time'

// Bytes that are not UTF-8 come in base64. A share is what one site has added to a counter.
interface Version { type: string; field?: string; field64?: string; value?: string; value64?: string; share?: string; site: string; time: string; shown: boolean }
interface Answer { type: string; expires?: string; versions: Version[]; clock: { site: string; life: string; position: number }[] | null }

const versionsMax = 200

export const versionsLink = (keyspace: string, key?: string) => formatRoute('keyspaces', new URLSearchParams({ keyspace, ...(key && { key }) }))

const text = (plain?: string, base64?: string) => (base64 !== undefined ? `base64:${base64}` : plain === '' ? '""' : plain)
const field = (v: Version) => text(v.field, v.field64)

// contestedFirst puts the fields that hide a value first, so that a shortened list has them.
export function contestedFirst(all: Version[]): Version[] {
  const contested = new Set(all.filter((v) => !v.shown).map(field))
  return [...all].sort((a, b) => Number(contested.has(field(b))) - Number(contested.has(field(a))))
}

async function load(keyspace: string, key: string, signal: AbortSignal) {
  // A browser takes these for folders, even if they are escaped.
  if ([keyspace, key].some((name) => /^\.\.?$/.test(name))) return { data: undefined }
  // The server decodes only the key, so the colon of redis:0 has to stay.
  return getKV<Answer>(`v1/${encodeURIComponent(keyspace).replace('%3A', ':')}/${encodeURIComponent(key)}?versions=all`, signal)
}

export function Versions({ keyspace, name }: { keyspace: string; name: string }) {
  const [typed, setTyped] = useState(name)
  const { data, error, loading, again } = useData(name || undefined, (signal) => load(keyspace, name, signal))
  const show = () => (typed === name ? again() : location.assign(versionsLink(keyspace, typed)))
  return (
    <Card title={`Concurrent values in ${keyspace}`} aside={<a href={formatRoute('keyspaces', new URLSearchParams())}>All keyspaces</a>}>
      <form class="toolbar" onSubmit={(e) => { e.preventDefault(); show() }}>
        <label class="selector">Key <input value={typed} spellcheck={false} onInput={(e) => setTyped(e.currentTarget.value)} /></label>
        <button type="submit" disabled={typed === ''}>Show</button>
      </form>
      {error ? <Problem error={error} /> : data ? <Values answer={data} /> : name && !loading && <p class="empty">A browser cannot ask for the names . and .., but curl --path-as-is can.</p>}
    </Card>
  )
}

function Values({ answer: { type, expires, versions, clock } }: { answer: Answer }) {
  const [utc] = useUTC()
  const hidden = versions.filter((v) => !v.shown).length
  const long = (content?: string) => content !== undefined && <Long text={content} />
  const fields: Column<Version>[] = versions.some((v) => field(v) !== undefined) ? [['Field', (v) => long(field(v)), 'line']] : []
  return (
    <>
      <p role="status">
        This {type} has {hidden > 0 ? `${counted(hidden, 'hidden value')}. The next write of a key or field replaces all its values` : 'no hidden value'}.
        {expires && ` It expires at ${formatTime(Date.parse(expires), utc)}.`}
        {versions.length > versionsMax && ` These are ${versionsMax} of ${count(versions.length)} values, conflicts first.`}
      </p>
      <Listing label="Concurrent values" rows={contestedFirst(versions).slice(0, versionsMax)} columns={[
        ['Site', (v) => v.site || 'unknown', 'lead'],
        ['In reads', (v) => <State text={v.shown ? 'shown' : 'hidden'} tone={v.shown ? 'up' : 'suspect'} />, 'lead'],
        ['Written', (v) => formatTime(Date.parse(v.time), utc)],
        ['Type', (v) => v.type],
        ...fields,
        ['Value', (v) => (v.share ? `adds ${v.share}` : long(text(v.value, v.value64))), 'line'],
      ]} />
      {clock && <p class="note">Vector clock: {list(clock.map((c) => `${c.site || c.life} at ${count(c.position)}`))}.</p>}
    </>
  )
}
