import { setImmediate } from 'node:timers/promises'
import type { Client } from 'hearsay/client'

/** Three daemons, each with a client, on which a recipe is played. */
export interface Scene {
  berlin: Client
  oslo: Client
  rome: Client
  /** Partitions Rome from the two others. */
  partition: () => Promise<void>
  /** Heals the partition, and waits until all three have converged. */
  heal: () => Promise<void>
}

/** Pushes of different daemons in the same millisecond have any order. */
export async function nextMillisecond(): Promise<void> {
  for (const now = Date.now(); Date.now() === now;) await setImmediate()
}
