/**
 * Keeps a copy of a part of the map up to date: it reports each existing key, then each change. Nothing is missing in
 * between, nor after a restart of the daemon.
 */
import { hash } from 'node:crypto'
import type { EntryView, OrderState, SiblingView } from '../api/daemon.ts'
import { isCollection } from '../api/data-types.ts'
import type { ControlClient } from '../control/client/client.ts'
import { mayRepeat, retry } from '../control/client/retries.ts'
import { HearsayError } from '../errors.ts'
import { latin1Of } from '../util/latin1.ts'
import { watchAndRecoverDeletes } from './lost-deletes.ts'
import type { TrackedWatchEvent } from './lost-deletes.ts'

export interface KeyChange {
  key: Uint8Array
  /** Absent if the key no longer exists. */
  value?: Uint8Array
  kind?: SiblingView['kind']
  /** This is not a change: the key existed when the watch began. */
  isFirst: boolean
  uncertain?: true
}

export interface WatchMode {
  checkpoints?: boolean
  changesOnly?: boolean
}

interface Options extends WatchMode {
  retryTimeoutMs: number
  signal: AbortSignal | undefined
}

/** Yields the changes of keys. A checkpoint, where a copy equals a state of the daemon, has only `order`. */
export async function* watchKeyChanges(
  control: ControlClient,
  prefix: Uint8Array,
  { retryTimeoutMs, signal, checkpoints, changesOnly }: Options,
): AsyncGenerator<KeyChange | { order: OrderState }> {
  let isCaughtUp = false
  const versions = changesOnly === true ? new KeyVersions() : undefined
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
    for await (const event of events) {
      const { notice, key, entry, cursor, order, wasSeen } = event
      if (order !== undefined) yield { order }
      if (notice === 'caught-up') isCaughtUp = true
      // The daemon lists the existing keys without a cursor, the position from which a watch can resume. It then sends
      // the keys that have changed meanwhile, each with a cursor, and then the notice `caught-up`.
      const isFirst = !isCaughtUp && cursor === undefined
      const shown = entry?.siblings[0]
      const verdict = versions?.compare(event)
      if (verdict === 'unchanged') continue
      const doubt = verdict === 'uncertain' && { uncertain: true as const }
      if (shown !== undefined)
        yield { key, value: shown.value, kind: shown.kind, isFirst, ...doubt }
      else if (wasSeen) yield { key, isFirst }
    }
  } catch (error) {
    // An abort is the normal end of a watch.
    if (signal?.aborted !== true) throw error
  }
}

/** A daemon that cannot resume a watch sends every key again. The versions kept here tell which keys have changed. */
class KeyVersions {
  readonly #known = new Map<string, { state: string; token: string; listing: number }>()
  /** How often the daemon has begun to send every key. */
  #listings = 0
  /** Whether the first listing is complete. The daemon sends no cursor before. */
  #hasBaseline = false

  /** Throws WATCH_OVERFLOW if the first listing was interrupted. */
  compare({
    notice,
    key,
    entry,
    cursor,
  }: TrackedWatchEvent): 'changed' | 'unchanged' | 'uncertain' {
    this.#hasBaseline ||= notice === 'caught-up' || cursor !== undefined
    if (notice === 'anew' && ++this.#listings > 1 && !this.#hasBaseline) {
      const message =
        'the watch was interrupted before it had read the existing keys, so it cannot tell which have changed since: read them, and watch again'
      throw new HearsayError('WATCH_OVERFLOW', message)
    }
    if (notice !== undefined) return 'unchanged'
    const name = latin1Of(key)
    const before = this.#known.get(name)
    if (entry === undefined) {
      this.#known.delete(name)
      return 'changed'
    }
    const hasParts = entry.siblings.some(({ kind }) => isCollection(kind))
    const now = {
      state: stateOf(entry),
      token: hasParts ? entry.token : '',
      listing: this.#listings,
    }
    this.#known.set(name, now)
    if (!this.#hasBaseline) return 'unchanged'
    if (before?.state !== now.state) return 'changed'
    // After a restart the version token of a collection omits earlier removals, so it can differ without a change.
    if (before.token !== now.token) return before.listing === now.listing ? 'changed' : 'uncertain'
    return hasParts && before.listing === now.listing ? 'changed' : 'unchanged'
  }
}

/**
 * Returns a hash that is equal for the same values, also after a restart of the daemon. It does not cover the elements
 * of a collection.
 */
function stateOf({ siblings }: EntryView): string {
  const parts = siblings.map(({ kind, dot, size, expiresAt, value }) => [
    kind,
    expiresAt,
    isCollection(kind) ? size : [dot, hash('sha256', value)],
  ])
  return hash('sha256', JSON.stringify(parts), 'base64')
}
