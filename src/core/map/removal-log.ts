/**
 * The removal log: which keys the latest deletes changed, by the dot of the delete.
 *
 * A delete leaves no item, so a dead dot alone does not say which key it emptied. While the log remembers the delete, a
 * pull names the key together with the dead dot, and the asker can remove the items in the same round trip. The log is
 * limited, and empty at the start. If it has forgotten the delete, the range step of repair finds the key instead. Only
 * deletes are logged: a put that removed something is an item itself, and names its key while it is held.
 */
import type { ActorId } from '../dots/bytes.ts'
import { RangeIndex } from './range-index.ts'
import { compareDots } from './item.ts'
import type { Dot } from './item.ts'

/** About 300 bytes each: at most some 20 MiB. Above that the oldest are forgotten. */
const REMOVALS_MAX = 65_536
/** What one takes in memory besides its key, about. */
const REMOVAL_BYTES = 300

export interface Removal extends Dot {
  /** `actor` and `counter` name the mutation. This is what it removed. */
  removed: Dot
  key: string
}

export class RemovalLog {
  readonly #byMutation = new RangeIndex<Removal>({
    compare: (a, b) => compareDots(a, b) || compareDots(a.removed, b.removed),
  })
  /** By the actor and the counter of what was removed. */
  readonly #byRemoved = new Map<ActorId, Map<number, Removal>>()
  /** A queue that begins at `#first`. A Set would search past all its deleted entries for each new one. */
  #oldestFirst: (Removal | undefined)[] = []
  #first = 0
  readonly #bytesMax: () => number
  #bytes = 0

  /** @param bytesMax what it may take now, if that is less than usual */
  constructor(bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
  }

  add(removal: Removal): void {
    if (!this.#byMutation.insert(removal)) return
    this.#oldestFirst.push(removal)
    const { actor, counter } = removal.removed
    const ofActor = this.#byRemoved.get(actor) ?? new Map<number, Removal>()
    if (ofActor.size === 0) this.#byRemoved.set(actor, ofActor)
    ofActor.set(counter, removal)
    this.#bytes += sizeOf(removal)
    const bytesMax = Math.max(0, this.#bytesMax())
    while (this.#byMutation.size > REMOVALS_MAX || this.#bytes > bytesMax) this.#forgetOldest()
  }

  clear(): void {
    while (this.#byMutation.size > 0) this.#forgetOldest()
  }

  #forgetOldest(): void {
    const oldest = this.#oldestFirst[this.#first]!
    this.#oldestFirst[this.#first++] = undefined
    this.#bytes -= sizeOf(oldest)
    this.#byMutation.delete(oldest)
    const { actor, counter } = oldest.removed
    const ofActor = this.#byRemoved.get(actor)
    if (ofActor?.get(counter) === oldest) ofActor.delete(counter)
    if (ofActor?.size === 0) this.#byRemoved.delete(actor)
    if (this.#first < REMOVALS_MAX) return
    this.#oldestFirst = this.#oldestFirst.slice(this.#first)
    this.#first = 0
  }

  /** The delete that removed an item, if it is remembered. */
  of(removed: Dot): Dot | undefined {
    return this.#byRemoved.get(removed.actor)?.get(removed.counter)
  }

  /** Removals by mutations of `actor` with counters in [from, to], ascending. */
  *inRange(actor: ActorId, from: number, to: number): Generator<Removal> {
    const start = { actor, counter: from }
    for (const removal of this.#byMutation.from((entry) => compareDots(entry, start))) {
      if (removal.actor !== actor || removal.counter > to) return
      yield removal
    }
  }
}

function sizeOf({ key }: Removal): number {
  return REMOVAL_BYTES + key.length
}
