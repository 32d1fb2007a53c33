/**
 * Services announce themselves, and vanish when they die.
 *
 * A service writes its address with a lease, and renews the lease while it runs. Nobody has to notice that it has died: when the
 * lease ends, the address is gone on every machine.
 */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'

import { connect } from 'hearsay/client'
import type { Client, Lease } from 'hearsay/client'
import type { Scene } from './scene.ts'

const LEASE_MS = 3000

/** For the service. After `release()`, callers need not wait for the lease to expire. */
export function announce(map: Client, service: string, address: string): Promise<Lease> {
  return map.lease(`services/${service}/${address}`, 'ready', { ttlMs: LEASE_MS })
}

/** For callers: the addresses of a service, now and after each change. */
export async function* addresses(map: Client, service: string): AsyncGenerator<string[], void> {
  const prefix = `services/${service}/`
  const known = new Set<string>()
  for await (const { key, value } of map.watch(prefix)) {
    const address = key.slice(prefix.length)
    // To renew a lease is a change of the key, but not of the addresses.
    if (known.has(address) === (value !== undefined)) continue
    if (value === undefined) known.delete(address)
    else known.add(address)
    yield [...known]
  }
}

const PROGRAM = fileURLToPath(import.meta.url)
// The service, as a process of its own on the machine of its daemon: node registry.js ADDRESS
if (process.argv[1] === PROGRAM) {
  await announce(await connect({ patienceMs: Infinity }), 'api', process.argv[2] ?? '')
  // A real service listens on its port. This one runs until its input ends.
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
