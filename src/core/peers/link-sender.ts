/**
 * Sends messages to peers and read-only leaves. While a commit awaits its fsync, a message that
 * could reveal the commit is buffered until the next fsync (R18 sync-before-send).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CoreEffect } from '../events.ts'
import type { Unsynced } from '../unsynced.ts'
import { encodeLink } from '../wire/link.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'

/** Message types that need not wait for an fsync, because they reveal no state of the map. */
const SENT_AT_ONCE: ReadonlySet<LinkType> = new Set([
  'hello',
  'refused',
  'neighbours',
  'memberDigest',
  'memberUpdates',
  'coverAsk',
  'coverAnswer',
])
/** The limit of messages per peer that wait for an fsync. Only a stalled disk reaches it. */
const UNSENT_MAX = 4096

export class LinkSender {
  readonly #unsynced: Unsynced
  readonly #emit: (effect: CoreEffect) => void
  /** The buffered messages, by peer id. */
  readonly #unsent = new Map<string, CoreEffect[]>()

  constructor(unsynced: Unsynced, emit: (effect: CoreEffect) => void) {
    this.#unsynced = unsynced
    this.#emit = emit
  }

  /** Sends a message, and returns its encoded size. An arrow function, for use as a callback. */
  readonly send = <T extends LinkType>(
    peer: { id: string },
    type: T,
    body: LinkBodies[T],
  ): number => {
    const bytes = encodeLink(type, body)
    const lane = type === 'chunk' || type === 'pullEnd' || type === 'pullOpen' ? 'bulk' : 'control'
    const effect: CoreEffect = { type: 'send', peer: peer.id, lane, bytes }
    const unsynced = this.#unsynced
    if (unsynced.hasUnsyncedCommits && !SENT_AT_ONCE.has(type)) {
      const unsent = this.#unsent.get(peer.id) ?? []
      this.#unsent.set(peer.id, unsent)
      unsent.push(effect)
      unsynced.requestSync()
    } else this.#emit(effect)
    return bytes.length
  }

  /** Flushes the buffered messages if every commit has been fsynced. */
  flushIfSynced(): void {
    if (this.#unsynced.hasUnsyncedCommits || this.#unsent.size === 0) return
    for (const effects of this.#unsent.values()) effects.forEach((one) => this.#emit(one))
    this.#unsent.clear()
  }

  isOverLimit(id: string): boolean {
    return (this.#unsent.get(id)?.length ?? 0) > UNSENT_MAX
  }

  /** Drops the buffered messages of a closed link. */
  discard(id: string): void {
    this.#unsent.delete(id)
  }
}
