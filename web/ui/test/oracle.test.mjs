// Grafana's own library says what a panel has to show.
import { createRequire } from 'node:module'
import { expect, it, vi } from 'vitest'
import { barShare, figureText } from '../src/graph/figure'
import { levelOf } from '../src/graph/levels'
import { reduce, reducers } from '../src/graph/reduce'
import { wordFor } from '../src/shared/view'

vi.stubGlobal('navigator', { languages: ['en-US'] }) // Node 20 has none.
// Only a bundler can load the library's ES modules.
const { createTheme, FieldType, getDisplayProcessor, getValueFormat, MappingType, reduceField, SpecialValueMatch, ThresholdsMode } =
  createRequire(import.meta.url)('@grafana/data')

const column = (style) => ({ index: 0, readings: [], ...style })
const values = [0, ...Array.from({ length: 17 }, (_, i) => [1, 1.0132, 2.24, 5.004, 7.777, 9.9996, -3.21].map((v) => v * 10 ** (i - 3))).flat()]

const prefixes = {
  '': 1, m: 1e-3, k: 1e3, K: 1e3, M: 1e6, Mil: 1e6, G: 1e9, B: 1e9, Bil: 1e9, T: 1e12, Tri: 1e12, Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40,
}
const durations = { '': 1, µ: 1e-6, m: 1e-3, min: 60, h: 3600, hour: 3600, d: 86400, day: 86400, week: 604800 }

// quantity reads a text back. Its grain is the worth of its last digit.
function quantity(text, symbol, factors) {
  const [, digits, decimals = '', rest] = /^(-?\d+(?:\.(\d+))?)(.*)/.exec(text.replaceAll(',', ''))
  const factor = factors[rest.replace(symbol, '').trim()]
  return { digits, factor, value: Number(digits) * factor, grain: factor / 10 ** decimals.length }
}

it.each([
  ['short', 'short', /$/], ['none', 'none', /$/], ['suffix:', 'none', /$/], ['percent', 'percent', /%/], ['ratio', 'percentunit', /%/],
  ['bytes', 'bytes', /B$/], ['bytespersecond', 'binBps', /B\/s/], ['persecond', 'cps', /c?\/s/], ['seconds', 's', /s$/], ['milliseconds', 'ms', /s$/],
  ['si:Hz', 'hertz', /Hz/], ['si:B', 'decbytes', /B$/], ['si:bit/s', 'bps', /b(it)?\/s/], ['suffix:hPa', 'pressurehpa', /hPa/], ['suffix:req/s', 'reqps', /req\/s/],
])('%s shows the number of Grafana’s %s', (unit, id, symbol) => {
  const timed = unit.endsWith('seconds')
  const read = (text) => quantity(text, symbol, timed ? durations : prefixes)
  const limit = timed ? 3e7 : unit.match(/ratio|percent|none|suffix/) ? 1e11 : Infinity
  for (const decimals of [undefined, 0, 1, 3]) {
    for (const value of values.filter((v) => Math.abs(v) < limit)) {
      const { text, suffix = '' } = getValueFormat(id)(value, decimals)
      const shown = figureText(column({ unit, decimals }), value)
      const [theirs, ours] = [text + suffix, shown].map(read)
      const message = `${value} with ${decimals} decimals: ${shown}, in Grafana ${text}${suffix}`
      const sameScale = ours.factor === theirs.factor
      expect(Math.abs(ours.value - theirs.value), message).toBeLessThanOrEqual(0.501 * (theirs.grain + (sameScale ? 0 : ours.grain)))
      // Varve adds digits where Grafana rounds to nothing or to all.
      const guarded = [0, 1, 100].includes(Math.abs(Number(text)))
      if (decimals !== undefined && sameScale && !guarded) expect(ours.digits, message).toBe(text)
    }
  }
})

it.each([...reducers.keys()])('the reducer %s is Grafana’s', (way) => {
  const id = { first: 'firstNotNull', last: 'lastNotNull' }[way] ?? way
  const rising = [[4], [NaN, 1, 2.5, NaN, 9, NaN], [-7, -2, 0]]
  // Grafana's delta drops what a counter gains around a reset. Varve's counts it.
  for (const points of way === 'delta' ? rising : [...rising, [2, 9, NaN, 1, 8]]) {
    const field = { name: '', type: FieldType.number, config: {}, values: points }
    expect(reduce(way, points)).toBeCloseTo(reduceField({ field, reducers: [id] })[id], 10)
  }
})

const colours = { normal: '#00ff00', warning: '#ffaa00', bad: '#ff0000' }
const display = (config, type = FieldType.number) => getDisplayProcessor({ field: { type, config }, theme: createTheme() })

it('thresholds, mappings and bars are Grafana’s', () => {
  const style = {
    unit: 'none', bar: true, min: -20, max: 200,
    steps: [{ level: 'normal' }, { from: -5, level: 'bad' }, { from: 10, level: 'normal' }, { from: 80, level: 'warning' }, { from: 100, level: 'bad' }],
    mappings: [
      { from: 0, to: 0, text: 'off', level: 'normal' }, { from: 0, to: 5, text: 'low' }, { from: 150, text: '', level: 'warning' },
      { missing: true, text: 'gone', level: 'bad' },
    ],
  }
  const grafana = display({
    thresholds: { mode: ThresholdsMode.Absolute, steps: style.steps.map((s) => ({ value: s.from ?? -Infinity, color: colours[s.level] })) },
    mappings: style.mappings.map(({ from = null, to = null, missing, text, level }) => {
      const result = { text: text || undefined, color: level && colours[level] }
      if (missing) return { type: MappingType.SpecialValue, options: { match: SpecialValueMatch.NullAndNaN, result } }
      return { type: MappingType.RangeToText, options: { from, to, result } }
    }),
  })
  for (const value of [undefined, NaN, -6, -5, 0, 1, 5, 6, 10, 79.9, 80, 99.9, 100, 150, 151]) {
    const { text, color } = grafana(value)
    expect([wordFor(style.mappings, value) ?? String(value), colours[levelOf(style, value)]]).toEqual([text, color])
  }
  for (const value of [-20, 0, 95, 200]) expect(barShare(column(style), value)).toBe(display({ min: -20, max: 200 })(value).percent)
})

it('NaN, and a word for a missing value, have Grafana’s base colour', () => {
  const steps = [{ level: 'bad' }, { from: 1, level: 'normal' }]
  const thresholds = { mode: ThresholdsMode.Absolute, steps: steps.map((s) => ({ value: s.from ?? -Infinity, color: colours[s.level] })) }
  expect(colours[levelOf({ steps }, NaN)]).toBe(display({ thresholds })(NaN).color)
  expect(colours[levelOf({ steps, mappings: [{ missing: true, text: '0' }] })]).toBe(display({ thresholds, noValue: '0' })(null).color)
  expect(levelOf({ steps }), 'an empty cell').toBe('normal')
})

it('the mapping of a label is Grafana’s', () => {
  const style = { mappings: [{ value: 'False', text: 'Not Ready', level: 'bad' }] }
  const grafana = display({ mappings: [{ type: MappingType.ValueToText, options: { False: { text: 'Not Ready', color: colours.bad } } }] }, FieldType.string)
  for (const value of ['False', 'false', 'True', '', 7]) {
    const { text, color } = grafana(value)
    expect([wordFor(style.mappings, value) ?? String(value), levelOf(style, value) === 'bad']).toEqual([text, color === colours.bad])
  }
})
