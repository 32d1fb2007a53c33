/** WAIT: how many other daemons have on their disks what a client wrote. */
import type { Dot } from '../../core/items/item.ts'
import { AWAITED_DOTS_MAX } from '../../core/convergence/write-confirmations.ts'
import type { CoreQueryPort } from '../db/port.ts'

/** The timeout of one query to the core. A longer WAIT repeats the query. */
const ASKED_MS_MAX = 60_000
/** Time between two queries. Peers that are behind respond at once, and a query for all writes costs a commit. */
const ASK_AGAIN_MS = 500

export class ReplicaAcks {
  #dots: Dot[] = []
  #removedDots: Dot[] = []
  /** Whether the mutations are too many to ask for each, or not known. Peers are asked for everything instead. */
  #isOverflowed = false
  /** Peers that are known to have all the client's writes. */
  readonly #peers = new Set<string>()

  /** How many peers are known to have all the client's writes, without asking. */
  get ackedPeerCount(): number {
    return this.#peers.size
  }

  /** Records mutations of the client, and the items that they replaced. */
  recordWrites(dots: readonly Dot[], removedDots: readonly Dot[]): void {
    if (dots.length === 0) return
    this.#peers.clear()
    if (this.#isOverflowed) return
    const count = this.#dots.length + this.#removedDots.length + dots.length + removedDots.length
    this.#isOverflowed = count > AWAITED_DOTS_MAX
    if (this.#isOverflowed) {
      this.#dots = []
      this.#removedDots = []
    } else {
      this.#dots.push(...dots)
      this.#removedDots.push(...removedDots)
    }
  }

  /** Records that the client has made mutations whose dots are not known. */
  recordWritesWithUnknownDots(): void {
    this.#peers.clear()
    this.#isOverflowed = true
  }

  /** Resolves when so many peers have the writes, or when the time is over. `isOver` ends it early. */
  async waitFor(
    core: CoreQueryPort,
    wanted: number,
    withinMs: number,
    isOver: () => boolean,
  ): Promise<number> {
    const by = performance.now() + withinMs
    for (;;) {
      const left = Math.max(0, Math.min(by - performance.now(), ASKED_MS_MAX))
      if (this.#peers.size < wanted) {
        const ask = this.#isOverflowed
          ? findCaughtUpPeers(core, wanted, left)
          : this.#findPeersWithWrites(core, wanted, left)
        for (const peer of await ask) this.#peers.add(peer)
      }
      const rest = by - performance.now()
      if (this.#peers.size >= wanted || rest <= 0 || isOver()) return this.#peers.size
      await new Promise((resolve) => setTimeout(resolve, Math.min(rest, ASK_AGAIN_MS)))
    }
  }

  async #findPeersWithWrites(
    core: CoreQueryPort,
    wantedCount: number,
    withinMs: number,
  ): Promise<string[]> {
    const target = { dots: this.#dots, gone: this.#removedDots }
    return (await core.submitQuery({ type: 'confirm', target, peers: wantedCount, withinMs })).peers
  }
}

/** Daemons that have everything that this one had when it was asked. If its neighbours are too few, the fleet is asked. */
async function findCaughtUpPeers(
  core: CoreQueryPort,
  wanted: number,
  withinMs: number,
): Promise<string[]> {
  const { result } = await core.submitQuery({ type: 'converged', withinMs })
  const near = result.peers
    .filter(({ there }) => there.standing === 'has-all')
    .map(({ peer }) => peer)
  if (near.length >= wanted || near.length === 0) return near
  const leftMs = Math.max(0, withinMs - result.durationMs)
  const { result: fleet } = await core.submitQuery({ type: 'fleetConverged', withinMs: leftMs })
  // The first one is this daemon.
  return fleet.converged ? fleet.members.slice(1) : near
}
