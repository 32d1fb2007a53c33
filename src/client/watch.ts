/**
 * Keeps a copy of a part of the map up to date: it reports each existing key, then each change. Nothing is missing in
 * between, nor after a restart of the daemon.
 */
import type { SiblingView } from '../api/daemon.ts'
import type { ControlClient } from '../control/client/client.ts'
import { followWithLostDeletes } from './lost-deletes.ts'
import { retryRead } from './restarts.ts'

export interface KeyChange {
  key: Uint8Array
  /** Absent if the key no longer exists. */
  value?: Uint8Array
  kind?: SiblingView['kind']
  /** This is not a change: the key existed when the watch began. */
  isFirst: boolean
}

export async function* keyChanges(
  control: ControlClient,
  prefix: Uint8Array,
  { retryTimeoutMs, signal }: { retryTimeoutMs: number; signal: AbortSignal | undefined },
): AsyncGenerator<KeyChange> {
  let isCaughtUp = false
  try {
    const events = await retryRead(retryTimeoutMs, () =>
      followWithLostDeletes(control, prefix, { after: '', ...(signal && { signal }) }),
    )
    for await (const { notice, key, entry, cursor, wasSeen } of events) {
      if (notice === 'caught-up') isCaughtUp = true
      // A change that is made during the first listing has a cursor.
      const isFirst = !isCaughtUp && cursor === undefined
      const shown = entry?.siblings[0]
      if (shown !== undefined) yield { key, value: shown.value, kind: shown.kind, isFirst }
      else if (wasSeen) yield { key, isFirst }
    }
  } catch (error) {
    // An abort is the normal end of a watch.
    if (signal?.aborted !== true) throw error
  }
}
