/**
 * Gossip in both directions: local deltas go to the outbox, and received ones to the commit queue.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { MUTATION_OVERHEAD_BYTES } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { Delta } from '../map/delta.ts'
import type { Dot } from '../items/item.ts'
import type { HoldBackQueue } from '../order/hold-back.ts'
import { withOrigin } from './codec.ts'
import { GossipOutbox } from './outbox.ts'
import { RecentDots } from './recent-dots.ts'

interface Dependencies {
  /** Whether gossip may be sent now (`PeerLinks.mayGossip`). */
  mayPublish(): boolean
  /** The origin that payloads must name for their relays, if any (`relay.ts`). */
  originToName(): string | undefined
}

export class GossipBroadcaster {
  /** Dots that pulls omit, because gossip is probably still delivering them. */
  readonly recentDots: RecentDots
  readonly #engine: EngineContext
  readonly #holdBack: HoldBackQueue
  readonly #deps: Dependencies
  readonly #outbox: GossipOutbox
  /** Bytes of received deltas that wait for a commit. */
  #inboxBytes = 0

  constructor(engine: EngineContext, holdBack: HoldBackQueue, deps: Dependencies) {
    this.#engine = engine
    this.#holdBack = holdBack
    this.#deps = deps
    this.#outbox = new GossipOutbox(engine.settings.gossip.inlineBytes, () =>
      Math.max(engine.peers.size, (engine.options.members?.size ?? 0) - 1),
    )
    this.recentDots = new RecentDots(engine.settings.repair.pullDelay)
  }

  nextWakeupAt(): number {
    return this.#outbox.nextWakeupAt()
  }

  onTick(): void {
    this.publishIfDue()
  }

  /** Queues the deltas of a committed local write. If gossip is off, peers pull the write later. */
  add(deltas: readonly Delta[]): void {
    if (!this.#deps.mayPublish()) return
    this.recentDots.add(dotsCoveredByDeltas(deltas), this.#engine.now().mono)
    this.#outbox.add(deltas)
  }

  /**
   * Publishes the queued deltas if their batching delay has passed, or they fill half a payload.
   */
  publishIfDue(): void {
    for (const bytes of this.#outbox.flushIfDue(this.#engine.now().mono)) {
      this.#engine.emit({ type: 'publish', bytes: this.#nameOrigin(bytes) })
    }
  }

  /** Empties the outbox, and returns its payloads. */
  takeUnsentPayloads(): Uint8Array[] {
    return this.#outbox.flush(this.#engine.now().mono).map((bytes) => this.#nameOrigin(bytes))
  }

  #nameOrigin(payload: Uint8Array): Uint8Array {
    const origin = this.#deps.originToName()
    return origin === undefined ? payload : withOrigin(payload, origin)
  }

  /**
   * Queues received deltas for the next commit. If the queue would exceed its limit, the
   * deltas are dropped, and anti-entropy fetches them later.
   */
  receive(author: string, deltas: readonly Delta[], payloadBytes: number): void {
    const bytes = payloadBytes + deltas.length * MUTATION_OVERHEAD_BYTES
    const inboxBytesMax = Math.min(
      this.#engine.settings.limits.inboxBytes,
      this.#engine.replica.memory.plan.inbox,
    )
    if (this.#inboxBytes > 0 && this.#inboxBytes + bytes > inboxBytesMax) {
      this.#engine.count('gossipDropped', deltas.length)
      return
    }
    this.#inboxBytes += bytes
    this.#engine.submit({
      bytes,
      needsSync: false,
      run: (change) => this.#holdBack.receiveDeltas(change, author, deltas),
      done: (committed) => {
        this.#inboxBytes -= bytes
        if (!committed) return
        this.#engine.count('deltasReceived', deltas.length)
        const inline = deltas.filter((delta) => delta.announcedBytes === 0)
        this.recentDots.add(dotsCoveredByDeltas(inline), this.#engine.now().mono)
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
