// The pages for keys, documents, topics and alerts say what is true now, and store once after a lost response.
import { execFileSync } from 'node:child_process'
import { ask } from './destroyers.mjs'
import { eventually, freePort, withServer } from './server.mjs'

const button = (within, name) => within.getByRole('button', { name, exact: true })
const row = (page, text) => async () => (await page.locator('tbody tr', { hasText: text }).first().innerText()).replace(/\s+/g, ' ')

async function missedMessages(s) {
  await ask(s, 'PUT', 'kv/topics/short', { max_length: 5 })
  await ask(s, 'PUT', 'kv/topics/short/groups/slow')
  await ask(s, 'POST', 'kv/topics/short/batch', { messages: Array.from({ length: 50 }, (_, i) => ({ data: `m${i}` })) })
  const { messages } = await ask(s, 'GET', 'kv/topics/short/groups/slow/messages')
  await ask(s, 'POST', 'kv/topics/short/groups/slow/ack', { ids: messages.map((m) => m.id) })
  const page = await s.open()
  page.tolerant = true // The topic is away for a moment.
  await s.go(page, '#/topics?topic=short')
  await eventually(row(page, 'slow'), 'slow 0 0 none waits 45', 'the group')

  const tail = () => page.locator('article > .long').allInnerTexts()
  await button(page, 'Settings').click()
  await page.getByLabel('max_length').fill('2')
  await ask(s, 'PUT', 'kv/topics/short', { max_length: 5, max_age: '1d' })
  await button(page, 'Save settings').click()
  await page.getByText('removed beyond 2, or after 1d').waitFor()
  await eventually(tail, ['m49', 'm48'], 'the tail of a shorter topic')
  await ask(s, 'DELETE', 'kv/topics/short')
  await ask(s, 'POST', 'kv/topics/short/messages', 'anew')
  await eventually(tail, ['anew'], 'the tail of a new topic')
}

async function sharedDeadLetters(s) {
  for (const name of ['mail', 'bills']) await ask(s, 'PUT', `kv/topics/${name}`, { max_deliveries: 1, dead_letter: 'failed' })
  await ask(s, 'PUT', 'kv/topics/bills/groups/g')
  const { id } = await ask(s, 'POST', 'kv/topics/bills/messages', 'text')
  await ask(s, 'GET', 'kv/topics/bills/groups/g/messages')
  await ask(s, 'POST', 'kv/topics/bills/groups/g/nack', { ids: [id] })
  const page = await s.open()
  await s.go(page, '#/topics')
  await eventually(row(page, 'mail'), /1 in failed, shared with other topics/, 'a topic without failures')
  await s.go(page, '#/topics?topic=mail&show=dead')
  await page.getByText('of the topic bills').waitFor()
}

async function expiry(s) {
  const redis = (...words) => execFileSync('redis-cli', ['-p', String(s.redisPort), ...words])
  redis('hset', 'cart', 'coupon', 'x', 'item', 'y')
  redis('hexpire', 'cart', '3600', 'fields', '1', 'coupon')
  const page = await s.open()
  page.tolerant = true // The expired key gets 404.
  await s.go(page, '#/keys?space=redis:0&key=cart')
  await eventually(row(page.getByRole('region', { name: 'Elements' }), 'coupon'), /expires .*, in (1 h|59 min)/, 'a field that expires')
  await button(page, 'Set expiry').click()
  await page.getByLabel('Expires in').fill('5s')
  await button(page, 'Continue').click()
  await button(page.getByRole('dialog'), 'Set expiry').click()
  await page.getByText(/This key has expired|It may have expired/).waitFor()
  s.check(await button(page, 'Delete').count() === 0, 'an expired key has buttons')

  await ask(s, 'PUT', 'kv/spaces/sessions', { engine: 'memory' })
  await ask(s, 'PUT', 'kv/v1/sessions/a', 'text')
  await s.go(page, '#/keyspaces')
  await eventually(row(page.getByRole('table', { name: 'Policies' }), 'sessions'), /^sessions memory 1 .*B of memory/, 'a keyspace in memory')
}

async function conflictOfAKey(s) {
  await ask(s, 'PUT', 'kv/v1/config/motto', 'first')
  const page = await s.open()
  page.tolerant = true
  await s.go(page, '#/keys?space=config&key=motto')
  await button(page, 'Edit').click()
  await page.getByRole('dialog').getByLabel('Value').fill('mine')
  await ask(s, 'PUT', 'kv/v1/config/motto', 'theirs')
  for (const name of ['Continue', 'Replace']) await button(page, name).click()
  const opened = page.context().waitForEvent('page')
  await page.getByRole('link', { name: 'See what is stored' }).click()
  await (await opened).getByText('theirs').waitFor()
  await button(page, 'Replace anyway').click()
  await eventually(() => ask(s, 'GET', 'kv/v1/config/motto'), 'mine', 'the value')

  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await button(page, 'Edit').click()
  await page.getByRole('dialog').getByLabel('Value').fill('again')
  await ask(s, 'DELETE', 'kv/v1/config/motto')
  for (const name of ['Continue', 'Replace']) await button(page, name).click()
  await page.getByText('Somebody has deleted the key.').waitFor()
}

