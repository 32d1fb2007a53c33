/** What `KeyIncarnationIndex` knows of one key incarnation. */
import { NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import {
  ElementItemCounts,
  expiresWithKeyIncarnation,
  keyIncarnationIdOf,
  expiryRecordSubkey,
} from './key-incarnation.ts'

/**
 * What a key incarnation adds to the size of a map, even if it is lone. Like `ITEM_OVERHEAD_BYTES`,
 * this and `COLLECTION_BYTES` are the same in all releases.
 */
export const INCARNATION_ENTRY_BYTES = 200
/** What a collection's bookkeeping adds, in `KeyIncarnationIndex` and in `SubkeyCountIndex`. */
export const COLLECTION_BYTES = 400
/** The deadline index sums memory sizes in 32 bits. To avoid overflow, it uses this unit. */
export const SIZE_UNIT_BYTES = 64

/** Running totals for the collection elements of one key incarnation (one lifetime of a key). */
export class ElementStats extends ElementItemCounts {
  /**
   * The number of element items that expire together with the key. This and the fields below leave
   * out items that have an expiry time of their own.
   */
  itemCount = 0
  bytes = 0
  /**
   * The greatest deadline among the counted items. If the last item with this deadline is removed
   * (`atLatest` drops to 0), the value is too high until a rescan.
   */
  latest = 0
  /** The number of items whose deadline is `latest`. */
  atLatest = 0
  /**
   * The latest write timestamp of any item counted so far, even if since removed. In milliseconds.
   */
  lastWrittenAt = 0
}

/** One lifetime of a key, from its creation until it is replaced, deleted or expires. */
export class KeyIncarnation {
  readonly key: string
  readonly id: string
  /** When this lifetime of the key expires, in wall-clock milliseconds. */
  deadline = NEVER
  /** The number of string, counter and element items that expire at `deadline`. */
  valueCount = 0
  /** The number of expiry records (written by EXPIRE and PERSIST) of this key incarnation. */
  records = 0
  /** The number of string and counter items that store this id, as of the latest commit. */
  stringsWithId = 0
  /** The estimated memory of this object and of the stored items that belong to it. */
  bytes = 0
  /** The value of `KeyIncarnationIndex.version` at the last commit that changed this entry. */
  changedInVersion = 0
  /**
   * The item counts, memory and latest deadline of the key's collection elements, such as hash
   * fields. Undefined if there are no elements.
   */
  subkeys: ElementStats | undefined = undefined

  constructor(key: string, id: string) {
    this.key = key
    this.id = id
  }

  /** The internal key under which EXPIRE and PERSIST store their items for this key incarnation. */
  get name(): string {
    return expiryRecordSubkey(this.key, this.id)
  }

  /**
   * An alias of `deadline`. `KeyCounts` sorts expiring keys by `expiry`, and with this getter it
   * can index this object itself instead of allocating an entry.
   */
  get expiry(): number {
    return this.deadline
  }

  /** Whether this has only a lone item, and so needs no entry in the index. */
  get isLone(): boolean {
    const { valueCount, stringsWithId, records, subkeys, deadline } = this
    const hasOneItem = valueCount === 1 && records === 0 && subkeys === undefined
    return hasOneItem && stringsWithId === 1 && deadline === NEVER
  }

  hasItem(item: Item): boolean {
    return expiresWithKeyIncarnation(item) && keyIncarnationIdOf(item) === this.id
  }

  // `RangeIndex` keeps range sums of the four properties `lane0` to `lane3`. `garbageSize` uses the
  // first two to total the items and the memory of all expired key incarnations.

  /** Summed by `RangeIndex`: the number of items. */
  get lane0(): number {
    return this.valueCount + this.records
  }

  /** Summed by `RangeIndex`: the memory, in units of `SIZE_UNIT_BYTES`. */
  get lane1(): number {
    return Math.ceil(this.bytes / SIZE_UNIT_BYTES)
  }

  /** Required by `RangeIndex`, but unused here. */
  get lane2(): number {
    return 0
  }

  /** Required by `RangeIndex`, but unused here. */
  get lane3(): number {
    return 0
  }
}

/** The size of a key incarnation without its strings, counters and expiry records. */
export function bytesWithElements(subkeys: ElementStats | undefined): number {
  return INCARNATION_ENTRY_BYTES + (subkeys === undefined ? 0 : COLLECTION_BYTES + subkeys.bytes)
}
