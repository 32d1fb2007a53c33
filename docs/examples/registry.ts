/**
 * Service discovery: services register themselves, and disappear when they die.
 *
 * A service writes its address with a TTL, and renews it while it runs. Nobody has to detect its failure: when the lease
 * expires, the address is gone on every machine.
 */
import { connect } from 'hearsay/client'
import type { Client, Lease } from 'hearsay/client'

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
    // A renewal changes the key, but not the addresses.
    if (known.has(address) === (value !== undefined)) continue
    if (value === undefined) known.delete(address)
    else known.add(address)
    yield [...known]
  }
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  const lease = await announce(map, 'api', '10.0.0.1:8080')
  for await (const known of addresses(map, 'api')) {
    console.log(`api: ${known.join(', ') || 'nobody'}`)
    if (known.includes('10.0.0.1:8080')) await lease.release()
    else if (!lease.held) break
  }
}
