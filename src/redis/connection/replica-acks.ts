/** WAIT: how many other daemons have on their disks what a client wrote. */
import type { Dot } from '../../core/map/item.ts'
import { AWAITED_DOTS_MAX } from '../../core/convergence/write-confirmations.ts'
import type { Questions } from '../db/port.ts'

/** No question to the core takes longer; a longer WAIT asks again. */
const ASKED_MS_MAX = 60_000
/** Time between two questions. Peers that are behind answer at once, and a question for everything is a commit. */
const ASK_AGAIN_MS = 500

export class ReplicaAcks {
  #dots: Dot[] = []
  #gone: Dot[] = []
  /** There were too many mutations to ask for each: peers are asked for everything instead. */
  #isMany = false
  /** Peers that are known to have all of it. */
  readonly #on = new Set<string>()

  /** How many are known to have all of it, without asking. */
  get known(): number {
    return this.#on.size
  }

  /** Mutations of the client, and what they took the place of. */
  add(dots: readonly Dot[], gone: readonly Dot[]): void {
    if (dots.length === 0) return
    this.#on.clear()
    if (this.#isMany) return
    const count = this.#dots.length + this.#gone.length + dots.length + gone.length
    this.#isMany = count > AWAITED_DOTS_MAX
    if (this.#isMany) {
      this.#dots = []
      this.#gone = []
    } else {
      this.#dots.push(...dots)
      this.#gone.push(...gone)
    }
  }

  /** Resolves when so many have it, or when the time is over; `isOver` ends it early. */
  async on(
    map: Questions,
    wanted: number,
    withinMs: number,
    isOver: () => boolean,
  ): Promise<number> {
    const by = performance.now() + withinMs
    for (;;) {
      const left = Math.max(0, Math.min(by - performance.now(), ASKED_MS_MAX))
      if (this.#on.size < wanted) {
        const ask = this.#isMany ? allOn(map, wanted, left) : this.#eachOn(map, wanted, left)
        for (const peer of await ask) this.#on.add(peer)
      }
      const rest = by - performance.now()
      if (this.#on.size >= wanted || rest <= 0 || isOver()) return this.#on.size
      await new Promise((resolve) => setTimeout(resolve, Math.min(rest, ASK_AGAIN_MS)))
    }
  }

  async #eachOn(map: Questions, peers: number, withinMs: number): Promise<string[]> {
    const target = { dots: this.#dots, gone: this.#gone }
    return (await map.ask({ type: 'confirm', target, peers, withinMs })).peers
  }
}

/** Daemons that have everything that this one had when it was asked. If its neighbours are too few, the fleet is asked. */
async function allOn(map: Questions, wanted: number, withinMs: number): Promise<string[]> {
  const { result } = await map.ask({ type: 'converged', withinMs })
  const near = result.peers
    .filter(({ there }) => there.standing === 'has-all')
    .map(({ peer }) => peer)
  if (near.length >= wanted || near.length === 0) return near
  const leftMs = Math.max(0, withinMs - result.durationMs)
  const { result: fleet } = await map.ask({ type: 'fleetConverged', withinMs: leftMs })
  // The first one is this daemon.
  return fleet.converged ? fleet.members.slice(1) : near
}
