/**
 * Gossip in both directions: local deltas go to the outbox, and received ones to the commit queue.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CoreEffect } from '../contract/events.ts'
import { MUTATION_OVERHEAD_BYTES } from '../commits/work.ts'
import type { Dot } from '../map/item.ts'
import type { HoldBackQueue } from '../order/hold-back.ts'
import type { Now } from '../base/now.ts'
import type { CoreSettings } from '../contract/settings.ts'
import type { CommitWork } from '../commits/work.ts'
import type { Delta } from '../map/delta.ts'
import { GossipOutbox } from './outbox.ts'
import { RecentDots } from './recent-dots.ts'

export interface BroadcasterHost {
  settings: CoreSettings
  now(): Now
  /**
   * Whether gossip may be sent now. Requires `PeerLinks.mayGossip`. Also false while the upgrade to
   * data format 2 may still be undone: a peer that received format 2 items would rule out an undo.
   */
  mayPublish(): boolean
  /**
   * The most bytes of received gossip that may wait for a commit. A named map derives this limit
   * from its memory quota. The default map returns Infinity.
   */
  mapBufferBytesMax(): number
  otherMemberCount(): number
  holdBack: HoldBackQueue
  submit(work: CommitWork): void
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

export class GossipBroadcaster {
  /** Dots that pulls omit, because gossip is probably still delivering them. */
  readonly recentDots: RecentDots
  readonly #host: BroadcasterHost
  readonly #outbox: GossipOutbox
  /** Bytes of received deltas that wait for a commit. */
  #inboxBytes = 0

  constructor(host: BroadcasterHost) {
    this.#host = host
    this.#outbox = new GossipOutbox(host.settings.gossip.inlineBytes, () => host.otherMemberCount())
    this.recentDots = new RecentDots(host.settings.repair.pullDelay)
  }

  nextWakeupAt(): number {
    return this.#outbox.nextWakeupAt()
  }

  onTick(): void {
    this.publishIfDue()
  }

  /** Queues the deltas of a committed local write. If gossip is off, peers pull the write later. */
  add(deltas: readonly Delta[]): void {
    if (!this.#host.mayPublish()) return
    this.recentDots.add(dotsCoveredByDeltas(deltas), this.#host.now().mono)
    this.#outbox.add(deltas)
  }

  /**
   * Publishes the queued deltas if their batching delay has passed, or they fill half a payload.
   */
  publishIfDue(): void {
    for (const bytes of this.#outbox.flushIfDue(this.#host.now().mono)) {
      this.#host.emit({ type: 'publish', bytes })
    }
  }

  /** Empties the outbox, and returns its payloads. */
  takeUnsentPayloads(): Uint8Array[] {
    return this.#outbox.flush(this.#host.now().mono)
  }

  /**
   * Queues received deltas for the next commit. If the queue would exceed `limits.inboxBytes`, the
   * deltas are dropped, and anti-entropy fetches them later.
   */
  receive(author: string, deltas: readonly Delta[], payloadBytes: number): void {
    const bytes = payloadBytes + deltas.length * MUTATION_OVERHEAD_BYTES
    const inboxBytesMax = Math.min(
      this.#host.settings.limits.inboxBytes,
      this.#host.mapBufferBytesMax(),
    )
    if (this.#inboxBytes > 0 && this.#inboxBytes + bytes > inboxBytesMax) {
      this.#host.count('gossipDropped', deltas.length)
      return
    }
    this.#inboxBytes += bytes
    this.#host.submit({
      bytes,
      needsSync: false,
      run: (change) => this.#host.holdBack.receiveDeltas(change, author, deltas),
      done: (committed) => {
        this.#inboxBytes -= bytes
        if (!committed) return
        this.#host.count('deltasReceived', deltas.length)
        const inline = deltas.filter((delta) => delta.announcedBytes === 0)
        this.recentDots.add(dotsCoveredByDeltas(inline), this.#host.now().mono)
      },
    })
  }
}

/**
 * Lists the dots that pulls must omit while gossip is still delivering these deltas: each delta's
 * own dot, and the dots that it supersedes. If a pull omitted only the new dot, the puller would
 * remove the old value before the new value arrives (R5 atomic-replacement).
 */
function dotsCoveredByDeltas(deltas: readonly Delta[]): Dot[] {
  // The deltas' own dots are consecutive. List them together, so that `RecentDots` stores them as
  // one range.
  const dots = deltas.map(({ dot }) => dot)
  for (const { supersedes } of deltas) for (const superseded of supersedes) dots.push(superseded)
  return dots
}
