/**
 * Builds one chunk of a pull (`pull-responder.ts`) from ranges of dots.
 *
 * The first dot of a key brings the key's state, with all its missing items that fit. The pull
 * leaves those items out of later ranges, so it sends each once. A large counter is sent share by
 * share instead, if the initiator understands that (K24 share-state).
 *
 * Rules: docs/internals/protocol.md#the-rules and docs/internals/data-types.md#the-rules
 */
import { MESSAGE_KEYS_MAX } from '../../contract/repair-sizes.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'
import { soleCountingPeerOf } from '../../data-types/hooks/item-rules.ts'
import { ActorTable, encodeRanges } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import type { MutableDotSet } from '../../dots/mutable-sets.ts'
import { compareDots, Item } from '../../items/item.ts'
import type { Dot } from '../../items/item.ts'
import { ItemSet } from '../../items/item-identity.ts'
import type { Removal } from '../../map/removal-log.ts'
import type { Replica } from '../../map/replica.ts'
import type { Chunk, KeyState as WireKeyState } from '../../wire/messages.ts'
import {
  encodeKeyState,
  estimateKeyStateBytes,
  estimateSingleValueKeyBytes,
  travelsWhole,
} from '../key-state.ts'
import type { KeyStateFields, LoggedRemoval } from '../key-state.ts'
import { packSingleValueKeys } from './single-value-keys.ts'

/** Upper bound of the encoded size of one logged removal. */
const LOGGED_REMOVAL_BYTES = 18
/** What a key state may carry in items for each dot that it lists, beyond the size of a chunk. */
const ITEM_BYTES_PER_LISTED_DOT = 2 * ACTOR_BYTES

/** What the chunks of one pull share. */
export interface ChunkSource {
  readonly replica: Replica
  /** The dots of the items that were sent as siblings, ahead of their ranges. */
  readonly sentAhead: MutableDotSet
  isMissingAtInitiator(dot: Dot): boolean
}

interface ChunkKey extends KeyStateFields {
  logged: LoggedRemoval[]
}

/** The state of some shares of a counter, to which more can be added. */
interface ChunkShares extends KeyStateFields {
  held: Dot[]
  items: Item[]
  shares: Set<string>
}

function toLoggedRemoval({ actor, counter, removed }: Removal): LoggedRemoval {
  return { mutation: { actor, counter }, removed }
}

export class ChunkBuilder {
  readonly #replica: Replica
  readonly #source: ChunkSource
  readonly #sizes: RepairSizes
  readonly #table = new ActorTable()
  readonly #ranges: DotRange[] = []
  /**
   * The items of keys with a single value. This common case is encoded compactly, without `#keys`.
   */
  readonly #singleValueItems: Item[] = []
  readonly #keys = new Map<string, ChunkKey>()
  readonly #shares = new Map<string, ChunkShares>()
  /** The items of `#keys` and `#shares`. */
  readonly carried = new ItemSet()
  /** The dot of the first item or removal that was added to the chunk. */
  #firstDot: Dot | undefined
  #bytes = 0

  constructor(source: ChunkSource, sizes: RepairSizes) {
    this.#replica = source.replica
    this.#source = source
    this.#sizes = sizes
  }

  get isFull(): boolean {
    const { chunkBytes, chunkRanges } = this.#sizes
    return this.#bytes >= chunkBytes || this.#ranges.length >= chunkRanges
  }

  /** Adds as much of a range as fits, and returns the rest. */
  addRange(range: DotRange): DotRange | undefined {
    const { actor, from, to } = range
    const stop = this.#addKeysInRange(range)
    if (stop === undefined) {
      this.#ranges.push(range)
      return undefined
    }
    if (stop > from) this.#ranges.push({ actor, from, to: stop - 1 })
    return { actor, from: stop, to }
  }

  /**
   * Call it when no range follows. Until then a range may still name a carried item, which the
   * initiator then knows as delivered (`unfinished-pulls.ts`).
   */
  close(): void {
    for (const { actor, counter } of this.carried)
      this.#source.sentAhead.addRange(actor, counter, counter)
  }

