/**
 * Log lines from many machines, read in chronological order on any of them.
 *
 * Each day is a list. Concurrent pushes are ordered by time, so a line that arrives late is still in its place. A list is capped,
 * and expires a day after its last line.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const TTL_MS = 24 * 60 * 60 * 1000
const LINES_MAX = 100_000

const keyOf = (day: Date): string => `log/${day.toISOString().slice(0, 10)}`

export async function log(
  map: Client,
  machine: string,
  text: string,
  at = new Date(),
): Promise<void> {
  const key = keyOf(at)
  await map.batch([
    { op: 'rpush', key, value: `${at.toISOString().slice(11, 19)} ${machine}: ${text}` },
    { op: 'ltrim', key, start: -LINES_MAX, stop: -1 },
    { op: 'expire', key, ttlMs: TTL_MS },
  ])
}

/** The last lines of a day. */
export function tail(map: Client, count: number, day = new Date()): Promise<string[]> {
  return map.lrange(keyOf(day), { start: -count })
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect({ waitForReady: true })
  await log(map, 'web-1', 'order 17 is paid')
  for (const line of await tail(map, 10)) console.log(line)
}
