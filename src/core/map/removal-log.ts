/**
 * The removal log: which keys the latest deletes changed, by the dot of the delete.
 *
 * A delete leaves no item, so a dead dot alone does not say which key it emptied. While the log remembers the delete, a
 * pull names the key together with the dead dot, and the asker can remove the items in the same round trip. The log is
 * limited, and empty at the start. If it has forgotten the delete, the range step of repair finds the key instead. Only
 * deletes are logged: a put that removed something is an item itself, and names its key while it is held.
 */
import type { ActorId } from '../dots/bytes.ts'
import { compareDots } from './item.ts'
import type { Dot } from './item.ts'

/** About 300 bytes each: at most some 20 MiB. Above that the oldest are forgotten. */
const REMOVALS_MAX = 65_536
/** What a removal takes in memory besides its key, about. */
const REMOVAL_BYTES = 300
/** The share of a full log that is forgotten at a time, because forgetting moves all the rest. */
const FORGOTTEN_SHARE = 1 / 16

export interface Removal extends Dot {
  /** `actor` and `counter` name the mutation. This is what it removed. */
  removed: Dot
  key: string
}

type ByRemoved = Map<ActorId, Map<number, Removal>>

export class RemovalLog {
  /** By the actor of the mutation, ascending. Nearly all arrive in this order. */
  readonly #byActor = new Map<ActorId, Removal[]>()
  /** The actor of each removal, the oldest first. */
  readonly #arrivals: ActorId[] = []
  /** By the actor and the counter of what was removed. Only the range step needs it, so it is made on demand. */
  #byRemoved: ByRemoved | undefined
  readonly #bytesMax: () => number
  #bytes = 0

  /** @param bytesMax what the log may take now, if that is less than usual */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(removal: Removal): void {
    let ofActor = this.#byActor.get(removal.actor)
    if (ofActor === undefined) this.#byActor.set(removal.actor, (ofActor = []))
    const at = countWhile(ofActor, (one) => compare(one, removal) < 0)
    if (at === ofActor.length) ofActor.push(removal)
    else if (compare(ofActor[at]!, removal) === 0) return
    else ofActor.splice(at, 0, removal)
    this.#arrivals.push(removal.actor)
    if (this.#byRemoved !== undefined) index(this.#byRemoved, removal)
    this.#bytes += sizeOf(removal)
    const bytesMax = Math.max(0, this.#bytesMax())
    while (this.#arrivals.length > REMOVALS_MAX || this.#bytes > bytesMax) {
      this.#forget(Math.ceil(this.#arrivals.length * FORGOTTEN_SHARE))
    }
  }

  clear(): void {
    this.#forget(this.#arrivals.length)
  }

  /** An actor loses its removals with the lowest counters, even if those arrived late. */
  #forget(count: number): void {
    const counts = new Map<ActorId, number>()
    for (const actor of this.#arrivals.splice(0, count)) {
      counts.set(actor, (counts.get(actor) ?? 0) + 1)
    }
    for (const [actor, oldest] of counts) {
      const ofActor = this.#byActor.get(actor)!
      for (const removal of ofActor.splice(0, oldest)) this.#bytes -= sizeOf(removal)
      if (ofActor.length === 0) this.#byActor.delete(actor)
    }
    this.#byRemoved = undefined
  }

  /** The delete that removed an item, if it is remembered. */
  of(removed: Dot): Dot | undefined {
    if (this.#byRemoved === undefined) {
      this.#byRemoved = new Map()
      for (const ofActor of this.#byActor.values()) {
        for (const removal of ofActor) index(this.#byRemoved, removal)
      }
    }
    return this.#byRemoved.get(removed.actor)?.get(removed.counter)
  }

  /** How many `inRange` yields. */
  countInRange(actor: ActorId, from: number, to: number): number {
    const ofActor = this.#byActor.get(actor) ?? []
    const upTo = (last: number): number => countWhile(ofActor, ({ counter }) => counter <= last)
    return upTo(to) - upTo(from - 1)
  }

  /** Removals by mutations of `actor` with counters in [from, to], ascending. */
  *inRange(actor: ActorId, from: number, to: number): Generator<Removal> {
    const ofActor = this.#byActor.get(actor) ?? []
    let at = countWhile(ofActor, ({ counter }) => counter < from)
    for (; at < ofActor.length && ofActor[at]!.counter <= to; at++) yield ofActor[at]!
  }
}

function index(byRemoved: ByRemoved, removal: Removal): void {
  const { actor, counter } = removal.removed
  let ofActor = byRemoved.get(actor)
  if (ofActor === undefined) byRemoved.set(actor, (ofActor = new Map()))
  ofActor.set(counter, removal)
}

function compare(a: Removal, b: Removal): number {
  return a.counter - b.counter || compareDots(a.removed, b.removed)
}

/** A binary search that looks at the end first. */
function countWhile(sorted: readonly Removal[], isBefore: (one: Removal) => boolean): number {
  let low = 0
  let high = sorted.length
  for (let at = high - 1; low < high; at = (low + high) >>> 1) {
    if (isBefore(sorted[at]!)) low = at + 1
    else high = at
  }
  return low
}

function sizeOf({ key }: Removal): number {
  return REMOVAL_BYTES + key.length
}
