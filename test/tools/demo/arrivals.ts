/** When keys arrive on a daemon, as seen by a program that watches it. */
import type { TestDaemon } from '../../harness/daemons.ts'
import { within } from '../../harness/daemons.ts'

export interface Arrivals {
  daemon: TestDaemon
  /** The keys that have come so far. */
  keys: ReadonlySet<string>
  /** When the last one arrived, by the monotonic clock. */
  last: Promise<number>
}

/** Watches from the moment this resolves until `count` keys have changed. */
export async function watchArrivals(daemon: TestDaemon, count: number): Promise<Arrivals> {
  const events = await daemon.client.watch(new Uint8Array(0))
  const keys = new Set<string>()
  const all = async (): Promise<number> => {
    for await (const { key } of events) {
      keys.add(Buffer.from(key).toString())
      if (keys.size >= count) break
    }
    return performance.now()
  }
  const last = within(`${count} keys to arrive on ${daemon.name}`, all())
  // The caller sees this error. If the demo is being ended, there may be no caller any more.
  last.catch(() => undefined)
  return { daemon, keys, last }
}
