/**
 * A value travels with the context of its key (R3 removals-last). For most keys that is the
 * responder's snapshot. A *key context* adds further dots for some keys:
 * - those of a record of the responder's own unfinished pulls (`map/unfinished-pulls.ts`);
 * - for an item that is later than the snapshot, those that the responder has seen since.
 *
 * The initiator keeps each context as a record of its own.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import { decodeContext, dotToRange, encodeContext, groupRangesByActor } from '../../dots/codec.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Change } from '../../map/change.ts'
import type { Dot } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { PULLS_MAX, UnfinishedPull } from '../../map/unfinished-pulls.ts'
import type { KeyContext as WireKeyContext } from '../../wire/messages.ts'
import type { KeyState } from '../key-state.ts'

/** Bounds the key contexts of one message. A context that does not fit is left out. */
const ENCODED_BYTES_MAX = 256 * 1024

/**
 * Encodes the key contexts for a message that sends `dots`.
 *
 * @param changedActors those that have changed since the snapshot, if an item may be later than that.
 * Their dots come first. If they do not fit, nothing is sent.
 */
export function encodeKeyContexts(
  replica: Replica,
  dots: DotsByActor,
  changedActors?: Iterable<ActorId>,
): WireKeyContext[] {
  const encoded: WireKeyContext[] = []
  let room = ENCODED_BYTES_MAX
  const tryAdd = (seen: DotsByActor, witnesses: DotsByActor): boolean => {
    const wire = { seen: encodeContext(seen), witnesses: encodeContext(witnesses) }
    let bytes = 0
    for (const one of [...wire.seen, ...wire.witnesses])
      bytes += one.actor.length + one.intervals.length
    if (bytes > room || encoded.length === PULLS_MAX) return false
    room -= bytes
    encoded.push(wire)
    return true
  }
  if (changedActors !== undefined) {
    const advanced = Array.from(changedActors, (one) => [one, replica.context.get(one)] as const)
    if (!tryAdd(new Map(advanced), dots)) return []
  }
  for (const { seen, witnesses } of replica.unfinishedPulls.findKeyContexts(replica, dots))
    tryAdd(seen, witnesses)
  return encoded
}

/** Returns undefined if a context is malformed. */
export function decodeKeyContexts(wire: readonly WireKeyContext[]): KeyContext[] | undefined {
  const contexts: KeyContext[] = []
  for (const one of wire) {
    const [seen, witnesses] = [decodeContext(one.seen), decodeContext(one.witnesses)]
    if (seen === undefined || witnesses === undefined) return undefined
    contexts.push(new KeyContext(witnesses).addSeen(seen))
  }
  return contexts
}

/** A context that the responder has sent, and the record in which the initiator keeps it. */
export class KeyContext {
  readonly record = new UnfinishedPull()
  /** The context holds for the keys of the items with these dots, or for all keys if undefined. */
  readonly #witnesses: DotsByActor | undefined
  /** The dots that `record` gets with the next items, because it changes only within a commit. */
  readonly #unrecorded = new Map<ActorId, Intervals>()

  constructor(witnesses?: DotsByActor) {
    this.#witnesses = witnesses
  }

  addSeen(seen: Iterable<[ActorId, Intervals]>): this {
    for (const [actor, dots] of seen) this.#unrecorded.set(actor, dots)
    return this
  }

  /**
   * Call it before the items of a message are added.
   *
   * @param delivered the dots that the message delivers or reports as dead
   * @param isPlausible whether an actor's dots may be believed. A corrupt counter would make values
   * look replaced that the responder never had (R15 far-range).
   */
  recordDelivery(
    change: Change,
    states: readonly KeyState[],
    delivered: DotsByActor,
    isPlausible: (actor: ActorId, dots: Intervals) => boolean,
  ): void {
    for (const [actor, seen] of this.#unrecorded) {
      if (!isPlausible(actor, seen)) continue
      this.record.addDots('seen', actor, seen)
      this.#unrecorded.delete(actor)
    }
    const witnesses = [...this.#findWitnesses(states, delivered)].filter(
      ([actor, dots]) => dots.length > 0 && !this.#unrecorded.has(actor),
    )
    if (witnesses.length > 0)
      change.replica.unfinishedPulls.addChunk(change, this.record, new Map(witnesses))
  }

  #findWitnesses(states: readonly KeyState[], delivered: DotsByActor): DotsByActor {
    // Siblings and logged removals bring items ahead of their ranges.
    const ahead = states.filter(
      (state) => state.held.length + state.logged.length > 1 && this.#holdsFor(state),
    )
    const found = groupRangesByActor(ahead.flatMap(({ items }) => items.map(dotToRange)))
    for (const [actor, dots] of delivered) {
      const named = this.#witnesses && intervalsOfActor(this.#witnesses, actor)
      const own = named === undefined ? dots : intervals.intersect(dots, named)
      found.set(actor, intervals.union(intervalsOfActor(found, actor), own))
    }
    return found
  }

  #holdsFor({ held }: KeyState): boolean {
    const witnesses = this.#witnesses
    return (
      witnesses === undefined ||
      held.some(({ actor, counter }) =>
        intervals.covers(intervalsOfActor(witnesses, actor), counter),
      )
    )
  }

  /** Whether a local item of the state's key, which the state does not list, was replaced. */
  showsReplaced({ actor, counter }: Dot, state: KeyState): boolean {
    return this.record.all.seen.covers(actor, counter) && this.#holdsFor(state)
  }
}
