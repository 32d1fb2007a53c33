/** The program that runs the daemons of a test. It deletes their data and exits when the test disconnects, however that ends. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { HearsayError } from '../errors.ts'
import { LocalFleet } from './local-fleet.ts'
import type { Reply, Request } from './messages.ts'

const directory = mkdtempSync(path.join(tmpdir(), 'hearsay-'))
// A thread of a store may still create a file.
process.once('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
for (const event of ['disconnect', 'SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(event, () => process.exit())
if (!process.connected) process.exit()

const fleet = new LocalFleet(directory)

async function answer(request: Request): Promise<Reply> {
  try {
    if (request.type === 'start') await fleet.start(request.names, request)
    else if (request.type === 'connect') await fleet.connect(request.groups)
    else await fleet.converge()
    return { sockets: fleet.sockets }
  } catch (error) {
    const code = error instanceof HearsayError ? error.code : 'DAEMON_FAILED'
    return { code, message: (error as Error).message }
  }
}

let answered = Promise.resolve()
process.on('message', (request: Request) => {
  answered = answered.then(async () => {
    const reply = await answer(request)
    if (process.connected) process.send!(reply)
  })
})
