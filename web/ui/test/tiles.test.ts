import { expect, test } from 'vitest'
import { headlined } from '../src/overview/home/headline'
import { partTitle, type Part } from '../src/shared/report'

test('a server that scrapes nothing does not deny the targets of its graph', () => {
  const figure = 'None scraped here'
  const part: Part = { name: 'targets', state: 'off', figure, findings: [{ severity: 'off', figure, text: 'The server has no targets to scrape.' }] }
  expect([partTitle(part), headlined(part).figure, partTitle({ ...part, state: 'ok' })]).toEqual(['Scraping', 'Off', 'Targets'])
})

test('Home gives no advice to ask again', () => {
  const findings = ['too-early', 'firing'].map((kind) => ({ severity: 'ok' as const, kind, text: 'Text.', advice: 'Advice.' }))
  expect(headlined({ name: 'alerts', state: 'ok', findings }).findings.map((f) => f.advice)).toEqual([undefined, 'Advice.'])
})
