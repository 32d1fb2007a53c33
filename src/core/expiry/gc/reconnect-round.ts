/**
 * When this daemon runs a GC round because a member has reconnected (E6 confirm-before-collect).
 *
 * Only the daemon that runs a round keeps its confirmations, and it may restart or go offline. So
 * several daemons run one. But each round floods the fleet, so their number must not grow with it.
 * Hubs always do. The others take turns (`turns.ts`), and skip theirs once they have
 * joined a few rounds. So the same daemons gather the confirmations of one return after another.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import type { Peer } from '../../peers/peer.ts'
import { turnDelayMs } from './turns.ts'

/** The mean delay of the first round, in which the returning member opens its other links. */
const DELAY_MS = 1_000
const ENOUGH_ROUNDS = 3
/** A peer with at most this many links is taken for a spoke, and this daemon for its hub. */
const SPOKE_LINKS_MAX = 2

export class ReconnectRound {
  readonly #engine: EngineContext
  /** When to decide on the planned round; Infinity if there is none. All times are monotonic. */
  #dueAt = Infinity
  #turnAt = Infinity
  #lastDecidedAt = -Infinity
  #joinedRoundCount = 0

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  get dueAt(): number {
    return this.#dueAt
  }

  plan(mono: number): void {
    const { random, settings, members } = this.#engine.options
    const earliest = this.#lastDecidedAt + settings.expiry.purgeInterval
    this.#dueAt = Math.max(mono + DELAY_MS * (0.5 + random.float()), earliest)
    this.#turnAt = Math.max(mono + DELAY_MS, earliest) + turnDelayMs(members, 1)
    this.#joinedRoundCount = 0
  }

  cancel(): void {
    this.#dueAt = Infinity
  }

  onJoinedRemoteRound(): void {
    this.#joinedRoundCount++
  }

  /** Whether to run the planned round now. True at most once for each plan. */
  takeTurn(mono: number): boolean {
    if (mono < this.#dueAt) return false
    const isHub = [...this.#engine.peers.values()].some(isSpoke)
    if (!isHub && mono < this.#turnAt) {
      this.#dueAt = this.#turnAt
      return false
    }
    this.#dueAt = Infinity
    this.#lastDecidedAt = mono
    return isHub || this.#joinedRoundCount < ENOUGH_ROUNDS
  }
}

function isSpoke({ isLeaf, neighbourNonces: { size } }: Peer): boolean {
  return isLeaf || (size > 0 && size <= SPOKE_LINKS_MAX)
}
