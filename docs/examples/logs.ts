/**
 * Log lines from many machines, read in chronological order on any of them.
 *
 * Each line has its own key, which begins with its time. So a line that arrives late is still in its place. It expires after a day.
 * The TTL is fixed, so freeing it waits for no machine.
 * To collect lines in a database, write without a TTL and forward them: see docs/guides/forward.md.
 */
import { randomUUID } from 'node:crypto'
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const TTL_MS = 24 * 60 * 60 * 1000
/** These tell apart, and keep in order, the lines of one millisecond. */
const RUN = randomUUID().slice(0, 8)
let lines = 0

export async function log(
  map: Client,
  machine: string,
  text: string,
  at = new Date(),
): Promise<void> {
  const time = at.toISOString()
  const key = `log/${time}/${RUN}/${String(lines++).padStart(12, '0')}`
  await map.put(key, `${time.slice(11, 19)} ${machine}: ${text}`, { ttlMs: TTL_MS, fixed: true })
}

/** The lines from a moment on. */
export async function* since(map: Client, from: Date): AsyncGenerator<string, void> {
  for await (const { value } of map.list('log/', { after: `log/${from.toISOString()}` }))
    yield value
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect()
  await log(map, 'web-1', 'order 17 is paid')
  for await (const line of since(map, new Date(Date.now() - 60_000))) console.log(line)
}
