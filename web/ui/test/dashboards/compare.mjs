// Imports each dashboard of a folder, and compares its panels in Chromium with what @grafana/data computes from the file.
//
//   BINARY=../../bin/varve node test/dashboards/compare.mjs FOLDER
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, importMetrics, phone, withServer } from '../browser/server.mjs'
import { session } from '../browser/session.mjs'
import { difference } from './agreement.mjs'
import { expectedOf } from './oracle.mjs'
import { framesOf, panelsOf, resolveVariables, scrapeSeconds } from './queries.mjs'
import { generate } from './series.mjs'

const agreeingShareMin = 0.97
const [folder] = process.argv.slice(2)
if (!folder || !process.env.BINARY) throw new Error('usage: BINARY=path/to/varve node compare.mjs FOLDER')

const to = Math.floor(Date.now() / 600e3) * 600
const from = to - 1200
const totals = { agree: 0, listed: 0, silent: 0, withoutNumbers: 0, agreeWithLevel: 0, agreeButChanged: 0 }

// readPanels runs in the page.
function readPanels() {
  const figure = (element) => {
    const copy = element.cloneNode(true)
    for (const extra of copy.querySelectorAll('[role=img], .note')) extra.remove()
    return { text: copy.textContent.trim(), level: element.querySelector('[data-level]')?.dataset.level ?? 'normal', column: element.cellIndex }
  }
  return [...document.querySelectorAll('.board section:has(> header h2)')].map((panel) => ({
    title: panel.querySelector('h2').textContent,
    headings: [...panel.querySelectorAll('th')].map((th) => th.textContent.replace(/[▲▼↑↓]/g, '').trim()),
    figures: [...panel.querySelectorAll('.large-numbers b, .legend.short b, .legend td.number, .joined td')].map(figure),
  }))
}

async function open(s, name, options) {
  const page = await s.open({ timezoneId: 'UTC', ...options })
  page.tolerant = true // Generated series break some joins.
  await s.go(page, `#/views?${new URLSearchParams({ name, from, to, step: `${scrapeSeconds}s`, refresh: '' })}`)
  await page.locator('.section').first().waitFor({ state: 'attached' })
  const folded = page.locator('.section > :not(.board) [aria-expanded=false]')
  while (await folded.count() > 0) await folded.first().click()
  await eventually(async () => await page.locator('.coming').count() && page.getByRole('main').innerText(), 0, 'the page has not loaded')
  await page.getByRole('button', { name: /^Show \d+ more/ }).evaluateAll((all) => all.forEach((button) => button.click()))
  await page.waitForTimeout(1000) // Graphs are drawn after their code has loaded.
  return page
}

async function compare(s, file) {
  const content = JSON.parse(readFileSync(join(folder, file), 'utf8'))
  const board = content.dashboard ?? content
  const panels = panelsOf(board).filter((panel) => panel.targets?.some((target) => target.expr))
  panels.forEach((panel, i) => { panel.title = `${i}. ${panel.title ?? ''}` }) // Titles repeat.
  await importMetrics(s, generate(board, from - 600, to, process.env.SEED ?? '1'))
  const { data: report, error } = await (await fetch(`${s.base}api/v1/import/grafana`, { method: 'POST', body: JSON.stringify(board) })).json()
  if (error) throw new Error(`${file}: ${error}`)
  const shown = await (await open(s, report.name)).evaluate(readPanels)
  const source = { base: s.base, from, to }
  const variables = await resolveVariables(board, source)
  for (const [i, panel] of panels.entries()) {
    const isThis = ({ title }) => title.startsWith(`${i}.`)
    // Varve shows the first copy of a repeated panel.
    const repeats = [panel.repeat, panel.repeatOfRow].filter((name) => Array.isArray(variables[name]))
    const own = Object.fromEntries(repeats.map((name) => [name, variables[name].slice(0, 1)]))
    const frames = await framesOf(panel, { ...variables, ...own }, source)
    const expected = frames.length > 0 && await expectedOf(panel, frames)
    judge(`${file}: ${panel.title}`, expected, shown.find(isThis), report.notes.find(isThis))
  }
  if (!process.env.SCREENSHOTS) return
  for (const [look, options] of Object.entries({ light: {}, dark: { scheme: 'dark' }, phone })) {
    await s.shoot(await open(s, report.name, options), `${file}-${look}`, { fullPage: true })
  }
}

function judge(name, expected, shown, note) {
  if (!expected || expected.figures.length === 0) {
    totals.withoutNumbers++
    console.log(`${name}: not compared`)
    return
  }
  const fault = shown ? difference(expected, shown) : 'no panel'
  if (fault) {
    totals[note ? 'listed' : 'silent']++
    console.log(`${name}: ${fault}\n  ${note ? `${note.kind}: ${note.reason}` : 'THE REPORT DOES NOT LIST IT'}`)
    return
  }
  totals.agree++
  if (expected.figures.some((f) => f.level !== 'normal')) totals.agreeWithLevel++
  if (note?.kind === 'changed') totals.agreeButChanged++
}

const s = await session('', process.env.SCREENSHOTS)
try {
  for (const file of readdirSync(folder).filter((name) => name.endsWith('.json'))) await withServer(s, {}, [(own) => compare(own, file)])
} finally {
  await s.browser.close()
}
const compared = totals.agree + totals.listed + totals.silent
for (const problem of s.problems) console.log(problem)
console.log(`${totals.agree} of ${compared} panels agree, ${totals.agreeWithLevel} of them with a warning or bad value. The report calls ${totals.agreeButChanged} of them changed.`)
console.log(`It lists ${totals.listed} of the others, and misses ${totals.silent}. ${totals.withoutNumbers} further panels have no data or write no number.`)
const passed = totals.agree / compared >= agreeingShareMin && totals.silent + s.problems.length === 0
process.exitCode = passed ? 0 : 1
