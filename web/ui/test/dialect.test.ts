import { afterEach, expect, test, vi } from 'vitest'
import { dialectOf } from '../src/alerting/ruler'
import { translateLink } from '../src/frame/prometheus'
import { alertChangedLink } from '../src/shared/changedlink'
import { decodeQuery } from '../src/shared/route'

const parameters = (link: string | null) => new URLSearchParams(link!.split('?')[1])

afterEach(() => void vi.unstubAllGlobals())

test('the links of an alert keep the dialect of its rule', () => {
  const opened = (more: string) => decodeQuery(parameters(translateLink(new URL(`http://varve/graph?g0.expr=up${more}`)))).panels[0].dialect
  expect(['&g0.dialect=metricsql', '&g0.dialect=sql', ''].map(opened)).toEqual(['metricsql', undefined, undefined])
  expect(parameters(alertChangedLink('up', '2026-01-01T00:00:00Z', 0, {}, 'promql')).get('dialect')).toBe('promql')
})

test('the editor follows rules.dialect, except for a built-in alert', async () => {
  vi.stubGlobal('fetch', async () => Response.json({ status: 'success', data: { groups: [], defaults: { dialect: 'metricsql' } } }))
  const of = (name: string) => dialectOf({ name, rules: [] }, new AbortController().signal)
  expect([await of('shop'), await of('builtin:HostDown')]).toEqual(['metricsql', 'promql'])
})
