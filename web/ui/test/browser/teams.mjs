// A token that is held to one team: the pages say so, show nothing of another team, and ask no closed route.
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { withServer } from './ownserver.mjs'
import { inspect, views } from './pages.mjs'

const marker = 'zqhidden'
const notice = 'You see only {team="a"}'
const bearer = (token) => ({ Authorization: `Bearer ${token}` })
const entry = (name, more) => ({ name, sha256: createHash('sha256').update(name).digest('hex'), ...more })

export async function teams(s) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-'))
  const file = join(folder, 'web.yml')
  writeFileSync(file, JSON.stringify({ tokens: [entry('admin', { scopes: ['read', 'write', 'admin'] }), entry('a', { labels: { team: 'a' } })] }) + '\n')
  try {
    await withServer('global: {}\n', [`--web.config.file=${file}`], (at) => walk(s, at))
  } finally {
    rmSync(folder, { recursive: true })
  }
}

async function walk(s, at) {
  const now = Math.floor(Date.now() / 1000)
  const body = ['orders{team="a",job="shop"}', `orders{team="b",job="${marker}"}`, `${marker}{team="b",job="shop"}`]
    .flatMap((series) => Array.from({ length: 120 }, (_, i) => `${series} ${i < 100 ? 1 : 50} ${(now - 30 * (120 - i)) * 1000}\n`)).join('')
  s.check((await fetch(at + 'api/v1/import/prometheus', { method: 'POST', headers: bearer('admin'), body })).ok, 'the import failed')
  const menu = (page) => page.locator('#menu a').evaluateAll((all) => [...new Set(all.map((a) => a.hash))].sort())

  const admin = await s.open({ at, extraHTTPHeaders: bearer('admin') })
  await s.go(admin, '#/query?e0=orders&v0=table', at)
  await admin.getByText(marker).first().waitFor()
  s.check(await admin.locator('.sees-only').count() === 0, 'an administrator is told of a restriction')
  const all = await menu(admin)
  await admin.context().close()

  // A request to a closed route is an error in the console, which the session reports.
  const page = await s.open({ at, extraHTTPHeaders: bearer('a'), bypassCSP: true })
  for (const [hash, wanted] of [
    ['', 'button:text("Run all")'], ['#/query?e0=orders', '.legend'], ['#/query?e0=orders&v0=table', 'text=shop'],
    ['#/explore', '.jobs >> text=shop'], [`#/changed?expr=sum(orders)&start=${now - 600}&end=${now}&jobs=all`, 'text=/^\\s*Searched/'],
    ['#/manual?page=operating/TEAMS', 'role=heading[name="What a restricted caller may use"]'], ['#/query?e0=orders{team="b"}', '.why:has(.finding) .sees-only'],
  ]) {
    await s.go(page, hash, at)
    await page.locator(wanted).first().waitFor()
    const text = await page.locator('main').innerText()
    s.check(text.includes(notice) && !text.includes(marker), `${hash} says: ${text}`)
  }
  await inspect(s, page, 'team-empty', 'light')
  const offered = await menu(page)
  s.check(offered.join() === '#/changed,#/explore,#/manual,#/query', `the menu offers ${offered}`)

  await page.setViewportSize(views.phone.size)
  for (const hash of [...all, '#/regions'].filter((hash) => hash !== '#/home' && !offered.includes(hash))) {
    await s.go(page, hash, at)
    await page.getByText('is closed to you').waitFor()
  }
  await inspect(s, page, 'team-closed', 'phone')
  await page.context().close()
}
