// A server for one part of the test, with settings of its own. BINARY names the program.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

export async function freePort() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await once(server.close(), 'close')
  return port
}

// withServer calls use with the address of a ready server and the path of its configuration.
export async function withServer(configuration, flags, use) {
  const folder = mkdtempSync(join(tmpdir(), 'varve-'))
  const [file, address] = [join(folder, 'prometheus.yml'), `127.0.0.1:${await freePort()}`]
  writeFileSync(file, configuration)
  const child = spawn(process.env.BINARY, ['serve', `--config.file=${file}`, `--http.listen=${address}`, `--storage.path=${join(folder, 'data')}`, ...flags], { stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'close')
  let log = ''
  child.stderr.on('data', (text) => { log += text })
  try {
    for (let tries = 0; !(await fetch(`http://${address}/-/ready`).then((r) => r.ok, () => false)); tries++) {
      if (child.exitCode !== null || tries > 600) throw new Error(`the server is not ready:\n${log}`)
      await sleep(100)
    }
    await use(`http://${address}/`, file)
  } finally {
    child.kill()
    await ended
    rmSync(folder, { recursive: true })
  }
}
