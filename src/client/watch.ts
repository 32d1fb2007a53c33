/**
 * Keeps a copy of a part of the map up to date: it reports each existing key, then each change. Nothing is missing in
 * between, nor after a restart of the daemon.
 */
import type { OrderState, SiblingView } from '../api/daemon.ts'
import type { ControlClient } from '../control/client/client.ts'
import { mayRepeat, retry } from '../control/client/retries.ts'
import { watchAndRecoverDeletes } from './lost-deletes.ts'

export interface KeyChange {
  key: Uint8Array
  /** Absent if the key no longer exists. */
  value?: Uint8Array
  kind?: SiblingView['kind']
  /** This is not a change: the key existed when the watch began. */
  isFirst: boolean
}

interface Options {
  retryTimeoutMs: number
  signal: AbortSignal | undefined
  checkpoints?: boolean
}

/** A checkpoint has only its order. */
export async function* watchKeyChanges(
  control: ControlClient,
  prefix: Uint8Array,
  { retryTimeoutMs, signal, checkpoints }: Options,
): AsyncGenerator<KeyChange | { order: OrderState }> {
  let isCaughtUp = false
  try {
    const events = await retry(
      retryTimeoutMs,
      (error) => mayRepeat('read', error),
      () =>
        watchAndRecoverDeletes(control, prefix, {
          after: '',
          checkpoints,
          ...(signal && { signal }),
        }),
      signal,
    )
    for await (const { notice, key, entry, cursor, order, wasSeen } of events) {
      if (order !== undefined) yield { order }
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
