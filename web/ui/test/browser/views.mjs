// The table of 1,000 hosts, a copy of a host's view, and a view with variables that is built by hand.
import { eachLook, press, reach } from './looks.mjs'
import { eventually, importMetrics, markedTexts, withServer } from './server.mjs'

const button = (page, name) => page.getByRole('button', { name, exact: true })
const link = (page, name) => page.getByRole('main').getByRole('link', { name, exact: true })
const odd = 'db"}|.*\\:9100'

async function type(page, within, label, text) {
  const field = within.getByLabel(label, { exact: true })
  if (!page.byTouch) await reach(page, field)
  await field.fill(text)
  await field.press('Enter')
}

async function fleet(s) {
  const now = Math.floor(Date.now() / 1000)
  const lines = []
  for (let n = 0; n < 1000; n++) {
    const host = `job="${n < 2 ? 'db' : 'web'}",instance=${JSON.stringify([odd, 'db-1:9100'][n] ?? `web-${n}:9100`)}`
    const add = (name, labels, value) => {
      for (let t = 0; t <= 600; t += 60) lines.push(`${name}{${host}${labels}} ${value(t)} ${now - 300 + t}`)
    }
    add('up', '', () => Number(n !== 900))
    if (n === 900) continue
    if (n === 800) add('ALERTS', ',alertname="Hot",alertstate="firing"', () => 1)
    add('node_load1', '', () => n + 7)
    for (let cpu = 0; cpu < 4; cpu++) add('node_cpu_seconds_total', `,cpu="${cpu}",mode="idle"`, (t) => t * (0.75 - (n % 50) / 100))
    for (const [name, bytes] of [['Total', 8e9], ['Available', 4e9]]) add(`node_memory_Mem${name}_bytes`, '', () => bytes)
    for (const name of ['size', 'free', 'avail']) add(`node_filesystem_${name}_bytes`, ',mountpoint="/"', () => (name === 'size' ? 100 : n === 700 ? 3 : 60))
    for (const way of ['receive', 'transmit']) add(`node_network_${way}_bytes_total`, ',device="eth0"', (t) => 1e6 + t * 2048)
    if (n % 100 === 99) await importMetrics(s, lines.splice(0))
  }
}

async function hosts(s) {
  await eachLook(s, async (page, look) => {
    const rows = page.locator('.joined tbody tr')
    await s.go(page, '#/views')
    await press(page, link(page, 'All hosts'))
    const start = Date.now()
    await page.getByText('1,000 rows, 3 marked').waitFor()
    console.log(`the table of 1,000 hosts: ${Date.now() - start} ms`)
    const text = async () => (await markedTexts(rows)).join(' ').replace(/\s+/g, ' ')
    await eventually(text, /^web-900:9100 down.{12} web-800:9100 up 1 ! 40 % 50 % 25 % 2 KiB.s 2 KiB.s web-700:9100 up – 97 % !/, 'the worst hosts')
    s.check(await rows.count() < 50, 'rows out of view are drawn')
    await look.check('view-hosts')
    await press(page, button(page, 'job: All'))
    await press(page, page.getByLabel('db', { exact: true }), 'Space')
    await page.getByText('2 rows').waitFor()
    await page.reload()
    await page.getByText('2 rows').waitFor()
    await press(page, link(page, odd))
    const load = () => page.locator('.board .card', { has: page.getByRole('heading', { name: 'Load' }) }).innerText()
    await eventually(load, /1m\s+7\s/, 'the load of the host in the row')
    if (look.phone) return

    await press(page, button(page, 'Edit a copy'))
    await type(page, page, 'Dashboard name', 'Copy')
    await link(page, 'Settings').waitFor()
    await page.getByLabel('instance', { exact: true }).selectOption('web-5:9100')
    await eventually(load, /1m\s+12\s/, 'another host in the copy')
    await s.go(page, '#/views?builtin=node&instance=web-6:9100')
    await eventually(load, /1m\s+13\s/, 'the host of a link with instance=')
  })
}

async function byHand(s) {
  await eachLook(s, async (page, look) => {
    await s.go(page, `#/query?v0=table&e0=${encodeURIComponent('count(up{instance="$instance"})')}`)
    if (look.phone) await press(page, button(page, 'More'))
    await press(page, button(page, 'Variables…'))
    const variable = (n) => page.getByRole('group', { name: `Variable ${n}` })
    for (const [i, label] of ['job', 'instance'].entries()) {
      await press(page, button(page, 'Add a variable'))
      await type(page, variable(i + 1), 'Label', label)
    }
    await eventually(() => variable(2).getByLabel('Of the series').inputValue(), 'up', 'the series of a new variable')
    await type(page, variable(2), 'Of the series', 'up{job="$job"}')
    await press(page, variable(2).getByLabel('several or all'), 'Space')
    await page.getByLabel('Layout').selectOption('number')
    await press(page, button(page, 'Names…'))
    await type(page, page, 'Name of A', 'hosts')
    const counts = (n) => eventually(() => page.locator('.large-numbers').textContent(), `${n}hosts`, 'the number')
    await counts(2)
    await look.check('view-forms')
    await press(page, button(page, 'Add to dashboard…'))
    await type(page, page, 'Dashboard name', look.name)
    await link(page, 'Settings').waitFor()
    await press(page, button(page, 'instance: All'))
    await press(page, page.getByLabel(odd, { exact: true }), 'Space')
    await counts(1)
    await look.check('view-variables')
    await page.getByLabel('job', { exact: true }).selectOption('web')
    await counts(998)
    await page.goBack()
    await counts(1)
  })
}

export const variables = (s) => withServer(s, {}, [fleet, hosts, byHand])