async function queryAndPipeline(s) {
  await ask(s, 'POST', 'kv/docs/shop.orders', { total: 5 })
  const page = await s.open()
  await s.go(page, '#/documents?collection=shop.orders')
  const field = (name) => page.getByRole('textbox', { name, exact: true })
  await field('Filter').fill('{total: {$gt: ')
  await button(page, 'Pipeline').click()
  await field('Stages').fill('[{$group: ')
  await button(page, 'Query').click()
  await eventually(() => field('Filter').inputValue(), '{total: {$gt: ', 'the typed filter', 3000)
  await button(page, 'Pipeline').click()
  await eventually(() => field('Stages').inputValue(), '[{$group: ', 'the typed stages', 3000)
}

// Each save reaches the server, loses its response, and is repeated.
async function lostResponses(s) {
  await ask(s, 'POST', 'kv/browse/redis:0?key=jobs', { op: 'create', type: 'list', value64: btoa('first') })
  await ask(s, 'PUT', 'kv/topics/news')
  const silences = async () => (await ask(s, 'GET', 'alertmanager/api/v2/silences')).filter((one) => one.status.state !== 'expired')
  const hoursLeft = async () => Math.round((Date.parse((await silences())[0].endsAt) - Date.now()) / 3600e3)
  for (const [address, opener, fields, steps, stored, wanted] of [
    ['keys?space=config', 'New key', { Key: 'once', Value: 'text' }, ['Continue', 'Create'], () => ask(s, 'GET', 'kv/v1/config/once'), 'text'],
    ['documents?collection=shop.orders', 'New document', { Document: '{item: {_id: 1}}' }, ['Continue', 'Insert'], async () => (await ask(s, 'GET', 'kv/docs/shop.orders')).documents.length, 2],
    ['topics?topic=news', 'Publish', { Message: 'grüße' }, ['Publish message'], async () => (await ask(s, 'GET', 'kv/topics/news')).length, 1],
    ['alerts', 'New silence', { Matchers: 'job="a"', Reason: 'work', Author: 'me' }, ['Create silence'], async () => (await silences()).length, 1],
    ['alerts', 'Extend', { 'Longer by': '5h' }, ['Extend silence'], hoursLeft, 7],
    ['keys?space=redis:0&key=jobs', 'Add element', { Value: 'second' }, ['Continue', 'Add'], async () => (await ask(s, 'GET', 'kv/browse/redis:0?key=jobs')).size, 2],
  ]) {
    const page = await s.open()
    page.tolerant = true
    await s.go(page, `#/${address}`)
    let lost = false
    await page.route(/\/kv\/|\/silences/, async (route) => {
      if (lost || route.request().method() === 'GET') return route.fallback()
      lost = true
      await route.fetch()
      await route.abort()
    })
    await button(page, opener).click()
    const form = page.locator('dialog form, .silence-form')
    for (const [name, text] of Object.entries(fields)) await form.getByRole('textbox', { name, exact: true }).fill(text)
    for (const name of steps) await button(form, name).click()
    await form.locator('.problem').waitFor()
    for (const name of steps) await button(form, name).click()
    // A list cannot tell whose element is new, so it asks.
    await (opener === 'Add element' ? button(form, 'Add anyway').waitFor() : form.waitFor({ state: 'detached' }))
    await eventually(stored, wanted, `after ${opener}`, 1000)
    await page.context().close()
  }
}

async function deletedAlert(s) {
  // A deleted rule's alerts resolve two of its intervals later.
  await ask(s, 'POST', 'config/v1/rules/own', { name: 'own', interval: '30s', rules: [{ alert: 'Gone', expr: 'vector(1)' }] })
  await eventually(async () => (await ask(s, 'GET', 'alertmanager/api/v2/alerts')).some((a) => a.labels.alertname === 'Gone'), true, 'the alert', 90000)
  const page = await s.open()
  await ask(s, 'DELETE', 'config/v1/rules/own')
  await s.go(page, '#/alerts')
  await page.getByRole('region', { name: 'Gone' }).getByText('Deleted, resolves shortly').waitFor()

  // The form of a silence outlives its row.
  await button(page.getByRole('region', { name: 'Gone' }), 'Silence').click()
  await page.getByLabel('Reason').fill('typed')
  await page.getByLabel('Search alerts').pressSequentially('zzz', { delay: 200 })
  await page.getByText('The alert of this silence has left the list.').waitFor()
  s.check(await page.getByLabel('Reason').inputValue() === 'typed', 'a search changes the form of a silence')
  await button(page, 'Cancel').click()
  await page.getByLabel('Reason').waitFor({ state: 'detached' })
  await page.getByLabel('Search alerts').fill('')

  await page.getByLabel('How far back').selectOption('3d')
  await page.getByLabel('Which alerts').selectOption('Gone')
  await page.getByLabel('Search alerts').fill('Gone')
  await page.locator('.what-fired').getByRole('link', { name: 'Graph' }).click()
  await page.locator('.panel').first().waitFor()
  await page.goBack()
  await eventually(() => page.locator('.what-fired select').evaluateAll((all) => all.map((menu) => menu.value)), ['Gone', '3d'], 'the menus after Back', 5000)
}

export async function dataPages(s) {
  const redisPort = await freePort()
  const files = { 'alertmanager.yml': 'route: {receiver: nobody}\nreceivers: [{name: nobody}]\n' }
  const flags = () => ['--alertmanager.config.file=alertmanager.yml', `--redis.listen=127.0.0.1:${redisPort}`]
  await withServer({ ...s, redisPort }, { files, flags }, [missedMessages, sharedDeadLetters, expiry, conflictOfAKey, queryAndPipeline, lostResponses, deletedAlert])
}
