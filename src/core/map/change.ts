/**
 * A change: everything that one commit does to the replica, calculated before it is written to the disk.
 *
 * It is a view of the replica in which later steps see the earlier ones. So many mutations, deltas and chunks share one
 * atomic batch. The replica itself does not change until the batch is in the store; then `apply` changes it. After a failed
 * commit nothing has to be undone.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { intervalsIn } from '../dots/context.ts'
import { GrowingDots } from '../dots/growing-set.ts'
import * as intervals from '../dots/intervals.ts'
import { invariant } from '../invariant.ts'
import { CellChanges, renewedIn } from '../data-types/hooks/cell-changes.ts'
import { isPlainString } from '../data-types/hooks/item-rules.ts'
import type { Intervals } from '../dots/intervals.ts'
import { isOfFormat2, sizeOf, winnerFirst } from './item.ts'
import type { Dot, Format, Item } from './item.ts'
import type { Removal } from './removal-log.ts'
import type { Replica } from './replica.ts'
import { addLast, inWriteOrder } from './write-order.ts'
import type { CellMutation } from './write-order.ts'
import { TentativeChange } from './tentative-log.ts'
import { WatermarkChange } from '../order/watermark-change.ts'
import { gather, rangeOf } from '../dots/codec.ts'

export class Change {
  readonly replica: Replica
  /** Wall clock, milliseconds. */
  readonly wall: number
  readonly added = new Set<Item>()
  readonly removed = new Set<Item>()
  /** Who has removed an item, where that is known (E17): a command, here or elsewhere, or the garbage collection of a peer. */
  readonly removers = new Map<Item, 'command' | 'collector'>()
  readonly #seen = new GrowingDots()
  /** Dots that are dead only because a peer said so. */
  readonly hearsay = new GrowingDots()
  readonly cells: CellChanges
  readonly watermarks: WatermarkChange
  readonly tentative: TentativeChange
  /** Dead dots that leave the context. */
  #forgotten: Map<ActorId, Intervals> | undefined
  readonly #addedByKey = new Map<string, Item[]>()
  readonly #addedByDot = new Map<ActorId, Map<number, Item>>()
  readonly #removals: Removal[] = []
  readonly #deletes: CellMutation[] = []
  #mutations: readonly CellMutation[] | undefined
  readonly #dropped = new Set<Item>()
  readonly #readmitted = new Set<Item>()
  readonly #purged = new Set<Item>()
  #growth = 0
  #hasFormat2 = false
  #touched = false
  #forgetsDeadDots = false
  /** Memory was found for a whole write or pull. */
  #hasRoom = false
  /** The change has accepted another content of a dot that the map holds (R14). */
  #hasOtherContents = false
  #seenAfter: ReadonlyMap<ActorId, Intervals> | undefined
  #renewed: ReadonlySet<string> | undefined

  constructor(replica: Replica, wall = 0) {
    this.replica = replica
    this.wall = wall
    this.tentative = new TentativeChange(replica.tentative)
    this.cells = new CellChanges(replica)
    this.watermarks = new WatermarkChange(replica.watermarks, this)
  }

  /** Approximate memory of the held items after this change. */
  get bytes(): number {
    return this.replica.bytes + this.#growth
  }

  get empty(): boolean {
    const { added, removed } = this
    return !this.#touched && added.size === 0 && removed.size === 0 && this.#seen.size === 0
  }

  /** An item of a peer can arrive before the message that the fleet has switched. */
  get format(): Format {
    return this.#hasFormat2 ? 2 : this.replica.format
  }

  /** Asks for a batch although the map does not change: every batch has the meta record of the replica. */
  forceCommit(): void {
    this.#touched = true
  }

  covers(actor: ActorId, counter: number): boolean {
    return this.#seen.covers(actor, counter) || this.replica.context.covers(actor, counter)
  }

  /** Greatest counter seen of an actor; 0 if there is none. */
  head(actor: ActorId): number {
    const before = intervals.head(this.replica.context.get(actor))
    return Math.max(before, this.#seen.head(actor))
  }

  held(actor: ActorId, counter: number): Item | undefined {
    const added = this.#addedByDot.get(actor)?.get(counter)
    if (added !== undefined) return added
    const item = this.replica.held(actor, counter)
    return item !== undefined && !this.removed.has(item) ? item : undefined
  }

  /** Held items of a key after this change, the winner first. */
  siblings(key: string): Item[] {
    const before = this.replica.findSiblings(key)
    const added = this.#addedByKey.get(key)
    if (added === undefined && this.removed.size === 0) return before
    const kept = before.length === 0 ? before : before.filter((item) => !this.removed.has(item))
    if (added === undefined) return kept
    return kept.length === 0 && added.length <= 1
      ? [...added]
      : [...kept, ...added].sort(winnerFirst)
  }

  /** Whether memory has room for an item of a peer: see `MemoryBound.admits`. */
  admits(item: Item, replaced: () => readonly Item[], replaceable = replaced): boolean {
    if (this.isBeyondCeiling(item)) return false
    return this.#hasRoom || this.replica.memory.admits(this, item, replaced, replaceable)
  }

  /** Whether a named map must skip an item of a peer in any case (N4). */
  isBeyondCeiling(item: Item): boolean {
    const { replica } = this
    if (!replica.memory.isConfined) return false
    const siblings = replica.siblingCount(item.key) + (this.#addedByKey.get(item.key)?.length ?? 0)
    return replica.memory.isBeyondCeiling(this, item, siblings)
  }

  /** `take` adds items of a peer that belong together. If they fit as a whole, none is skipped for the order in which they come. */
  admitTogether(items: readonly Item[], replaced: () => readonly Item[], take: () => void): void {
    const unseen = items.filter(({ actor, counter }) => !this.covers(actor, counter))
    this.#hasRoom = this.replica.memory.takesAll(this, unseen, replaced)
    take()
    this.#hasRoom = false
  }

  /** Marks dots as seen. This alone removes nothing (R3). */
  markSeen(actor: ActorId, from: number, to = from): void {
    this.#seen.addRange(actor, from, to)
  }

  /** The actors whose dots this change has marked so far. */
  seenActors(): Iterable<ActorId> {
    return this.#seen.actors()
  }

  /** Everything seen of the actors whose dots this change has marked. Call it when nothing more is added. */
  get seenAfter(): ReadonlyMap<ActorId, Intervals> {
    return (this.#seenAfter ??= this.#forgetsDeadDots ? this.#heldDots() : this.#changedDots())
  }

  #changedDots(): Map<ActorId, Intervals> {
    const { context } = this.replica
    const after = new Map(
      Array.from(this.#seen, ([actor, seen]) => [actor, intervals.union(context.get(actor), seen)]),
    )
    if (this.#forgotten === undefined) return after
    // Held implies seen, and a dead dot can have got another content (R14).
    const items = [...this.replica.heldOf(this.#forgotten), ...this.added]
    const held = gather(items.filter((item) => !this.removed.has(item)).map(rangeOf))
    for (const [actor, dots] of this.#forgotten) {
      const dead = intervals.subtract(dots, intervalsIn(held, actor))
      after.set(actor, intervals.subtract(after.get(actor) ?? context.get(actor), dead))
    }
    return after
  }

  /** Takes dead dots out of the context, so that peers send their items again (E19). */
  forget(actor: ActorId, dots: Intervals): void {
    this.#forgotten ??= new Map()
    this.#forgotten.set(actor, intervals.union(intervalsIn(this.#forgotten, actor), dots))
    this.#touched = true
    this.watermarks.markUnverified()
  }

  /** Makes the context after this change exactly the dots of the held items, so that peers send all else again (L8). */
  forgetDeadDots(): void {
    this.#forgetsDeadDots = this.#touched = true
    this.watermarks.markUnverified()
  }

  get forgetsDeadDots(): boolean {
    return this.#forgetsDeadDots
  }

  /** The dots of the items after this change. An actor of the context that has none is there too. */
  #heldDots(): Map<ActorId, Intervals> {
    const stay = [...this.replica.fromDot('', 0)].filter((item) => !this.removed.has(item))
    const held = gather([...stay, ...this.added].map(rangeOf))
    for (const [actor] of this.replica.context)
      if (!held.has(actor)) held.set(actor, intervals.EMPTY)
    return held
  }

  /** The dots `from`..`to` that neither the replica nor this change has seen. */
  unseen(actor: ActorId, from: number, to: number): Intervals {
    const rest = intervals.subtract([from, to], this.replica.context.get(actor))
    return this.#seen.missingOf(actor, rest)
  }

  /** Marks dots that are seen but not held, only because a peer says so (R13). */
  addHearsay(actor: ActorId, dots: Intervals): void {
    for (const { from, to } of intervals.rangesOf(dots)) this.hearsay.addRange(actor, from, to)
  }

  /** Adds an item whose dot is not covered, and marks the dot as seen: held implies seen. */
  add(item: Item): void {
    invariant(!this.covers(item.actor, item.counter), 'R3', 'a dot that was seen is added')
    this.#insert(item)
    this.markSeen(item.actor, item.counter)
  }

  #insert(item: Item): void {
    this.added.add(item)
    this.#hasFormat2 ||= isOfFormat2(item)
    this.#growth += sizeOf(item)
    this.cells.add(item)
    const byKey = this.#addedByKey.get(item.key)
    if (byKey === undefined) this.#addedByKey.set(item.key, [item])
    else byKey.push(item)
    let byDot = this.#addedByDot.get(item.actor)
    if (byDot === undefined) this.#addedByDot.set(item.actor, (byDot = new Map()))
    byDot.set(item.counter, item)
  }

  /** Removes a held item. Its dot stays seen; that is what a removal is. */
  remove(item: Item): void {
    if (this.removed.has(item)) return
    this.#growth -= sizeOf(item)
    this.cells.remove(item)
    if (!this.added.delete(item)) {
      this.removed.add(item)
      return
    }
    const byKey = this.#addedByKey.get(item.key)!
    byKey.splice(byKey.indexOf(item), 1)
    this.#addedByDot.get(item.actor)!.delete(item.counter)
  }

  /** Takes back the removal of an item that the replica holds (L7). */
  restore(item: Item): void {
    invariant(this.removed.delete(item), 'L7', 'an item is restored that was not removed')
    this.#growth += sizeOf(item)
    this.cells.add(item)
    this.#dropped.delete(item)
  }

  /** Replaces a held item by another content of the same dot (R14). */
  replace(own: Item, other: Item): void {
    invariant(own.actor === other.actor && own.counter === other.counter, 'R14', 'two dots')
    this.#hasOtherContents = true
    this.remove(own)
    this.#insert(other)
  }

  /** Removes a held item without a known mutation that did so. It can still be told from another content of its dot. */
  drop(item: Item): void {
    this.remove(item)
    this.#dropped.add(item)
  }

  /** Drops an item that has expired, and that readers have not seen since. */
  purge(item: Item): void {
    this.drop(item)
    this.#purged.add(item)
  }

  /** Accepts a content of a dot that was dropped with this or another content (R14). */
  readmit(item: Item): void {
    invariant(this.held(item.actor, item.counter) === undefined, 'R14', 'two contents are held')
    this.#insert(item)
    this.#readmitted.add(item)
  }

  /** Remembers the key of a delete. */
  logRemoval(mutation: Dot, item: Item): void {
    this.#removals.push({
      actor: mutation.actor,
      counter: mutation.counter,
      removed: { actor: item.actor, counter: item.counter },
      key: item.key,
    })
  }

  /** Notes a delete for `mutations`. It may have removed a later value than the one held here. */
  noteDelete({ actor, counter }: Dot, key: string): void {
    this.#deletes.push({ actor, counter, key })
  }

  /** Applies this change to the replica. Only when its batch is in the store. */
  apply(): void {
    this.replica.beforeChange?.(this)
    this.watermarks.apply()
    this.tentative.apply()
    const placed = new Set<Item>()
    for (const item of this.removed) {
      const successor = this.#successorOf(item)
      if (successor === undefined) this.replica.remove(item)
      else {
        this.replica.replace(item, successor)
        placed.add(successor)
      }
    }
    for (const item of this.added) if (!placed.has(item)) this.replica.insert(item)
    this.replica.settle()
    this.cells.applied(this.#removals, this.wall)
    const { seenAfter } = this
    if (this.#forgetsDeadDots || this.#forgotten !== undefined)
      this.replica.context.remove(seenAfter)
    for (const [actor, after] of seenAfter) this.replica.context.grow(actor, after)
    for (const [actor, dots] of this.hearsay) this.replica.hearsay.add(actor, dots)
    for (const item of this.#dropped) this.replica.dropped.add(item)
    for (const item of this.#readmitted) this.replica.dropped.delete(item)
    for (const removal of this.#removals) this.replica.removals.add(removal)
  }

  /** The string that takes the place of another one, if the key has no other item before or after this change. */
  #successorOf(removed: Item): Item | undefined {
    // Its dot may still be that of an item of another key.
    if (this.#hasOtherContents) return undefined
    const added = this.#addedByKey.get(removed.key)
    if (added?.length !== 1 || !isPlainString(removed) || !this.replica.isAlone(removed))
      return undefined
    return isPlainString(added[0]!) ? added[0] : undefined
  }

  /** Cells that were written again, and that read as before. Call it when nothing more is added, and before `apply`. */
  get renewed(): ReadonlySet<string> {
    return (this.#renewed ??= renewedIn(this))
  }

  /** Added items and known deletes in the order of the writes. Call it when `renewed` may be. */
  get mutations(): readonly CellMutation[] {
    return (this.#mutations ??= inWriteOrder(
      [...this.added, ...this.#removals, ...this.#deletes],
      this.replica.context,
    ))
  }

  /**
   * Keys that may read differently after this change, for readers who know of expiries up to
   * `expiredUntil`. They have the order of the writes; removals without a known delete come last.
   * Call it before `apply`.
   */
  keysChanged(expiredUntil = -Infinity): Set<string> {
    const gone = new Set<string>()
    for (const item of this.removed) {
      if (!this.#purged.has(item) && this.cells.isRemovalVisible(item, expiredUntil))
        gone.add(item.key)
    }
    const keys = new Set<string>()
    for (const { key, ms } of this.mutations) {
      if (ms !== undefined || gone.has(key)) addLast(keys, key)
    }
    for (const key of gone) keys.add(key)
    for (const name of this.#renewed ?? []) keys.delete(name)
    return keys
  }
}
