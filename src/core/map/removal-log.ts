/**
 * The removal log: the keys that recent deletes changed, indexed by the dot of the delete.
 *
 * A delete leaves no item, so its dot alone does not tell which key it changed. While the delete is
 * in this log, the response to a pull includes that key, and the requesting peer removes the items
 * in the same round trip. The log is bounded and not persisted. On a miss, range-based set
 * reconciliation finds the key instead. Only deletes are logged: a put is an item, which identifies
 * its key for as long as it is stored.
 */
import type { ActorId } from '../dots/bytes.ts'
import { compareDots } from '../items/item.ts'
import type { Dot } from '../items/item.ts'

/** About 300 bytes per entry, so at most about 20 MiB. Beyond that the oldest are evicted. */
const REMOVALS_MAX = 65_536
/** Approximate memory of an entry, excluding its key. */
const REMOVAL_BYTES = 300
/**
 * The fraction of a full log to evict at once, because each eviction shifts the remaining entries.
 */
const EVICTED_SHARE = 1 / 16

export interface Removal extends Dot {
  /** The dot of the removed item. The inherited `actor` and `counter` are the dot of the delete. */
  removed: Dot
  key: string
}

type RemovalsByItemDot = Map<ActorId, Map<number, Removal>>

export class RemovalLog {
  /** Entries by the delete's actor, sorted by counter. Nearly all arrive in this order. */
  readonly #byActor = new Map<ActorId, Removal[]>()
  /** For each log entry, in order of arrival, the actor that made the delete. */
  readonly #actorsByArrival: ActorId[] = []
  /** An index by the removed item's dot. Built lazily, because only set reconciliation needs it. */
  #byItemDot: RemovalsByItemDot | undefined
  readonly #bytesMax: () => number
  #bytes = 0

  /** @param bytesMax returns the current size limit of the log */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(removal: Removal): void {
    let ofActor = this.#byActor.get(removal.actor)
    if (ofActor === undefined) this.#byActor.set(removal.actor, (ofActor = []))
    const at = countWhile(ofActor, (one) => compareRemovals(one, removal) < 0)
    if (at === ofActor.length) ofActor.push(removal)
    else if (compareRemovals(ofActor[at]!, removal) === 0) return
    else ofActor.splice(at, 0, removal)
    this.#actorsByArrival.push(removal.actor)
    if (this.#byItemDot !== undefined) indexRemoval(this.#byItemDot, removal)
    this.#bytes += estimateRemovalBytes(removal)
    const bytesMax = Math.max(0, this.#bytesMax())
    while (this.#actorsByArrival.length > REMOVALS_MAX || this.#bytes > bytesMax) {
      this.#evict(Math.ceil(this.#actorsByArrival.length * EVICTED_SHARE))
    }
  }

  clear(): void {
    this.#evict(this.#actorsByArrival.length)
  }

  /**
   * Evicts `count` entries. If an actor made n of the `count` oldest, its n lowest counters go.
   * Those are its oldest entries, unless its deletes arrived out of order.
   */
  #evict(count: number): void {
    const counts = new Map<ActorId, number>()
    for (const actor of this.#actorsByArrival.splice(0, count)) {
      counts.set(actor, (counts.get(actor) ?? 0) + 1)
    }
    for (const [actor, oldest] of counts) {
      const ofActor = this.#byActor.get(actor)!
      for (const removal of ofActor.splice(0, oldest)) this.#bytes -= estimateRemovalBytes(removal)
      if (ofActor.length === 0) this.#byActor.delete(actor)
    }
    this.#byItemDot = undefined
  }

  /** The dot of the delete that removed an item, if it is still in the log. */
  findDeleteOfItem(itemDot: Dot): Dot | undefined {
    if (this.#byItemDot === undefined) {
      this.#byItemDot = new Map()
      for (const ofActor of this.#byActor.values()) {
        for (const removal of ofActor) indexRemoval(this.#byItemDot, removal)
      }
    }
    return this.#byItemDot.get(itemDot.actor)?.get(itemDot.counter)
  }

  /** The number of removals that `inRange` would yield. */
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

function indexRemoval(byRemoved: RemovalsByItemDot, removal: Removal): void {
  const { actor, counter } = removal.removed
  let ofActor = byRemoved.get(actor)
  if (ofActor === undefined) byRemoved.set(actor, (ofActor = new Map()))
  ofActor.set(counter, removal)
}

function compareRemovals(a: Removal, b: Removal): number {
  return a.counter - b.counter || compareDots(a.removed, b.removed)
}

/** Length of the prefix that satisfies `isBefore`. A binary search that probes the end first. */
function countWhile(sorted: readonly Removal[], isBefore: (one: Removal) => boolean): number {
  let low = 0
  let high = sorted.length
  for (let at = high - 1; low < high; at = (low + high) >>> 1) {
    if (isBefore(sorted[at]!)) low = at + 1
    else high = at
  }
  return low
}

function estimateRemovalBytes({ key }: Removal): number {
  return REMOVAL_BYTES + key.length
}
