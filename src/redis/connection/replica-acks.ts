/** WAIT: how many other daemons have on their disks what a client wrote. */
import type { Dot } from '../../core/map/item.ts'
import { AWAITED_DOTS_MAX } from '../../core/convergence/write-confirmations.ts'
import type { Questions } from '../db/port.ts'

/** The timeout of one query to the core. A longer WAIT repeats the query. */
const ASKED_MS_MAX = 60_000
/** Time between two queries. Peers that are behind respond at once, and a query for all writes costs a commit. */
const ASK_AGAIN_MS = 500

export class ReplicaAcks {
  #dots: Dot[] = []
  #gone: Dot[] = []
  /** Whether the mutations are too many to ask for each, or not known. Peers are asked for everything instead. */
  #isOverflowed = false
  /** Peers that are known to have all the client's writes. */
  readonly #peers = new Set<string>()

  /** How many peers are known to have all the client's writes, without asking. */
  get known(): number {
    return this.#peers.size
  }

  /** Records mutations of the client, and the items that they replaced. */
  add(dots: readonly Dot[], gone: readonly Dot[]): void {
    if (dots.length === 0) return
    this.#peers.clear()
    if (this.#isOverflowed) return
    const count = this.#dots.length + this.#gone.length + dots.length + gone.length
    this.#isOverflowed = count > AWAITED_DOTS_MAX
    if (this.#isOverflowed) {
      this.#dots = []
      this.#gone = []
    } else {
      this.#dots.push(...dots)
      this.#gone.push(...gone)
    }
  }

  /** Records that the client has made mutations whose dots are not known. */
  addUntrackedWrites(): void {
    this.#peers.clear()
    this.#isOverflowed = true
  }

  /** Resolves when so many peers have the writes, or when the time is over. `isOver` ends it early. */
  async waitFor(
    map: Questions,
    wanted: number,
    withinMs: number,
    isOver: () => boolean,
  ): Promise<number> {
    const by = performance.now() + withinMs
    for (;;) {
      const left = Math.max(0, Math.min(by - performance.now(), ASKED_MS_MAX))
      if (this.#peers.size < wanted) {
        const ask = this.#isOverflowed
          ? findCaughtUpPeers(map, wanted, left)
          : this.#confirmDots(map, wanted, left)
        for (const peer of await ask) this.#peers.add(peer)
      }
      const rest = by - performance.now()
      if (this.#peers.size >= wanted || rest <= 0 || isOver()) return this.#peers.size
      await new Promise((resolve) => setTimeout(resolve, Math.min(rest, ASK_AGAIN_MS)))
    }
  }

  async #confirmDots(map: Questions, peers: number, withinMs: number): Promise<string[]> {
    const target = { dots: this.#dots, gone: this.#gone }
    return (await map.submitQuery({ type: 'confirm', target, peers, withinMs })).peers
  }
}

/** Daemons that have everything that this one had when it was asked. If its neighbours are too few, the fleet is asked. */
async function findCaughtUpPeers(
  map: Questions,
  wanted: number,
  withinMs: number,
): Promise<string[]> {
  const { result } = await map.submitQuery({ type: 'converged', withinMs })
  const near = result.peers
    .filter(({ there }) => there.standing === 'has-all')
    .map(({ peer }) => peer)
  if (near.length >= wanted || near.length === 0) return near
  const leftMs = Math.max(0, withinMs - result.durationMs)
  const { result: fleet } = await map.submitQuery({ type: 'fleetConverged', withinMs: leftMs })
  // The first one is this daemon.
  return fleet.converged ? fleet.members.slice(1) : near
}
