/**
 * `npm run demo -- --page`: three daemons that stay, the page of `hearsay web` on one of them, and a partition at a key press. All
 * three write a little all the time, so that there is something to see.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { emitKeypressEvents } from 'node:readline'

import { linked, PROJECT_ROOT, until } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import * as screen from './screen.ts'
import type { Stage } from './stage.ts'

const WRITE_EVERY_MS = 1_000

export async function showPage(stage: Stage): Promise<void> {
  for (const name of ['berlin', 'oslo', 'rome']) {
    await screen.during(`starting ${name}`, stage.start(name))
  }
  const [berlin, , rome] = stage.daemons as [TestDaemon, TestDaemon, TestDaemon]
  await screen.during('finding each other', linked(stage.daemons))
  await furnish(berlin)
  const writing = setInterval(() => void stage.daemons.map(measure), WRITE_EVERY_MS)
  stage.fleet.onClose(() => clearInterval(writing))
  screen.note(`Three daemons run: berlin, oslo and rome. This page shows them, as berlin does:`)
  screen.note(await serve(stage, berlin))
  screen.next('Keys:', ['c  cut rome off', 'h  heal the cut', 'q  end'])
  for await (const key of keys()) {
    if (key === 'q') return
    if (key === 'c') await partition(stage, berlin, rome)
    if (key === 'h') {
      await stage.heal()
      screen.note('Healed. Rome returns within seconds, and both greetings stand side by side.')
    }
  }
}

async function furnish({ client }: TestDaemon): Promise<void> {
  const key = (text: string): Uint8Array => Buffer.from(text)
  await client.batch([
    { op: 'put', key: key('greeting'), value: key('hello') },
    { op: 'put', key: key('config/color'), value: key('blue') },
    { op: 'put', key: key('config/limits'), value: key('{ "requests": 100, "burst": 20 }') },
    { op: 'incr', key: key('visits'), by: 41n },
    { op: 'hset', key: key('users/anna'), field: key('name'), value: key('Anna') },
    { op: 'hset', key: key('users/anna'), field: key('city'), value: key('Bern') },
    { op: 'sadd', key: key('online'), member: key('anna') },
    { op: 'sadd', key: key('online'), member: key('ben') },
  ])
}

/** What a device would report. */
async function measure({ name, client }: TestDaemon): Promise<void> {
  const celsius = (20 + 2 * Math.sin(Date.now() / 20_000)).toFixed(2)
  const expiresAt = Date.now() + 60_000
  // While the demo ends, the daemon is gone already.
  await client
    .batch([
      { op: 'put', key: Buffer.from(`sensors/${name}`), value: Buffer.from(celsius), expiresAt },
      { op: 'incr', key: Buffer.from('visits') },
    ])
    .catch(() => undefined)
}

/** The link. */
async function serve(stage: Stage, { socket }: TestDaemon): Promise<string> {
  const open = process.stdout.isTTY ? ['--open'] : []
  const program = path.join(PROJECT_ROOT, 'bin/hearsay')
  const web = spawn(process.execPath, [program, '--socket', socket, 'web', ...open], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  stage.fleet.onClose(() => void web.kill())
  const [line] = (await once(createInterface(web.stdout), 'line')) as [string]
  return line
}

async function partition(stage: Stage, berlin: TestDaemon, rome: TestDaemon): Promise<void> {
  await stage.isolate(rome)
  await until('rome to be cut off', async () => (await rome.client.peers()).length === 0)
  await berlin.client.put(Buffer.from('greeting'), Buffer.from('hello from berlin'))
  await rome.client.put(Buffer.from('greeting'), Buffer.from('ciao from rome'))
  screen.note('Rome is cut off. Berlin and rome have both written the key "greeting" since.')
}

/** Without a terminal the first character of each line counts. */
async function* keys(): AsyncGenerator<string> {
  const { stdin } = process
  if (!stdin.isTTY) {
    for await (const line of createInterface(stdin)) yield line.charAt(0)
    return
  }
  emitKeypressEvents(stdin)
  stdin.setRawMode(true)
  try {
    for (;;) {
      const [, key] = (await once(stdin, 'keypress')) as [string, { name?: string; ctrl: boolean }]
      if (key.ctrl && key.name === 'c') return
      yield key.name ?? ''
    }
  } finally {
    stdin.setRawMode(false)
  }
}
