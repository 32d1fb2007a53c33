/**
 * How large the map may become, so that the process does not run out of memory.
 *
 * The core cannot see how much memory is in use. The shell measures it, without garbage, and says up to which size the map
 * may grow. Between two measurements the core uses the sizes of items. So a write step can decide by itself, and always
 * decides the same in tests.
 *
 * There are two limits. Above the first, local writes that make the map larger are refused. Deletes still work, and so do
 * writes that replace a value by one that is no larger. Changes of peers were acknowledged elsewhere, and are accepted up
 * to the second limit. Above that, an item of a peer that makes the map larger is skipped. Its dot stays unseen. So the
 * items that it replaces stay here (R5), nothing looks removed, and anti-entropy fetches it when there is room (R19). Removals are
 * always accepted.
 *
 * A leaf can make any item look exempt, or like the replacement of others. So a named map is *confined*: at twice the second limit
 * it accepts no item at all, and each buffer beside it follows its size (N4).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { isExemptFromMemoryLimit } from '../data-types/hooks/item-rules.ts'
import { sizeOf } from './item.ts'
import type { Item } from './item.ts'
import type { Refusal } from './refusal.ts'
import { RequestMemory } from './request-memory.ts'
import { SkippedItems } from './skipped-items.ts'

/** Sizes of the map, as `Replica.bytes` counts them. */
export interface MemoryBounds {
  writes: number
  peers: number
}

/** Called between the steps of a load, with the memory that the next step will take at once. Throws if the map does not fit. */
export type MemoryCheck = (bytesToCome?: number) => void
/** How many items or keys one such step has. */
export const LOAD_STEP_ITEMS = 1024
const READER_BYTES = { least: 2 ** 20, most: 2 ** 26 }

/** A change of the map, with the memory that its items take afterwards. */
interface Sized {
  readonly bytes: number
}

/** The time between two pulls that bring skipped items again, milliseconds. */
const PULL_AGAIN_MS = 5 * 60_000
/** Each log beside the map may take this share of what the map may take. */
const LOG_SHARE = 1 / 16
const NAMED_MAX = 5
/** A limit that has grown by this factor has room for what was skipped. A measurement of the memory moves it by less. */
const RAISED_FACTOR = 1.25
/** The buffers of a confined map are large enough for the usual messages, however small the map is. */
const BUFFER_BYTES_MIN = 1024 * 1024
/** One for each possible member. Every change of a key takes time for each of its siblings. */
const CONFINED_SIBLINGS_MAX = 4096

export class MemoryBound {
  readonly requests = new RequestMemory()
  #bounds: MemoryBounds = { writes: Infinity, peers: Infinity }
  readonly skipped = new SkippedItems()
  /** Monotonic time of the latest pull that brought skipped items again. */
  #pulledAt = -Infinity
  /** The limit for peers when an item was last skipped. */
  #boundWhenFull = Infinity
  /** Whether this is a named map, which leaves may write. */
  isConfined = false
  /** Counts since the start. */
  writesRefused = 0
  itemsLeftOut = 0
  /** By how much the latest refused write would have made the map larger. */
  refusedBytes = 0
  /** Names of the absent members for which expired data waits. */
  waitsFor = (): string[] => []

