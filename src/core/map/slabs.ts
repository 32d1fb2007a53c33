/**
 * A slab allocator that keeps the encoded bytes of stored items off the V8 heap. They would double
 * the heap's size, and even a short GC pause visits every heap page.
 *
 * Slabs are append-only, and each item has a length prefix. Bytes are never overwritten, so
 * subarrays stay valid. Releasing an item leaves a hole. When less than half of a slab is live, its
 * items are moved and V8 frees the slab. So slabs take at most about twice the live size.
 */
import { findItemValue } from './item-value.ts'

/** A longer encoded item gets its own array, to limit the space wasted at the end of a slab. */
const SLAB_ITEM_BYTES_MAX = 2048
const LENGTH_BYTES = 2
/**
 * Each new slab is twice as large as the previous one, within these bounds. The maximum keeps the
 * compaction of one slab to a fraction of a millisecond.
 */
const SLAB_BYTES_MIN = 8 * 1024
const SLAB_BYTES_MAX = 64 * 1024

export class Slab {
  readonly owner: SlabAllocator
  readonly bytes: Uint8Array
  /** The bytes appended so far, including those of released items. */
  usedBytes = 0
  /** The bytes of the items that have not been released. */
  liveBytes = 0

  constructor(owner: SlabAllocator, size: number) {
    this.owner = owner
    this.bytes = new Uint8Array(size)
  }

  itemLengthAt(offset: number): number {
    return this.bytes[offset]! + 256 * this.bytes[offset + 1]!
  }

  /** The encoded item at this offset, as a view into the slab. */
  encodedItemAt(offset: number): Uint8Array {
    const from = offset + LENGTH_BYTES
    return this.bytes.subarray(from, from + this.itemLengthAt(offset))
  }

  /**
   * A view of the value of the item at this offset. Undefined if the item has no value, or an
   * unusual encoding that `findItemValue` leaves to the full protobuf decoder.
   */
  valueAt(offset: number): Uint8Array | undefined {
    const from = offset + LENGTH_BYTES
    return findItemValue(this.bytes, from, from + this.itemLengthAt(offset))
  }

  /** Appends a copy of an encoded item. Returns its offset, or undefined if it does not fit. */
  append(encodedItem: Uint8Array): number | undefined {
    const { length } = encodedItem
    const offset = this.usedBytes
    const end = offset + LENGTH_BYTES + length
    if (end > this.bytes.length) return undefined
    this.bytes[offset] = length
    this.bytes[offset + 1] = length >>> 8
    this.bytes.set(encodedItem, offset + LENGTH_BYTES)
    this.usedBytes = end
    this.liveBytes += end - offset
    return offset
  }

  /** Yields the offset of every item in the slab, including released items. */
  *itemOffsets(): Generator<number> {
    for (let at = 0; at < this.usedBytes; at += LENGTH_BYTES + this.itemLengthAt(at)) yield at
  }
}

export interface SlabLocation {
  slab: Slab
  at: number
}

export class SlabAllocator {
  readonly #relocate: (place: SlabLocation) => void
  readonly #bytesMax: () => number
  #newest = new Slab(this, 0)
  /** Empty slabs preallocated by `reserve`. */
  readonly #reserved: Slab[] = []
  #liveBytes = 0
  /** The slabs that lost an item since the latest `compact` call, and are less than half full. */
  #newlySparseSlabs = new Set<Slab>()
  /**
   * The slabs that were less than half full at the latest `compact` call. The next call moves their
   * items to other slabs.
   */
  #slabsDueForCompaction = new Set<Slab>()

  /**
   * @param relocate called for each item of a slab that is being compacted. If the item is still in
   * use, the callback must copy it to another slab with `add`.
   * @param bytesMax returns the slab size limit, which applies if it is below `SLAB_BYTES_MAX`
   */
  constructor(relocate: (place: SlabLocation) => void, bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
    this.#relocate = relocate
  }

  /** Bytes in use in all slabs. */
  get liveBytes(): number {
    return this.#liveBytes
  }

  /**
   * Preallocates slabs for `bytes` of encoded items, before a map is loaded. V8 runs a full GC
   * after every 64 MiB of new array buffers. Allocating up front triggers those GCs while the heap
   * is still small and quick to scan.
   */
  reserve(bytes: number): void {
    for (let left = bytes; left >= 2 * SLAB_BYTES_MAX; left -= SLAB_BYTES_MAX) {
      this.#reserved.push(new Slab(this, SLAB_BYTES_MAX))
    }
  }

  /** Copies an encoded item into a slab. Returns its location, or undefined if it is too long. */
  add(encodedItem: Uint8Array): SlabLocation | undefined {
    if (encodedItem.length > SLAB_ITEM_BYTES_MAX) return undefined
    this.#liveBytes += LENGTH_BYTES + encodedItem.length
    for (;;) {
      const slab = this.#newest
      const at = slab.append(encodedItem)
      if (at !== undefined) return { slab, at }
      const size = Math.min(2 * slab.bytes.length, SLAB_BYTES_MAX, Math.floor(this.#bytesMax()))
      this.#newest = this.#reserved.pop() ?? new Slab(this, Math.max(size, SLAB_BYTES_MIN))
      this.#evacuateIfSparse(slab)
    }
  }

  release({ slab, at }: SlabLocation): void {
    const bytes = LENGTH_BYTES + slab.itemLengthAt(at)
    slab.liveBytes -= bytes
    this.#liveBytes -= bytes
    if (slab.liveBytes * 2 < slab.bytes.length) this.#newlySparseSlabs.add(slab)
  }

  /**
   * After a commit, moves the remaining items out of slabs that are less than half full. Each slab
   * waits one extra commit, because a large delete in progress would remove the items just moved.
   */
  compact(): void {
    if (this.#newlySparseSlabs.size + this.#slabsDueForCompaction.size === 0) return
    const due = this.#slabsDueForCompaction
    this.#slabsDueForCompaction = this.#newlySparseSlabs
    this.#newlySparseSlabs = new Set()
    for (const slab of due) if (slab !== this.#newest) this.#evacuateIfSparse(slab)
    for (const slab of this.#slabsDueForCompaction)
      if (slab.liveBytes === 0) this.#slabsDueForCompaction.delete(slab)
  }

  #evacuateIfSparse(slab: Slab): void {
    if (slab.liveBytes * 2 >= slab.bytes.length || slab.liveBytes === 0) return
    for (const at of slab.itemOffsets()) this.#relocate({ slab, at })
    this.#liveBytes -= slab.liveBytes
    slab.liveBytes = 0
  }
}
