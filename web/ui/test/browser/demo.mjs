// The first minute with varve demo, along the links of its banner. The screenshot demo-dashboard is the README's.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { eachLook, press } from './looks.mjs'
import { eventually } from './server.mjs'

async function tour(s, at, page, look) {
  const banner = page.getByRole('note').filter({ hasText: 'the data is generated' })
  const follow = (name) => press(page, banner.getByRole('link', { name, exact: true }))
  const shows = (wanted, what) => eventually(() => page.getByRole('main').innerText(), wanted, what)
  await s.go(page, '', at)
  await page.waitForURL(/#\/views\?name=Shop/)
  await press(page, page.getByRole('link', { name: 'Varve', exact: true }))
  await eventually(() => page.locator('.glance svg').count(), 6, 'the graphs of Home')
  await shows(/Requests\s+\d{3}\/s.*Failed requests\s+[1-9].*1 alert firing/s, 'Home')
  await look.check('demo-home')

  await follow('shop’s dashboard')
  await eventually(() => page.locator('.board canvas').count(), 6, 'the graphs')
  await shows(/1 deployment marked/, 'the dashboard')
  const cutNames = await page.locator('.deployment small').evaluateAll((all) => all.filter((name) => name.scrollWidth > name.clientWidth).length)
  s.check(cutNames === 0, 'the version of the deployment is cut off')
  if (!look.phone) {
    await page.setViewportSize({ width: 1440, height: 1020 })
    await s.go(page, '#/views?name=Shop', at)
    await page.locator('.board canvas').nth(5).waitFor()
    await s.shoot(page, 'demo-dashboard')
  }

  await follow('its alert')
  await eventually(() => page.locator('.expression').innerText(), /^sum.*\n> /s, 'the formatted expression')
  await look.check('demo-alert')
  await press(page, page.getByRole('region', { name: 'ShopErrorRateHigh', exact: true }).getByRole('link', { name: 'What changed?' }))
  await shows(/Likely causes(?=.*\/checkout).*with version 2\.4\.0.*What else changed/s, 'the causes')
  s.check(!/varve_|go_mem/.test(await page.getByRole('main').innerText()), 'the start of the demo counts as a change')
  await look.check('demo-changed')

  await follow('applications')
  await shows(/payments\s+(OK|Failing)\s/, 'the list of applications')
  await look.check('demo-applications')
  await press(page, page.getByRole('link', { name: 'payments', exact: true }))
  await shows(/\d+ exemplars.*Errors by status.*Instances.*POST \/refunds.*bank\.example\.com.*postgresql SELECT/s, 'the service')
  await look.check('demo-application')

  await follow('hosts')
  await press(page, page.getByRole('link', { name: 'pay-1', exact: true }))
  await eventually(() => page.locator('.board canvas').count(), 8, 'the graphs of a Collector’s host')
  await look.check('demo-collector')

  await follow('Kubernetes')
  await shows(/1 row, 1 marked.*thumbnails\s+OOMKilled/s, 'what is broken in Kubernetes')
  await shows(/2 rollouts marked/, 'the rollouts')
  await look.check('demo-kubernetes')

  const others = { hosts: /6 rows, 1 marked/, services: /23 days/, keys: /carts\//, documents: /shop\.orders/ }
  for (const [name, wanted] of Object.entries(others)) {
    await follow(name)
    await shows(wanted, name)
  }
  for (const [name, wanted] of Object.entries({ status: /Memory limit of Go\s+none.*series cache\s.*timestamp cache/s, storage: /\nWAL\s.*\nBallast\s/s })) {
    await s.go(page, `#/${name}`, at)
    await shows(wanted, name)
  }
}

export async function demo(s, binary) {
  const server = spawn(binary, ['demo', '--http.listen=127.0.0.1:0'], { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(server, 'exit')
  let welcome = ''
  server.stdout.on('data', (text) => { welcome += text })
  try {
    await eventually(() => welcome, /deletes .+\.\n/, 'what the demo prints')
    const at = `${/http:\S+/.exec(welcome)[0]}/`
    await eachLook(s, (page, look) => tour(s, at, page, look), { at })
  } finally {
    server.kill('SIGINT')
    const [code] = await ended
    s.check(code === 0, `the demo exits with ${code}`)
  }
  s.check(!existsSync(/deletes (.+)\.\n/.exec(welcome)[1]), 'the demo has left its directory behind')
}
