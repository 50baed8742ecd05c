// A task as people do it: at a desk with the keyboard, and on a phone with a finger.
import { inspect, views } from './pages.mjs'

// eachLook does a task in both places, with the options of s.open. look.check(name) inspects
// the page in light and dark.
export async function eachLook(s, task, options = {}) {
  for (const [name, view] of [['desk', views.light], ['phone', views['phone-dark']]]) {
    const page = await s.open({ ...view, bypassCSP: true, ...options })
    page.byTouch = name === 'phone'
    const check = async (what) => {
      for (const colorScheme of view.scheme === 'light' ? ['dark', 'light'] : ['light', 'dark']) {
        await page.emulateMedia({ colorScheme })
        await inspect(s, page, what, `${name}-${colorScheme}`)
      }
    }
    await task(page, { name, phone: page.byTouch, check })
    await page.context().close()
  }
}

const stopsMax = 300

// reach moves the focus to a control by Tab alone.
export async function reach(page, control) {
  const wanted = await control.elementHandle()
  const side = () => wanted.evaluate((e) => {
    if (e.contains(document.activeElement)) return 'here'
    return e.compareDocumentPosition(document.activeElement) === Node.DOCUMENT_POSITION_FOLLOWING ? 'Shift+Tab' : 'Tab'
  })
  const key = await side()
  for (let stops = 0; (await side()) !== 'here'; stops++) {
    if (stops === stopsMax) throw new Error(`Tab does not reach ${control}`)
    await page.keyboard.press(key)
  }
}

// press uses a control: by a tap on a phone, and else by the keyboard.
export async function press(page, control, key = 'Enter') {
  if (page.byTouch) return control.tap()
  await reach(page, control)
  await page.keyboard.press(key)
}

// choose opens a page by the menu.
export async function choose(page, group, title) {
  const link = (name) => page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name, exact: true })
  await press(page, page.byTouch ? page.getByRole('button', { name: /^Menu/ }) : link(group))
  await press(page, link(title))
}
