/** Plays the recipe docs/examples/registry.ts on three daemons. */
import { spawn } from 'node:child_process'

import { connect } from 'hearsay/client'
import { addresses, announce } from '../../../../docs/examples/registry.ts'
import type { Scene } from './scene.ts'

const PROGRAM = import.meta.filename
// The service that is killed is a process of its own. It runs until its input ends.
if (process.argv[1] === PROGRAM) {
  await announce(await connect({ retryTimeoutMs: Infinity }), 'api', process.argv[2] ?? '')
  process.stdin.resume()
}

export async function play({ berlin, oslo, rome }: Scene): Promise<void> {
  const env = { ...process.env, HEARSAY_SOCKET: berlin.socket }
  const service = spawn(process.execPath, [PROGRAM, '10.0.0.1:8080'], {
    env,
    stdio: ['pipe', 'ignore', 'inherit'],
  })
  const other = await announce(oslo, 'api', '10.0.0.2:8080')

  for await (const known of addresses(rome, 'api')) {
    console.log(`rome can call: ${known.sort().join(', ') || 'nobody'}`)
    if (known.length === 2) {
      console.log('the service in berlin is killed')
      service.kill('SIGKILL')
    } else if (service.killed && known.length === 1) {
      console.log('the service in oslo is stopped')
      await other.release()
    } else if (service.killed) break
  }
}
