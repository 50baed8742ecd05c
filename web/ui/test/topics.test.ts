import { afterEach, expect, it, vi } from 'vitest'
import { follow, hexDump, originOf, path, previousID } from '../src/data/topics/api'

afterEach(() => { vi.unstubAllGlobals() })

it('finds the id before another', () => expect(['5-1', '5-0'].map(previousID)).toEqual(['5-0', '4-18446744073709551615']))
it('never asks for the topic in place of the group ..', () => expect(() => path('t', '..')).toThrow('cannot ask'))
it('dumps bytes', () => expect(hexDump('AP9oaQo=', 9, 4)).toBe('0000  00 ff 68 69  ..hi\n0004  0a           .'))
it('finds the topic of a dead letter', () => {
  const fields = { trace: 'a', dead_topic: 't', dead_group: 'g', dead_id: '1-0', dead_deliveries: '2' }
  expect(originOf({ id: '2-0', fields })).toBe('t')
  expect(originOf({ id: '2-0', fields, fields64: [[btoa('dead_topic'), btoa('t.dead')]] })).toBe('t.dead')
  expect(originOf({ id: '2-0', fields: { trace: 'a' } })).toBeUndefined()
})

it('follows a topic of large messages, and jumps to the end of a busy one', async () => {
  let length = 30
  vi.stubGlobal('fetch', async (url: string) => {
    const p = new URLSearchParams(url.split('?')[1])
    const from = (p.get('after') === 'end' ? length : parseInt(p.get('after')!)) - Number(p.get('back'))
    const to = Math.min(length, from + Math.min(7, Number(p.get('limit'))))
    return Response.json({ messages: Array.from({ length: to - from }, (_, i) => ({ id: `${from + i + 1}-0` })), next: `${to}-0` })
  })
  let page
  for (length of [30, 33, 33, 9000]) {
    page = await follow('t', page, new AbortController().signal)
    expect(page.messages.map((m) => m.id)).toEqual(Array.from({ length: 20 }, (_, i) => `${length - 19 + i}-0`))
  }
})
