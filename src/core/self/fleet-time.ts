/**
 * The time from which a relative TTL counts. A deadline by a slow clock would have passed already on
 * the other machines, so it counts from the fleet's time if that is later. That only keeps a key longer.
 */
import type { Now } from '../base/now.ts'

/** A smaller difference is noise, and would make a TTL read back longer than it was written. */
const NOISE_MS = 250

export class FleetTime {
  readonly #earliest: number | undefined
  readonly #skewMs: number
  readonly #isLeaf: boolean
  /** For each linked member, its wall time minus the local monotonic time, which no step of the local clock changes. */
  readonly #offsets = new Map<string, number>()

  /** @param earliest see `EngineOptions.earliestWall` */
  constructor(earliest: number | undefined, skewMs: number, isLeaf: boolean) {
    this.#earliest = earliest
    this.#skewMs = skewMs
    this.#isLeaf = isLeaf
  }

  recordMember(peer: string, wall: number, { mono }: Now): void {
    this.#offsets.set(peer, wall - mono)
  }

  removePeer(peer: string): void {
    this.#offsets.delete(peer)
  }

  /** Whether members are linked, and the clock of none is ahead by more than the tolerated skew. */
  isNoMemberAhead({ wall, mono }: Now): boolean {
    const offsets = [...this.#offsets.values()]
    return offsets.length > 0 && offsets.every((offset) => mono + offset <= wall + this.#skewMs)
  }

  /** Undefined if no known clock is set. */
  ttlStart({ wall, mono }: Now): number | undefined {
    const earliest = this.#earliest
    if (earliest === undefined) return wall
    const clocks = Array.from(this.#offsets.values(), (offset) => Math.floor(mono + offset))
    const set = clocks.filter((clock) => clock >= earliest)
    if (wall >= earliest && (!this.#isLeaf || set.length === 0)) set.push(wall)
    if (set.length === 0) return undefined
    set.sort((a, b) => a - b)
    // In a tie, as of two members, nobody knows which half is right.
    const median = Math.min(set[set.length >> 1]!, set[(set.length - 1) >> 1]! + this.#skewMs)
    return median - wall > NOISE_MS ? median : wall
  }
}
