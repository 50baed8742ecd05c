// The routes /kv/browse and /kv/etcd. A key or a prefix is text with the escapes of bytes.ts.

import { ApiError, type Reply } from '../../shared/api'
import { Conflict, hasStatus } from '../../shared/form'
import { count, counted, formatNumber } from '../../shared/format'
import { formatRoute } from '../../shared/route'
import { askKV } from './ask'
import { escape, ofBase64, ofText, toParameter, unescape } from './bytes'

// etcd stands for etcd's keys. No keyspace has such a name.
export const etcd = 'etcd:keys'

export type Kind = 'string' | 'hash' | 'list' | 'set' | 'zset' | 'stream'
export interface Revisions { revision: number; created: number; version: number; lease?: string; lease_ttl?: number }
export interface Row { key?: string; key64?: string; type: Kind; size?: number; expires?: string; concurrent?: number; etcd?: Revisions }
export interface Element { name64: string; value64?: string; fields64?: string[]; expires?: number; cut?: boolean }
export interface Shown {
  type: Kind; size: number; etag: string; expires?: string; content_type?: string; value64?: string
  elements?: Element[]; next?: string; concurrent?: number; etcd?: Revisions
  refusals: { set?: string; expire?: string; delete?: string }
}
export interface Edit {
  op: 'create' | 'set' | 'expire' | 'delete' | 'add_element' | 'set_element' | 'delete_element'
  etag?: string; type?: Kind; name64?: string; value64?: string; old64?: string; ttl?: string; content_type?: string
  anyway?: boolean
}
export interface Size { keys: number; bytes: number; accuracy: 'exact' | 'estimated' | 'at least' }

// A View is the state of the keys page.
export interface View { space?: string; prefix?: string; match?: string; type?: string; by?: string; key?: string; from?: string }

export const keysLink = (view: View) =>
  formatRoute('keys', new URLSearchParams(Object.entries(view).filter(([name, value]) => value || (name === 'key' && value === ''))))

export const keyOf = (row: { key?: string; key64?: string }) => escape(row.key64 ? ofBase64(row.key64) : ofText(row.key ?? ''))

export const kindName = (kind: Kind) => (kind === 'zset' ? 'sorted set' : kind)

export function sizeText(kind: Kind, size: number): string {
  if (kind === 'string') return formatNumber(size, 'bytes')
  if (kind === 'stream') return `${count(size)} ${size === 1 ? 'entry' : 'entries'}`
  return counted(size, { hash: 'field', list: 'element', set: 'member', zset: 'member' }[kind])
}

// roughly writes a figure of a Size, and says if it is not exact.
export function roughly(size: Size, figure: 'keys' | 'bytes'): string {
  const n = size[figure]
  if (size.accuracy === 'estimated') return `about ${figure === 'keys' ? count(Number(n.toPrecision(2))) : formatNumber(n, 'bytes', 2)}`
  return (size.accuracy === 'exact' ? '' : 'at least ') + (figure === 'keys' ? count(n) : formatNumber(n, 'bytes'))
}

export const path = (space: string) => (space === etcd ? 'etcd' : `browse/${encodeURIComponent(space)}`)
const keyPath = (space: string, key: string) => `${path(space)}?key=${toParameter(unescape(key))}`

export const downloadLink = (space: string, key: string) => `./kv/${keyPath(space, key)}&download=true`

export async function load<T>(path: string, signal: AbortSignal): Promise<Required<Omit<Reply<T>, 'infos' | 'gaps'>>> {
  const response = await askKV(path, { signal })
  const stale = response.headers.get('X-Varve-Stale')
  const warnings = [response.headers.get('Varve-Warning'), stale && `This may be ${stale} old.`]
  return { data: await response.json() as T, warnings: warnings.filter((w): w is string => Boolean(w)) }
}

// showKey gives null for a key that is not there.
export async function showKey({ space = '', key = '', from = '' }: View, signal: AbortSignal): Promise<Reply<Shown | null>> {
  try {
    return await load<Shown>(`${keyPath(space, key)}&from=${encodeURIComponent(from)}`, signal)
  } catch (e) {
    if (e instanceof ApiError && e.status === 404) return { data: null }
    throw e
  }
}

// listSpaces also works without a majority, as keyspaces with copies do. It then has a warning.
export const listSpaces = (signal: AbortSignal) => load<{ spaces: { name: string; policy?: { engine: string } }[] }>('spaces?stale=1y', signal)

export const measure = (space: string, signal: AbortSignal) => load<{ size: Size }>(`${path(space)}?size=true`, signal)

export async function editKey(space: string, key: string, edit: Edit) {
  await askKV(keyPath(space, key), { method: 'POST', body: JSON.stringify(edit), headers: { 'Content-Type': 'application/json' } }).catch((e: Error) => {
    if (!hasStatus(e, 412)) throw e
    throw new Conflict(e.message.includes('exists already') ? 'It exists already.' : 'Somebody has changed the key in the meantime.')
  })
}
