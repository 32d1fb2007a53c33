/**
 * A slab allocator that keeps the encoded bytes of stored items off the V8 heap. There they would
 * make up half of the heap, and every GC pause, even a short one, would visit all their pages.
 *
 * Slabs are append-only, and each item has a length prefix. Bytes are never overwritten, so views
 * stay valid. Releasing an item leaves a hole. When less than half of a slab is live, its items are
 * moved and the garbage collector frees the slab. So slabs take at most about twice the live size.
 */
import { findValue } from './envelope-value.ts'

/** A longer encoded item gets its own array, to limit the space wasted at the end of a slab. */
const ENVELOPE_BYTES_MAX = 2048
const LENGTH_BYTES = 2
/** Slab sizes double, up to a size that can be evacuated in a fraction of a millisecond. */
const SLAB_BYTES_MIN = 8 * 1024
const SLAB_BYTES_MAX = 64 * 1024

export class Slab {
  readonly owner: Slabs
  readonly bytes: Uint8Array
  /** The bytes appended so far, including those of released items. */
  used = 0
  /** The bytes of the items that have not been released. */
  live = 0

  constructor(owner: Slabs, size: number) {
    this.owner = owner
    this.bytes = new Uint8Array(size)
  }

  lengthAt(at: number): number {
    return this.bytes[at]! + 256 * this.bytes[at + 1]!
  }

  /** The encoded item at this offset, as a view into the slab. */
  envelopeAt(at: number): Uint8Array {
    const from = at + LENGTH_BYTES
    return this.bytes.subarray(from, from + this.lengthAt(at))
  }

  /**
   * A view of the value of the item at this offset. Undefined if the item has no value, or needs
   * the full protobuf decoder.
   */
  valueAt(at: number): Uint8Array | undefined {
    const from = at + LENGTH_BYTES
    return findValue(this.bytes, from, from + this.lengthAt(at))
  }

  /** Appends a copy of an encoded item. Returns its offset, or undefined if it does not fit. */
  append(envelope: Uint8Array): number | undefined {
    const { length } = envelope
    const at = this.used
    const end = at + LENGTH_BYTES + length
    if (end > this.bytes.length) return undefined
    this.bytes[at] = length
    this.bytes[at + 1] = length >>> 8
    this.bytes.set(envelope, at + LENGTH_BYTES)
    this.used = end
    this.live += end - at
    return at
  }

  /** Yields the offset of every item in the slab, including released items. */
  *places(): Generator<number> {
    for (let at = 0; at < this.used; at += LENGTH_BYTES + this.lengthAt(at)) yield at
  }
}

export interface Place {
  slab: Slab
  at: number
}

export class Slabs {
  readonly #move: (place: Place) => void
  readonly #bytesMax: () => number
  #newest = new Slab(this, 0)
  /** Empty slabs preallocated by `reserve`. */
  readonly #reserved: Slab[] = []
  #liveBytes = 0
  /** The slabs that lost an item since the latest `compact` call, and are less than half full. */
  #released = new Set<Slab>()
  /**
   * The slabs that were less than half full at the latest `compact` call. The next call empties
   * them.
   */
  #releasedBefore = new Set<Slab>()

  /**
   * @param relocate called for each item of a slab that is being compacted. If the item is still in
   * use, the callback must copy it to another slab with `add`.
   * @param bytesMax returns the slab size limit, which applies if it is below `SLAB_BYTES_MAX`
   */
  constructor(move: (place: Place) => void, bytesMax = (): number => Infinity) {
    this.#bytesMax = bytesMax
    this.#move = move
  }

  /** Bytes in use in all slabs. */
  get liveBytes(): number {
    return this.#liveBytes
  }

  /**
   * Preallocates slabs for loading this many bytes. V8 runs a full GC after every 64 MiB of new
   * array buffers, which is cheap only before the items exist.
   */
  reserve(bytes: number): void {
    for (let left = bytes; left >= 2 * SLAB_BYTES_MAX; left -= SLAB_BYTES_MAX) {
      this.#reserved.push(new Slab(this, SLAB_BYTES_MAX))
    }
  }

  /** Copies an encoded item into a slab. Returns its location, or undefined if it is too long. */
  add(envelope: Uint8Array): Place | undefined {
    if (envelope.length > ENVELOPE_BYTES_MAX) return undefined
    this.#liveBytes += LENGTH_BYTES + envelope.length
    for (;;) {
      const slab = this.#newest
      const at = slab.append(envelope)
      if (at !== undefined) return { slab, at }
      const size = Math.min(2 * slab.bytes.length, SLAB_BYTES_MAX, Math.floor(this.#bytesMax()))
      this.#newest = this.#reserved.pop() ?? new Slab(this, Math.max(size, SLAB_BYTES_MIN))
      this.#evacuateIfSparse(slab)
    }
  }

  release({ slab, at }: Place): void {
    const bytes = LENGTH_BYTES + slab.lengthAt(at)
    slab.live -= bytes
    this.#liveBytes -= bytes
    if (slab.live * 2 < slab.bytes.length) this.#released.add(slab)
  }

  /**
   * After a commit, moves the remaining items out of slabs that are less than half full. Each slab
   * waits one extra commit, because a large delete in progress would remove the items just moved.
   */
  compact(): void {
    if (this.#released.size + this.#releasedBefore.size === 0) return
    const due = this.#releasedBefore
    this.#releasedBefore = this.#released
    this.#released = new Set()
    for (const slab of due) if (slab !== this.#newest) this.#evacuateIfSparse(slab)
    for (const slab of this.#releasedBefore) if (slab.live === 0) this.#releasedBefore.delete(slab)
  }

  #evacuateIfSparse(slab: Slab): void {
    if (slab.live * 2 >= slab.bytes.length || slab.live === 0) return
    for (const at of slab.places()) this.#move({ slab, at })
    this.#liveBytes -= slab.live
    slab.live = 0
  }
}
