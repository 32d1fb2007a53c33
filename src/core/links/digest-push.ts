/**
 * Gossip does not relay what a pull has brought. So after such a pull, this replica sends its digest
 * to its other links, which see the difference and pull in turn. Otherwise the writes of an outage
 * would take an anti-entropy interval for each further hop.
 *
 * A digest that is never sent only costs that time. So none is sent on a metered link, or if gossip
 * is disabled: every write would then cause one.
 */
import { encodeDigest } from '../anti-entropy/digest.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { Component } from '../context/life-cycle.ts'
import type { Peer } from '../peers/peer.ts'

/** The pause between two digests. It bounds the work of a hub to which many leaves return at once. */
const PAUSE_MS = 20
/** No session has this id, so the peer's answer is ignored. */
const NO_SESSION = 0

interface Dependencies {
  /** `peer` is undefined for a read-only leaf. */
  buildDigest(clock: number, peer: Peer | undefined): Digest
  unmeteredReaders(): ReadonlySet<string>
}

export class DigestPush implements Component {
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  /** Peer ids, longest waiting first. */
  readonly #queue = new Set<string>()
  #pausedUntil = -Infinity

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
  }

  /** Skips the neighbours of `source`, which pull from there. */
  onChangesPulled(source: Peer): void {
    const { options, peers } = this.#engine
    if (options.metered === true || options.settings.gossip.enabled === false) return
    for (const { id, hello, requestedIntervalMs } of peers.values()) {
      if (id === source.id || hello === undefined || requestedIntervalMs > 0) continue
      if (!source.neighbourNonces.has(hello.nonce)) this.#queue.add(id)
    }
    for (const id of this.#deps.unmeteredReaders()) this.#queue.add(id)
  }

  nextWakeupAt({ mono }: Now): number {
    return this.#queue.size === 0 ? Infinity : Math.max(mono, this.#pausedUntil)
  }

  onTick({ mono, wall }: Now): void {
    for (const id of this.#queue) {
      if (mono < this.#pausedUntil) return
      this.#queue.delete(id)
      const peer = this.#engine.peers.get(id)
      if (peer?.hello === undefined && !this.#deps.unmeteredReaders().has(id)) continue
      const digest = encodeDigest(this.#deps.buildDigest(wall, peer), NO_SESSION)
      this.#engine.send({ id }, 'digestAsk', digest)
      this.#pausedUntil = mono + PAUSE_MS
    }
  }
}
