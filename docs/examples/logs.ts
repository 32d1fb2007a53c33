/**
 * Log lines from many machines, kept for a day, and read in chronological order on any of them.
 *
 * The key begins with the timestamp, and a listing is in key order. So a line that arrives late is still in its place.
 */
import { connect } from 'hearsay/client'
import type { Client } from 'hearsay/client'

const TTL_MS = 24 * 60 * 60 * 1000

/** For every program. */
export class Log {
  readonly #map: Client
  readonly #machine: string
  #lines = 0

  constructor(map: Client, machine: string) {
    this.#map = map
    this.#machine = machine
  }

  async write(text: string, at = new Date()): Promise<void> {
    // The number keeps lines apart that one machine writes in the same millisecond.
    const number = String(this.#lines++).padStart(9, '0')
    await this.#map.put(`log/${at.toISOString()}/${this.#machine}/${number}`, text, {
      ttlMs: TTL_MS,
    })
  }
}

/** Lines in chronological order. `from` and `to` are prefixes of an ISO timestamp, such as 2030-01-01T12. */
export async function* lines(map: Client, from = '', to = '~'): AsyncGenerator<string, void> {
  for await (const { key, value } of map.list('log/', { after: `log/${from}` })) {
    const [, time = '', machine] = key.split('/')
    if (time >= to) return
    yield `${time.slice(11, 19)} ${machine}: ${value}`
  }
}

// Runs only if this file is the program, not if it is imported.
if (process.argv[1] === import.meta.filename) {
  const map = await connect({ waitForReady: true })
  await new Log(map, 'web-1').write('order 17 is paid')
  for await (const line of lines(map)) console.log(line)
}
