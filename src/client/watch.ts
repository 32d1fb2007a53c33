/**
 * Keeps a copy of a part of the map up to date: it reports each existing key, then each change. Nothing is missing in
 * between, nor after a restart of the daemon.
 *
 * After a long absence, or with another disk, the daemon does not know what has changed, and sends every key again. Keys
 * that it does not send no longer exist, unless the daemon itself is still copying the map. So they are reported as deleted
 * only when the daemon is complete.
 */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient, FollowEvent } from '../control/client/client.ts'
import type { SiblingView } from '../api/daemon.ts'
import { bytesOfLatin1, latin1Of } from '../latin1.ts'
import { retryRead } from './restarts.ts'

/** How often to ask a daemon that is copying the map whether it has finished, in milliseconds. */
const READY_POLL_MS = 500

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
  { retryTimeoutMs, signal: outer }: { retryTimeoutMs: number; signal: AbortSignal | undefined },
): AsyncGenerator<KeyChange> {
  const ended = new AbortController()
  const signal = outer === undefined ? ended.signal : AbortSignal.any([outer, ended.signal])
  const keys = new KnownKeys()
  let isCaughtUp = false
  let completed: Promise<'complete'> | undefined
  try {
    const begin = () => control.follow(prefix, { after: '', signal })
    const events = (await retryRead(retryTimeoutMs, begin))[Symbol.asyncIterator]()
    let next = events.next()
    for (;;) {
      if (keys.missing.size > 0) completed ??= whenComplete(control, signal)
      const got = await (completed === undefined ? next : Promise.race([next, completed]))
      if (got === 'complete') {
        completed = undefined
        for (const key of keys.takeMissing()) {
          const { found } = await retryRead(Infinity, () => {
            signal.throwIfAborted()
            return control.get(key)
          })
          // If the key has arrived in the meantime, the watch reports it.
          if (!found && keys.remove(key)) yield { key, isFirst: false }
        }
        continue
      }
      if (got.done === true) return
      next = events.next()
      // The next round awaits it, unless the reader leaves before.
      next.catch(() => undefined)
      const { notice, key, entry, cursor } = got.value
      if (notice !== undefined) {
        keys.note(notice)
        if (notice === 'caught-up') isCaughtUp = true
        continue
      }
      // A change that is made during the first listing has a cursor.
      const isFirst = !isCaughtUp && cursor === undefined
      const shown = entry?.siblings[0]
      if (shown !== undefined) {
        keys.add(key)
        yield { key, value: shown.value, kind: shown.kind, isFirst }
      } else if (keys.remove(key)) yield { key, isFirst }
    }
  } catch (error) {
    // An abort is the normal end of a watch.
    if (outer?.aborted !== true) throw error
  } finally {
    ended.abort()
  }
}

/** Resolves when the daemon has the whole map. After an abort it never resolves. */
async function whenComplete(control: ControlClient, signal: AbortSignal): Promise<'complete'> {
  while (!signal.aborted) {
    const { ready } = await control.ready().catch(() => ({ ready: false }))
    if (ready) return 'complete'
    await setTimeout(READY_POLL_MS, undefined, { signal }).catch(() => undefined)
  }
  return new Promise(() => undefined)
}

/** The keys that the reader knows. */
class KnownKeys {
  readonly #known = new Set<string>()
  /** While the daemon sends every key: the known keys that it has not sent yet. */
  #notResent: Set<string> | undefined
  /** The known keys that it had not sent at the end. */
  missing = new Set<string>()

  add(key: Uint8Array): void {
    const name = latin1Of(key)
    this.#known.add(name)
    this.#notResent?.delete(name)
    this.missing.delete(name)
  }

  /** Whether the key was known. */
  remove(key: Uint8Array): boolean {
    const name = latin1Of(key)
    this.#notResent?.delete(name)
    this.missing.delete(name)
    return this.#known.delete(name)
  }

  note(notice: FollowEvent['notice']): void {
    if (notice === 'anew') this.#notResent = new Set(this.#known)
    if (notice !== 'caught-up' || this.#notResent === undefined) return
    this.missing = this.#notResent
    this.#notResent = undefined
  }

  takeMissing(): Uint8Array[] {
    const keys = [...this.missing].map(bytesOfLatin1)
    this.missing = new Set()
    return keys
  }
}