  build(session: number): Chunk {
    const keys: WireKeyState[] = []
    for (const entries of [this.#shares, this.#keys])
      for (const entry of entries.values()) keys.push(encodeKeyState(entry, this.#table))
    return {
      session,
      ranges: encodeRanges(this.#ranges, this.#table),
      keys,
      ...packSingleValueKeys(this.#singleValueItems, this.#table),
      actors: this.#table.actors,
      keyContexts: [],
    }
  }

  /**
   * Adds the key of every item and logged removal in the range. If the chunk fills up, returns the
   * first counter that did not fit.
   */
  #addKeysInRange({ actor, from, to }: DotRange): number | undefined {
    const removals = this.#replica.removals.inRange(actor, from, to)
    let removal = removals.next()
    const items = this.#replica.fromDot(actor, from)
    for (let item = items.nextItem(); item !== undefined; item = items.nextItem()) {
      if (item.actor !== actor || item.counter > to) break
      while (removal.done !== true && removal.value.counter < item.counter) {
        if (!this.#addKey(removal.value.key, removal.value)) return removal.value.counter
        removal = removals.next()
      }
      if (!this.#addKey(item.key, item)) return item.counter
    }
    while (removal.done !== true) {
      if (!this.#addKey(removal.value.key, removal.value)) return removal.value.counter
      removal = removals.next()
    }
    return undefined
  }

  /**
   * Adds an item or a removal to the chunk, along with the state of its key. Returns false if there
   * is no room.
   *
   * Whatever belongs to the chunk's first dot is added regardless of size, so that every chunk
   * makes progress. That can be several keys, if the dot was issued twice (R14 dot-conflict).
   */
  #addKey(key: string, itemOrRemoval: Item | Removal): boolean {
    const isItem = itemOrRemoval instanceof Item
    if (isItem && this.#replica.isAlone(itemOrRemoval) && !this.#keys.has(key)) {
      if (!this.#reserve(itemOrRemoval, estimateSingleValueKeyBytes(itemOrRemoval))) return false
      this.#singleValueItems.push(itemOrRemoval)
      return true
    }
    if (isItem && this.carried.has(itemOrRemoval)) return true
    const entry = this.#keys.get(key) ?? this.#convertSingleValueToKeyState(key, itemOrRemoval)
    // The entry has all siblings that fit, so another item must wait for the next chunk.
    if (entry !== undefined && isItem) return false
    if (entry !== undefined && !isItem) {
      entry.logged.push(toLoggedRemoval(itemOrRemoval))
      this.#bytes += LOGGED_REMOVAL_BYTES
      return true
    }
    const isAdded = isItem ? this.#addShareOf(itemOrRemoval) : undefined
    if (isAdded !== undefined) return isAdded
    const state = this.#buildKeyState(key, itemOrRemoval)
    if (!this.#reserve(itemOrRemoval, estimateKeyStateBytes(state))) return false
    this.#keys.set(key, state)
    this.#recordCarried(state.items)
    return true
  }

  #reserve(dot: Dot, bytes: number): boolean {
    this.#firstDot ??= dot
    const isFirst = compareDots(dot, this.#firstDot) === 0
    const keys = this.#singleValueItems.length + this.#keys.size + this.#shares.size
    const fits = this.#bytes + bytes <= this.#sizes.chunkBytes && keys < MESSAGE_KEYS_MAX
    if (!isFirst && !fits) return false
    this.#bytes += bytes
    return true
  }

  #recordCarried(items: readonly Item[]): void {
    for (const item of items) this.carried.add(item)
  }

  /** Returns whether there was room, or undefined if the item needs the state of its whole key. */
  #addShareOf(item: Item): boolean | undefined {
    const { key } = item
    const summary = this.#replica.counters.get(key)
    const peer = summary && soleCountingPeerOf(item)
    if (summary === undefined || peer === undefined) return undefined
    const entry: ChunkShares = this.#shares.get(key) ?? {
      key,
      held: [],
      items: [],
      shares: new Set(),
    }
    if (entry.shares.has(peer)) return false
    const held = summary.dotsOf(peer)
    const items = this.#takeItemsThatFit(held, item)
    if (!this.#reserve(item, estimateKeyStateBytes({ key, held, items }))) return false
    entry.shares.add(peer)
    for (const dot of held) entry.held.push(dot)
    for (const one of items) entry.items.push(one)
    this.#shares.set(key, entry)
    this.#recordCarried(items)
    return true
  }

  /**
   * Before a removal is added, moves its key from `#singleValueItems`, which cannot hold removals,
   * to `#keys`. Returns the new entry, or undefined if nothing moved.
   */
  #convertSingleValueToKeyState(key: string, itemOrRemoval: Item | Removal): ChunkKey | undefined {
    if (itemOrRemoval instanceof Item) return undefined
    const at = this.#singleValueItems.findIndex((item) => item.key === key)
    if (at < 0) return undefined
    const items = this.#singleValueItems.splice(at, 1)
    const entry = { key, held: items, items, logged: [] }
    this.#keys.set(key, entry)
    this.#recordCarried(items)
    return entry
  }

  #buildKeyState(key: string, itemOrRemoval: Item | Removal): ChunkKey {
    const held = this.#replica.siblings(key)
    if (itemOrRemoval instanceof Item)
      return { key, held, items: this.#takeItemsThatFit(held, itemOrRemoval), logged: [] }
    const logged = [toLoggedRemoval(itemOrRemoval)]
    return { key, held, items: this.#takeItemsThatFit(held), logged }
  }

  /**
   * Returns `first`, and those of the held items that the initiator still lacks and that fit. The
   * room grows with the list of dots, which the next state of the key would repeat. So all states of
   * a key together are linear in its size.
   */
  #takeItemsThatFit(held: readonly Dot[], first?: Item): Item[] {
    const { sentAhead } = this.#source
    const items = first === undefined ? [] : [first]
    const others = held
      .filter(
        (dot) =>
          (first === undefined || compareDots(dot, first) !== 0) &&
          this.#source.isMissingAtInitiator(dot) &&
          !sentAhead.covers(dot.actor, dot.counter),
      )
      .map((dot) => (dot instanceof Item ? dot : this.#replica.held(dot.actor, dot.counter)!))
      .filter((item) => !this.carried.has(item))
    if (travelsWhole([...items, ...others])) return [...items, ...others]
    let room = this.#sizes.chunkBytes + (held.length - 1) * ITEM_BYTES_PER_LISTED_DOT
    room -= first?.envelopeBytes ?? 0
    for (const item of others) {
      if (item.envelopeBytes > room) continue
      room -= item.envelopeBytes
      items.push(item)
    }
    return items
  }
}