  set(bounds: MemoryBounds): void {
    this.#bounds = bounds
    if (bounds.peers > RAISED_FACTOR * this.#boundWhenFull) this.skipped.release(Infinity)
  }

  /**
   * Bytes for a log that remembers what was deleted. It grows while the map shrinks, so deletes could use up the memory that
   * they free.
   */
  get logBytes(): number {
    return LOG_SHARE * this.#bounds.writes
  }

  /** What the old values for watches, and those for read views, may take, each. */
  get readerBytes(): number {
    return Math.min(Math.max(this.logBytes, READER_BYTES.least), READER_BYTES.most)
  }

  /** What the context, the inbox or the staged changes of a confined map may take, each. */
  get bufferBytes(): number {
    return this.isConfined ? Math.max(this.#bounds.writes, BUFFER_BYTES_MIN) : Infinity
  }

  /** How much larger local writes may still make a map of this size. */
  room(bytes: number): number {
    return Math.max(0, this.#bounds.writes - bytes)
  }

  /** How large local writes may make the map. */
  get capacity(): number {
    return this.#bounds.writes
  }

  /** How large writes of peers may make the map. */
  get capacityForPeers(): number {
    return this.#bounds.peers
  }

  /** Whether items of peers are skipped now. */
  get leavesOut(): boolean {
    return !this.skipped.isEmpty
  }

  /** Whether items are skipped now, but no expiry records. */
  get leavesOutOnlyValues(): boolean {
    return this.leavesOut && !this.skipped.mayHaveRecords
  }

  /** The refusal of a local write, if it does not fit. `growth`, the exact number, needs a lookup of every key. So it is calculated only near the limit. */
  refusalFor(change: Sized, growthAtMost: number, growth: () => number): Refusal | undefined {
    if (change.bytes + growthAtMost <= this.#bounds.writes) return undefined
    const bytes = growth()
    if (bytes <= 0 || change.bytes + bytes <= this.#bounds.writes) return undefined
    this.writesRefused++
    this.refusedBytes = bytes
    const cause = this.isConfined
      ? 'this map is nearly full, and this write would make it larger: delete keys, or give it more room'
      : 'the memory of this daemon is nearly full, and this write would make the map larger: delete keys, or restart the daemon with more memory'
    const message = `${cause} ("hearsay doctor" says how). Reads, deletes and other writes still work`
    const absent = this.waitsFor().slice(0, NAMED_MAX).join(', ')
    if (absent === '') return { code: 'MEMORY_FULL', message }
    const advice = `Expired keys cannot be freed without ${absent}: bring them back, run "hearsay remove NAME", or set expiry.evict to all`
    return { code: 'MEMORY_FULL', message: `${message}. ${advice}` }
  }

  /**
   * Whether an item of a peer may be accepted. `replaced` are the items that it replaces, and
   * `replaceable` those that a pull may yet show it to replace.
   */
  admits(
    change: Sized,
    item: Item,
    replaced: () => readonly Item[],
    replaceable = replaced,
  ): boolean {
    if (this.#fits(change, sizeOf(item), replaced) || isExemptFromMemoryLimit(item, replaced))
      return true
    const growth = growthBy(sizeOf(item), replaceable)
    const needsRoom = growth > 0 && !isExemptFromMemoryLimit(item, replaceable)
    this.#skip(item, needsRoom ? growth : -Infinity, false)
    return false
  }

  /** Whether a confined map must skip an item of a peer, whatever it is and replaces. `siblings`: how many its key has. */
  isBeyondCeiling(change: Sized, item: Item, siblings: number): boolean {
    const ceiling = 2 * Math.max(this.#bounds.peers, BUFFER_BYTES_MIN)
    if (change.bytes + sizeOf(item) <= ceiling && siblings < CONFINED_SIBLINGS_MAX) return false
    this.#skip(item, this.#bounds.peers - change.bytes + sizeOf(item), true)
    return true
  }

  #skip(item: Item, roomNeeded: number, isAnyKind: boolean): void {
    this.itemsLeftOut++
    this.skipped.add(item, { bytes: sizeOf(item), roomNeeded, isAnyKind }, this.capacity)
    this.#boundWhenFull = this.#bounds.peers
  }

  /** Whether all of these items fit. A no skips nothing yet. */
  takesAll(change: Sized, items: readonly Item[], replaced: () => readonly Item[]): boolean {
    const size = items.reduce((bytes, item) => bytes + sizeOf(item), 0)
    return this.#fits(change, size, replaced)
  }

  #fits(change: Sized, size: number, replaced: () => readonly Item[]): boolean {
    const { peers } = this.#bounds
    if (change.bytes + size <= peers) return true
    const growth = growthBy(size, replaced)
    return growth <= 0 || change.bytes + growth <= peers
  }

  /** Whether a map of this size has room for an item that was skipped. */
  hasRoomForSkipped(bytes: number): boolean {
    return this.leavesOut && this.skipped.roomNeeded <= this.#bounds.peers - bytes
  }

  /** Lets the next pull bring the skipped items for which a map of this size has room. */
  releaseSkipped(bytes: number): void {
    this.skipped.release(this.#bounds.peers - bytes)
  }

  /** Whether a pull is worth its traffic. `omitsSkipped`: the peer honours the list of skipped items. */
  mayPull(bytes: number, mono: number, omitsSkipped: boolean): boolean {
    if (!this.leavesOut || (omitsSkipped && !this.skipped.hasOverflowed)) return true
    const hasRoom = bytes < this.#bounds.writes && this.hasRoomForSkipped(bytes)
    if (!hasRoom && mono < this.#pulledAt + PULL_AGAIN_MS) return false
    this.#pulledAt = mono
    return true
  }
}

function growthBy(size: number, replaced: () => readonly Item[]): number {
  return replaced().reduce((bytes, own) => bytes - sizeOf(own), size)
}
