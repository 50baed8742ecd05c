// Mocks of a mail server, Slack and PagerDuty, on loopback. Each collects the texts that it has taken.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer as httpsServer } from 'node:https'
import { createServer as tcpServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import { TLSSocket } from 'node:tls'

// certify makes a certificate for 127.0.0.1, whose files are DAYS.key and DAYS.cert.
export function certify(folder, days) {
  const [key, cert] = ['key', 'cert'].map((kind) => join(folder, `${days}.${kind}`))
  execFileSync('openssl', [
    'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', String(days), '-subj', `/CN=${days} days`,
    '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert,
  ], { stdio: 'pipe' })
  return { key: readFileSync(key, 'utf8'), cert: readFileSync(cert, 'utf8') }
}

export async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { server, address: `127.0.0.1:${server.address().port}`, stop: () => server.close() }
}

export async function startSlack(certificate) {
  const texts = []
  const server = httpsServer(certificate, async (request, response) => {
    texts.push(...(await json(request)).attachments.map((a) => `${a.title}\n${a.text}`))
    response.end('ok')
  })
  return { texts, ...(await listen(server)) }
}

export async function startPagerDuty(certificate) {
  const events = []
  const server = httpsServer(certificate, async (request, response) => {
    const event = await json(request)
    if (event.routing_key !== 'the-key') return response.writeHead(400).end('{"status":"invalid event"}')
    events.push(`${event.event_action} ${event.payload.summary}`)
    response.writeHead(202).end('{"status":"success"}')
  })
  return { texts: events, ...(await listen(server)) }
}

// startMail demands STARTTLS and then a login, as a provider's port 587 does. Without a user it demands neither.
export async function startMail(certificate, user, password) {
  const texts = []
  function converse(socket) {
    let known = !user
    let message // its lines, after DATA
    const say = (reply) => socket.write(`${reply}\r\n`)
    const lines = createInterface({ input: socket, crlfDelay: Infinity })
    for (const source of [socket, lines]) source.on('error', () => socket.destroy())
    lines.on('line', (line) => {
      if (message) {
        if (line !== '.') return message.push(line.replace(/^\./, ''))
        texts.push(message.join('\n').replaceAll('=\n', ''))
        message = undefined
        return say('250 taken')
      }
      switch (line.split(' ')[0]) {
        case 'EHLO':
          return say(`250-mock\r\n250 ${socket.encrypted ? 'AUTH PLAIN' : 'STARTTLS'}`)
        case 'STARTTLS':
          lines.close()
          say('220 go on')
          return converse(new TLSSocket(socket, { isServer: true, ...certificate }))
        case 'AUTH':
          known = line === `AUTH PLAIN ${btoa(`\0${user}\0${password}`)}`
          return say(known ? '235 welcome' : '535 wrong login')
        case 'DATA':
          message = []
          return say('354 go on')
        case 'QUIT':
          return socket.end('221 bye\r\n')
        default:
          return say(known ? '250 ok' : '530 log in first')
      }
    })
  }
  const server = tcpServer((socket) => {
    socket.write('220 mock\r\n')
    converse(socket)
  })
  return { texts, ...(await listen(server)) }
}
