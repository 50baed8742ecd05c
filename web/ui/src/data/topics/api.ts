// The routes below /kv/topics. Nothing here takes a message from a group.

import { ApiError, getKV, request, type Reply } from '../../shared/api'
import { hasStatus } from '../../shared/form'
import { formatRoute } from '../../shared/route'

export interface Settings {
  max_length?: number; max_age?: string; drop_acked?: boolean; ack_timeout?: string
  max_pending?: number; max_deliveries?: number; dead_letter?: string
}
export interface Topic {
  name: string; length: number; bytes: number; published: number; first?: string; last: string; groups: Group[]; dead_letters?: number
  settings: Settings | null // null: a plain Redis stream
}
export interface Group {
  name: string; last_delivered: string; lag: number; pending: number; oldest_age_seconds?: number; missed?: number; missed_since?: string
  consumers?: Consumer[]; oldest_pending?: Pending[]
}
export interface Consumer { name: string; pending: number; seen: string }
export interface Pending { id: string; consumer: string; deliveries: number; due: string }

// Bytes that are not UTF-8 come in base64.
export interface Content { data?: string; data64?: string; fields?: Record<string, string>; fields64?: [string, string][] }
export interface Message extends Content { id: string }

export const link = (parameters: Record<string, string | undefined>) =>
  formatRoute('topics', new URLSearchParams(Object.entries(parameters).filter((pair): pair is [string, string] => Boolean(pair[1]))))

function segment(name: string): string {
  // A browser takes these for folders, even if they are escaped, and would ask for something else.
  if (/^\.{0,2}$/.test(name)) throw new ApiError(`A browser cannot ask for the name “${name}”.`, 'bad_data', 0)
  return encodeURIComponent(name)
}

export const path = (topic: string, group?: string) => `topics/${segment(topic)}${group === undefined ? '' : `/groups/${segment(group)}`}`

export async function send(method: string, to: string, body?: object): Promise<void> {
  const response = await request('./kv/' + to, { method, body: JSON.stringify(body) })
  if (response.ok) return
  const refusal = await response.json().catch(() => ({}))
  throw new ApiError(refusal.error ?? `the server returned ${response.status}`, refusal.errorType ?? 'unknown', response.status)
}

// find gives null for a topic or a group that is not there.
export const find = <T>(to: string, signal: AbortSignal): Promise<Reply<T | null>> =>
  getKV<T>(to, signal).catch((e) => (hasStatus(e, 404) ? { data: null } : Promise.reject(e)))

const searchedMax = 1000

// publish looks first whether an attempt without a response has stored the message, if there was one.
export async function publish(topic: Topic, message: Content, repeated: boolean) {
  const body = (m: Content) => m.data64 ?? btoa(Array.from(new TextEncoder().encode(m.data), (byte) => String.fromCharCode(byte)).join(''))
  const since = repeated ? (await readPage(topic.name, topic.last, 0, searchedMax, AbortSignal.timeout(30_000))).messages : []
  if (since.some((m) => body(m) === body(message))) return
  await send('POST', `${path(topic.name)}/batch`, { messages: [message] })
}

// An id is a time in milliseconds and a sequence number, of 64 bits each.
const idNumber = (id: string) => id.split('-').reduce((n, part) => (n << 64n) + BigInt(part), 0n)
export const isID = (text: string) => /^\d{1,20}-\d{1,20}$/.test(text)
export const precedes = (a: string, b: string) => idNumber(a) < idNumber(b)

export function previousID(id: string): string {
  const n = idNumber(id) - 1n
  return `${n >> 64n}-${BigInt.asUintN(64, n)}`
}

export const pageSize = 20

// A Page has messages in the order of their ids. Missed says that some were removed unseen.
export interface Page { messages: Message[]; next: string; missed: boolean }

// readPage reads up to so many messages, which begin back messages before a place. It asks again
// where a response is full of large ones.
export async function readPage(topic: string, after: string, back: number, limit: number, signal: AbortSignal): Promise<Page> {
  const page: Page = { messages: [], next: after, missed: false }
  for (let more = true; more && page.messages.length < limit; back = 0) {
    const query = new URLSearchParams({ after: page.next, limit: String(limit - page.messages.length), ...(back > 0 && { back: String(back) }) })
    const { data } = await getKV<Partial<Page> & { messages: Message[] }>(`${path(topic)}/messages?${query}`, signal)
    page.messages.push(...data.messages)
    page.next = data.next!
    page.missed ||= Boolean(data.missed)
    more = data.messages.length > 0
  }
  return page
}

// follow returns the newest messages. It reads only what is new since the last page, and jumps to
// the end of a busy topic.
export async function follow(topic: string, last: Page | undefined, signal: AbortSignal): Promise<Page> {
  const fresh = last && (await readPage(topic, last.next, 0, pageSize + 1, signal))
  if (!fresh || fresh.messages.length > pageSize) return readPage(topic, 'end', pageSize, pageSize, signal)
  return { next: fresh.next, messages: [...last.messages, ...fresh.messages].slice(-pageSize), missed: last.missed || fresh.missed }
}

// originOf returns the topic that gave up a dead letter. One that has died twice repeats the field, and the last counts.
export function originOf({ fields = {}, fields64 = [] }: Message): string | undefined {
  if (!fields.dead_id) return undefined
  const repeated = fields64.findLast(([name]) => atob(name) === 'dead_topic')
  return repeated ? new TextDecoder().decode(Uint8Array.from(atob(repeated[1]), (c) => c.charCodeAt(0))) : fields.dead_topic
}

// hexDump writes the first bytes of base64 with their offsets and their printable characters.
export function hexDump(base64: string, bytesMax: number, width: number): string {
  const bytes = atob(base64).slice(0, bytesMax)
  const hex = (n: number, digits: number) => n.toString(16).padStart(digits, '0')
  return Array.from({ length: Math.ceil(bytes.length / width) }, (_, row) => {
    const part = bytes.slice(row * width, (row + 1) * width)
    const codes = Array.from(part, (c) => hex(c.charCodeAt(0), 2)).join(' ')
    return `${hex(row * width, 4)}  ${codes.padEnd(3 * width)} ${part.replace(/[^ -~]/g, '.')}`
  }).join('\n')
}
