/**
 * A watch that also reports the deletes of which its daemon has no record.
 *
 * After a crash, a long absence or a new disk, the daemon cannot resume the watch from its cursor, and sends every key
 * again. A key that the reader has seen and that is not among them no longer exists, unless the daemon is still copying
 * the map. So it is reported as deleted only after that first sync. For this, every seen key is remembered.
 *
 * A *checkpoint* tells the reader that its copy equals a state of the daemon, so it must follow these deletes.
 */
import { setTimeout } from 'node:timers/promises'

import type { ControlClient, ReconnectingWatchEvent } from '../control/client/client.ts'
import { isOutage } from '../control/client/reconnecting-watch.ts'
import type { ReconnectingWatchOptions } from '../control/client/reconnecting-watch.ts'
import type { Stream } from '../control/client/requests.ts'
import { HearsayError } from '../errors.ts'
import { bytesOfLatin1, latin1Of } from '../util/latin1.ts'

/** How often to ask a daemon that is away or copying the map, in milliseconds. */
const POLL_MS = 500

/** `wasSeen`: whether the key existed before this event, as far as the reader knows. */
export type TrackedWatchEvent = ReconnectingWatchEvent & { wasSeen: boolean }

type MapKey = Pick<ReconnectingWatchEvent, 'map' | 'key'>

export async function watchAndRecoverDeletes(
  control: ControlClient,
  prefix: Uint8Array,
  options: ReconnectingWatchOptions,
): Promise<Stream<TrackedWatchEvent>> {
  const ended = new AbortController()
  const signal = AbortSignal.any([ended.signal, options.signal ?? ended.signal])
  const stream = await control.follow(prefix, { ...options, signal })
  return {
    completeness: stream.completeness,
    async *[Symbol.asyncIterator]() {
      try {
        yield* synthesizeMissedDeletes(control, stream[Symbol.asyncIterator](), signal)
      } finally {
        ended.abort()
      }
    },
  }
}

async function* synthesizeMissedDeletes(
  control: ControlClient,
  events: AsyncIterator<ReconnectingWatchEvent>,
  signal: AbortSignal,
): AsyncGenerator<TrackedWatchEvent> {
  const keys = new WatchedKeyTracker()
  let next = events.next()
  let pause: Promise<void> | undefined
  let cursor: string | undefined
  for (;;) {
    const got = await (pause === undefined ? next : Promise.race([next, pause]))
    if (signal.aborted || got?.done === true) return
    if (got === undefined) pause = undefined
    else {
      next = events.next()
      // The next iteration awaits this promise. If the reader leaves before, its rejection must not be unhandled.
      next.catch(() => undefined)
      cursor = got.value.cursor ?? cursor
      const event = keys.recordAndAnnotateEvent(got.value)
      if (event.notice !== 'checkpoint') yield event
    }
    for (const name of pause === undefined ? keys.missing : []) {
      const key = decodeMapKey(name)
      const exists = await keyExistsIfKnown(control, key)
      if (exists === undefined) {
        pause = setTimeout(POLL_MS, undefined, { signal }).catch(() => undefined)
        break
      }
      // If the key has arrived in the meantime, the watch reports it.
      if (exists) keys.markMissingKeyAsFound(name)
      else yield keys.recordKeyEvent({ ...key, ...(cursor !== undefined && { cursor }) })
    }
    yield* keys.emitCheckpointsIfNoDeletesPending()
  }
}

/** Returns undefined while the daemon is unreachable or still copying the map. */
async function keyExistsIfKnown(
  control: ControlClient,
  { map, key }: MapKey,
): Promise<boolean | undefined> {
  try {
    const { found, completeness } = await (map === undefined ? control : control.map(map)).get(key)
    return found || completeness.state !== 'syncing' ? found : undefined
  } catch (error) {
    const code = error instanceof HearsayError ? error.code : undefined
    if (isOutage(error) || code === 'NOT_READY' || code === 'NOT_HERE_YET') return undefined
    if (code === 'NO_SUCH_MAP') return false
    throw error
  }
}

/** The encoding is unambiguous, because the name of a map has no slash. */
function encodeMapKey({ map = '', key }: MapKey): string {
  return `${map}/${latin1Of(key)}`
}

function decodeMapKey(name: string): MapKey {
  const slash = name.indexOf('/')
  const key = bytesOfLatin1(name.slice(slash + 1))
  return slash === 0 ? { key } : { map: name.slice(0, slash), key }
}

class WatchedKeyTracker {
  readonly #seen = new Set<string>()
  /** While the daemon sends every key: the seen keys that it has not sent yet. */
  #notResent: Set<string> | undefined
  /** The seen keys that the daemon's last full listing lacked. They may have been deleted. */
  missing = new Set<string>()
  /** Missing keys that exist again, until the watch reports them. */
  readonly #awaitingWatchEvent = new Set<string>()
  /** The latest checkpoint of each map that the reader has not got yet. A later change discards it. */
  readonly #checkpoints = new Map<string | undefined, ReconnectingWatchEvent>()

  markMissingKeyAsFound(encodedKey: string): void {
    this.missing.delete(encodedKey)
    this.#awaitingWatchEvent.add(encodedKey)
  }

  *emitCheckpointsIfNoDeletesPending(): Generator<TrackedWatchEvent> {
    if (this.#notResent !== undefined || this.missing.size + this.#awaitingWatchEvent.size > 0)
      return
    for (const [map, event] of this.#checkpoints) {
      this.#checkpoints.delete(map)
      yield { ...event, wasSeen: false }
    }
  }

  recordAndAnnotateEvent(event: ReconnectingWatchEvent): TrackedWatchEvent {
    if (event.notice === 'checkpoint') this.#checkpoints.set(event.map, event)
    if (event.notice === 'anew') {
      this.#notResent = new Set(this.#seen)
      this.#checkpoints.clear()
    }
    if (event.notice === 'caught-up') {
      this.missing = this.#notResent ?? this.missing
      this.#notResent = undefined
    }
    if (event.notice !== undefined) return { ...event, wasSeen: false }
    this.#checkpoints.delete(event.map)
    return this.recordKeyEvent(event)
  }

  recordKeyEvent(event: ReconnectingWatchEvent): TrackedWatchEvent {
    const name = encodeMapKey(event)
    this.#awaitingWatchEvent.delete(name)
    const wasSeen = this.#seen.has(name)
    if (event.entry === undefined) this.#seen.delete(name)
    else this.#seen.add(name)
    this.#notResent?.delete(name)
    this.missing.delete(name)
    return { ...event, wasSeen }
  }
}
