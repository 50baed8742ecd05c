// Each form asks before its changes are lost, on each way out of it. A form without changes never asks.
import { deepStrictEqual as same, ok } from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { button, forms, link, withThings } from './forms.mjs'
import { eventually, importMetrics } from './server.mjs'

// listed keeps a further form from being left out of this test.
async function listed() {
  const source = new URL('../../src/', import.meta.url)
  const callers = readdirSync(source, { recursive: true }).filter((name) => name.endsWith('.tsx') && /[=:] useForm\(/.test(readFileSync(new URL(name, source), 'utf8')))
  same(callers.sort(), forms.flatMap((form) => form.file ?? []).sort())
}

// The dashboard Services can be copied only if it has a target.
const target = (s) => importMetrics(s, Array.from({ length: 50 }, (_, m) => `up{job="a",instance="a"} 1 ${Math.floor(Date.now() / 1000) + 60 * (m - 2)}`))

const elsewhere = '#/status'

function waysOut(page, { opener, cancel = 'button', escape = !!opener }) {
  return {
    link: () => page.evaluate((address) => { location.hash = address }, elsewhere), // A dialog covers the menu.
    Back: () => page.evaluate(() => history.back()),
    reload: () => page.evaluate(() => { setTimeout(() => location.reload()) }),
    ...(cancel !== 'none' && { Cancel: () => (cancel === 'link' ? link(page, 'Cancel') : button(page, 'Cancel')).click() }),
    ...(escape && { Escape: () => page.keyboard.press('Escape') }),
  }
}

// handle finds the part of a form that the test changes. It gives the text that the form holds, and changes that text or puts it back.
async function handle(page, { label, move, text = 'typed' }) {
  if (move) {
    const read = async () => (await page.locator('.section section h2').allInnerTexts()).join()
    return { part: button(page, move[0]), read, change: () => button(page, move[0]).click(), revert: () => button(page, move[1]).click() }
  }
  const part = page.getByRole('textbox', { name: label, exact: true }).or(page.getByRole('spinbutton', { name: label, exact: true })).last()
  const first = await part.inputValue()
  return { part, read: () => part.inputValue(), change: () => part.fill(text), revert: () => part.fill(first) }
}

const leave = (form) => Object.defineProperty(async (s) => {
  const page = await s.open()
  page.tolerant = true // The browser logs a request that a reload has cut off.
  let questions = 0
  let discards = false
  page.on('dialog', async (dialog) => {
    await (discards ? dialog.accept() : dialog.dismiss())
    questions++
  })
  const open = async () => {
    await page.evaluate((address) => { location.hash = address }, form.at)
    if (form.opener) await button(page, form.opener).click()
    return handle(page, form)
  }
  await s.go(page, elsewhere)
  const ways = waysOut(page, form)

  // A change that was taken back is none.
  let held = await open()
  await held.change()
  await held.revert()
  await ways.link()
  await held.part.waitFor({ state: 'detached' })
  same(questions, 0, 'a form without changes has asked')

  held = await open()
  await held.change()
  const [typed, address] = [await held.read(), page.url()]
  for (const [name, go] of Object.entries(ways)) {
    const before = questions
    await held.part.focus()
    await go()
    await eventually(() => questions - before, 1, `the questions after ${name}`, 10_000)
    await eventually(() => page.evaluate(() => location.href), address, `the address after ${name}`)
    same(await held.read(), typed, `what is typed after ${name}`)
  }

  discards = true
  const before = questions
  await (ways.Cancel ?? ways.link)()
  await held.part.waitFor({ state: 'detached' })
  await eventually(() => questions - before, 1, 'the questions before the changes are discarded')
}, 'name', { value: form.name })

// The range and the menus of a dashboard are in the address too, but they leave the editor open.
async function zoom(s) {
  const page = await s.open()
  let asked = false
  page.on('dialog', (dialog) => {
    asked = true
    void dialog.dismiss()
  })
  await s.go(page, '#/views?name=Shop&edit=0')
  await page.getByLabel('Title').fill('typed')
  await button(page, 'Zoom in').click()
  await page.waitForURL(/from=/)
  await page.goBack()
  ok(!asked, 'a zoom has asked')
  same(await page.getByLabel('Title').inputValue(), 'typed')
}

// A browser lets a page prevent the closing of a dialog only twice in a row.
async function escapeAgain(s) {
  const page = await s.open()
  let questions = 0
  page.on('dialog', (dialog) => dialog.dismiss().then(() => questions++))
  await s.go(page, '#/topics')
  await button(page, 'New topic').click()
  const name = page.getByRole('textbox', { name: 'Name', exact: true })
  await name.fill('typed')
  for (let n = 1; n <= 4; n++) {
    await page.keyboard.press('Escape')
    await eventually(() => questions, n, 'the questions')
  }
  same(await name.inputValue(), 'typed')
}

export const leaving = (s) => withThings(s, [listed, target, ...forms.map(leave), zoom, escapeAgain])
