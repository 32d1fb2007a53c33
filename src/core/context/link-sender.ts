/**
 * Sends messages to peers and read-only leaves. While a commit awaits its fsync, a message that
 * could reveal the commit is buffered until the next fsync (R18 sync-before-send).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { UnsyncedCommits } from '../commits/unsynced-commits.ts'
import type { CoreEffect } from '../contract/events.ts'
import { encodeLinkMessage } from '../wire/link.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'

/** Message types that need not wait for an fsync, because they reveal no state of the map. */
const TYPES_WITHOUT_FSYNC: ReadonlySet<LinkType> = new Set([
  'hello',
  'refused',
  'neighbours',
  'memberDigest',
  'memberUpdates',
  'coverAsk',
  'coverAnswer',
])
/** The limit of messages per peer that wait for an fsync. Only a stalled disk reaches it. */
const BUFFERED_MESSAGES_MAX = 4096

export class LinkSender {
  readonly #unsynced: UnsyncedCommits
  readonly #emit: (effect: CoreEffect) => void
  /** The buffered messages, by peer id. */
  readonly #bufferedByPeer = new Map<string, CoreEffect[]>()
  /** The peers whose messages wait for particular commits, with the number of those. */
  readonly #holds = new Map<string, number>()

  constructor(unsynced: UnsyncedCommits, emit: (effect: CoreEffect) => void) {
    this.#unsynced = unsynced
    this.#emit = emit
  }

  /** Sends a message, and returns its encoded size. */
  send<T extends LinkType>(peer: { id: string }, type: T, body: LinkBodies[T]): number {
    const bytes = encodeLinkMessage(type, body)
    const lane = type === 'chunk' || type === 'pullEnd' || type === 'pullOpen' ? 'bulk' : 'control'
    const effect: CoreEffect = { type: 'send', peer: peer.id, lane, bytes }
    const unsynced = this.#unsynced
    const mustWait = unsynced.hasUnsyncedCommits || this.#holds.has(peer.id)
    if (mustWait && !TYPES_WITHOUT_FSYNC.has(type)) {
      const unsent = this.#bufferedByPeer.get(peer.id) ?? []
      this.#bufferedByPeer.set(peer.id, unsent)
      unsent.push(effect)
      unsynced.requestFsync()
    } else this.#emit(effect)
    return bytes.length
  }

  /** Flushes the buffered messages if every commit has been fsynced. */
  flushIfFsynced(): void {
    if (this.#unsynced.hasUnsyncedCommits || this.#bufferedByPeer.size === 0) return
    for (const [peer, effects] of this.#bufferedByPeer) {
      if (this.#holds.has(peer)) continue
      effects.forEach((one) => this.#emit(one))
      this.#bufferedByPeer.delete(peer)
    }
  }

  /** Buffers the messages to a peer that reveal the map, until the returned function is called. */
  holdMessagesTo(peerId: string): () => void {
    this.#holds.set(peerId, (this.#holds.get(peerId) ?? 0) + 1)
    return () => {
      const left = this.#holds.get(peerId)! - 1
      if (left > 0) this.#holds.set(peerId, left)
      else this.#holds.delete(peerId)
      this.flushIfFsynced()
    }
  }

  isSendBufferFull(peerId: string): boolean {
    return (this.#bufferedByPeer.get(peerId)?.length ?? 0) > BUFFERED_MESSAGES_MAX
  }

  /** Drops the buffered messages of a closed link. */
  discardBuffered(peerId: string): void {
    this.#bufferedByPeer.delete(peerId)
  }
}
