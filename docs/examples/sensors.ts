/**
 * Devices that are often offline, and catch up.
 *
 * A device writes to its local daemon, with or without a network. Each reading has its own key, so nothing is overwritten.
 * It expires everywhere after 30 days. The TTL is fixed, so freeing it waits for no device.
 * For a longer history, write without a TTL and forward to a database: see docs/guides/forward.md.
 *
 * Each device has a map of its own. It passes `client.map('own')`, and a reader on a hub passes `client.map(device)`.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const TTL_MS = 30 * 24 * 60 * 60 * 1000
const PREFIX = 'readings/'

/** For the device. `at`: when it was measured. */
export async function record(map: Client, at: Date, value: number): Promise<void> {
  await map.put(PREFIX + at.toISOString(), String(value), { ttlMs: TTL_MS, fixed: true })
}

/** For a reader, in chronological order. */
export async function* readings(
  map: Client,
  after = new Date(0),
): AsyncGenerator<{ at: Date; value: number }, void> {
  for await (const { key, value } of map.list(PREFIX, { after: PREFIX + after.toISOString() })) {
    yield { at: new Date(key.slice(PREFIX.length)), value: Number(value) }
  }
}

// Runs only if this file is the program, not if it is imported. HEARSAY_MAP chooses the map.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  await record(map, new Date(), 19.5)
  for await (const { at, value } of readings(map)) console.log(at.toISOString(), value)
}
