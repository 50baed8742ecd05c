// A browser, what goes wrong in it, and the ways that all parts of the test share.
import { mkdirSync } from 'node:fs'
import { chromium } from 'playwright-core'

export const e = encodeURIComponent

// session starts a browser for the server at base. Nothing of its pages may ask another
// host, fail, or write an error to the console, unless page.tolerant says so.
export async function session(base, folder) {
  if (folder) mkdirSync(folder, { recursive: true })
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] })
  const problems = []
  const check = (ok, text) => { if (!ok) problems.push(text) }

  async function open({ scheme = 'light', size = { width: 1360, height: 900 }, at = base, ...more } = {}) {
    const context = await browser.newContext({ viewport: size, colorScheme: scheme, ...more })
    context.setDefaultTimeout(20000)
    const page = await context.newPage()
    page.on('console', (m) => { if (m.type() === 'error' && !page.tolerant) problems.push(`${page.url()}: console: ${m.text()}`) })
    page.on('pageerror', (e) => problems.push(`${page.url()}: ${e.message}`))
    // A part that does not listen for dialogs itself leaves a changed form without a thought.
    page.on('dialog', (dialog) => {
      if (page.listenerCount('dialog') > 1) return
      const leaves = dialog.type() === 'beforeunload' || dialog.message().startsWith('Discard your unsaved')
      void (leaves ? dialog.accept() : dialog.dismiss()).catch(() => undefined) // The page may have closed.
    })
    await page.route('**', (route) => {
      const url = route.request().url()
      if (url.startsWith(at) || /^(data|blob):/.test(url)) return route.fallback()
      problems.push(`request to ${url}`)
      return route.abort()
    })
    return page
  }

  async function go(page, hash, at = base) {
    await page.goto('about:blank')
    await page.goto(at + hash)
    await page.waitForLoadState('networkidle')
  }

  const shoot = (page, name, options) => (folder ? page.screenshot({ path: `${folder}/${name}.png`, ...options }) : undefined)
  return { base, browser, problems, check, open, go, shoot }
}
