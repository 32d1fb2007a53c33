/**
 * Devices that are often offline, and catch up.
 *
 * A device writes to its local daemon, with or without a network. Each reading has its own key, so nothing is overwritten.
 * It expires everywhere after 30 days. The TTL is fixed, so freeing it waits for no device.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const TTL_MS = 30 * 24 * 60 * 60 * 1000

/** For the device. `at`: when it was measured. */
export async function record(map: Client, device: string, at: Date, value: number): Promise<void> {
  await map.put(`readings/${device}/${at.toISOString()}`, String(value), {
    ttlMs: TTL_MS,
    fixed: true,
  })
}

/** For a reader on any machine, in chronological order. */
export async function* readings(
  map: Client,
  device: string,
  after = new Date(0),
): AsyncGenerator<{ at: Date; value: number }, void> {
  const prefix = `readings/${device}/`
  for await (const { key, value } of map.list(prefix, { after: prefix + after.toISOString() })) {
    yield { at: new Date(key.slice(prefix.length)), value: Number(value) }
  }
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect({ waitForReady: true })
  await record(map, 'ship', new Date(), 19.5)
  for await (const { at, value } of readings(map, 'ship')) console.log(at.toISOString(), value)
}
