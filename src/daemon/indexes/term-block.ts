/**
 * The terms of some thousand neighbouring keys, outside of the heap, and sorted both by key and by term.
 *
 * The buffer only grows at its end. A text in it is its length (2 bytes) and its bytes. A key is a text. An *entry* is the offset
 * of its key (4 bytes) and the text of a term, and is known by the offset of that text.
 */
import type { Interval } from '../../api/indexes.ts'
import { bisect } from './intervals.ts'

/** A search compares the keys of up to this many matching entries. With more, a walk in key order soon meets one. */
const SPARSE_MAX = 128
const GROWTH = 1.2
const GARBAGE_SHARE_MAX = 1 / 8
const GARBAGE_BYTES_MIN = 4096

/** The size of the Bloom filter: a byte for each entry of a full block. */
const FILTER_WORDS = 4096

/** An interval of terms, with a hash if it has only one. */
export interface Probe extends Interval {
  hash: number | undefined
}

export function toProbe({ from, before }: Interval): Probe {
  return { from, before, hash: before === `${from}\0` ? hashOf(from) : undefined }
}

export class TermBlock {
  /** The number of entries. */
  size = 0
  #texts = Buffer.alloc(0)
  #used = 0
  #garbage = 0
  #byKey: Uint32Array = new Uint32Array(0)
  /** Equal terms are in the order of their offsets. */
  #byTerm: Uint32Array = new Uint32Array(0)
  /** A Bloom filter of the terms. It spares an equality the binary search of most blocks, whose steps miss the CPU's cache. */
  readonly #filter = new Int32Array(FILTER_WORDS)

  get bytes(): number {
    return this.#texts.length + 4 * (this.#byKey.length + this.#byTerm.length + FILTER_WORDS)
  }

  get hasMuchGarbage(): boolean {
    return this.#garbage > Math.max(GARBAGE_BYTES_MIN, GARBAGE_SHARE_MAX * this.#used)
  }

  endsBefore(key: string): boolean {
    return this.#rankOfKey(key) === this.size
  }

  /** Replaces the terms of a key. */
  set(key: string, terms: readonly string[]): void {
    const rank = this.#rankOfKey(key)
    const old = this.#termsAt(rank, key)
    if (old.length === terms.length && old.every((term, at) => term === terms[at])) return
    for (const term of old) this.#remove(rank, term)
    if (old.length > 0) this.#garbage += 2 + key.length
    if (terms.length === 0) return
    const keyOffset = this.#append(key, 0)
    for (const [at, term] of terms.entries()) {
      const entry = this.#appendEntry(term, keyOffset)
      this.#byTerm = insert(this.#byTerm, this.size, this.#rankOfEntry(term, entry), entry)
      this.#byKey = insert(this.#byKey, this.size++, rank + at, entry)
    }
  }

  get middleKey(): string {
    return this.#text(this.#keyOf(this.#byKey[this.size >>> 1]!))
  }

  /** A copy of the keys in an interval, without garbage. Entries keep their order in the buffer, so nothing is sorted by text. */
  slice({ from, before }: Interval): TermBlock {
    const entries = this.#byKey.subarray(this.#rankOfKey(from), this.#rankOfKey(before))
    const block = new TermBlock()
    const moved = new Uint32Array(this.#used)
    for (const entry of entries.toSorted()) {
      const key = this.#keyOf(entry)
      // An offset is stored plus 1, because the first key is at 0.
      moved[key] ||= block.#append(this.#text(key), 0) + 1
      moved[entry] = block.#appendEntry(this.#text(entry), moved[key] - 1)
    }
    block.#byKey = entries.map((entry) => moved[entry]!)
    block.#byTerm = this.#byTerm
      .subarray(0, this.size)
      .map((entry) => moved[entry]!)
      .filter((entry) => entry > 0)
    block.size = entries.length
    return block
  }

  /** The first key beyond a bound that has a term in one of the intervals. */
  seek(terms: readonly Probe[], bound: string, isReverse: boolean): string | undefined {
    const matches: number[] = []
    for (const { from, before, hash } of terms) {
      if (hash !== undefined && (~this.#filter[hash % FILTER_WORDS]! & bitsOf(hash)) !== 0) continue
      const [start, end] = [this.#rankOfEntry(from, 0), this.#rankOfEntry(before, 0)]
      if (matches.length + end - start > SPARSE_MAX) return this.#walk(terms, bound, isReverse)
      for (let at = start; at < end; at++) matches.push(this.#byTerm[at]!)
    }
    let first: string | undefined
    for (const entry of matches) {
      const key = this.#keyOf(entry)
      if (this.#compare(key, bound) < 0 !== isReverse) continue
      if (first === undefined || this.#compare(key, first) < 0 !== isReverse)
        first = this.#text(key)
    }
    return first
  }

  #walk(terms: readonly Interval[], bound: string, isReverse: boolean): string | undefined {
    const step = isReverse ? -1 : 1
    for (
      let at = this.#rankOfKey(bound) + Math.min(step, 0);
      at >= 0 && at < this.size;
      at += step
    ) {
      const entry = this.#byKey[at]!
      for (const { from, before } of terms) {
        if (this.#compare(entry, from) >= 0 && this.#compare(entry, before) < 0)
          return this.#text(this.#keyOf(entry))
      }
    }
    return undefined
  }

  #termsAt(rank: number, key: string): string[] {
    const terms: string[] = []
    for (let at = rank; at < this.size; at++) {
      if (this.#compare(this.#keyOf(this.#byKey[at]!), key) !== 0) break
      terms.push(this.#text(this.#byKey[at]!))
    }
    return terms
  }

  #remove(rank: number, term: string): void {
    const at = this.#rankOfEntry(term, this.#byKey[rank]!)
    this.#byTerm.copyWithin(at, at + 1, this.size)
    this.#byKey.copyWithin(rank, rank + 1, this.size--)
    this.#garbage += 6 + term.length
  }

  #rankOfKey(key: string): number {
    const isBelow = (at: number): boolean => this.#compare(this.#keyOf(this.#byKey[at]!), key) < 0
    // A scan adds each key at the end.
    return this.size === 0 || isBelow(this.size - 1) ? this.size : bisect(this.size, isBelow)
  }

  #rankOfEntry(term: string, entry: number): number {
    const all = this.#byTerm
    return bisect(this.size, (at) => (this.#compare(all[at]!, term) || all[at]! - entry) < 0)
  }

  #keyOf(entry: number): number {
    return this.#texts.readUInt32LE(entry - 4)
  }

  #text(offset: number): string {
    return this.#texts.toString('latin1', offset + 2, offset + 2 + this.#texts.readUInt16LE(offset))
  }

  /** It makes no string, because a lookup compares thousands of texts. */
  #compare(offset: number, text: string): number {
    const texts = this.#texts
    const length = texts[offset]! | (texts[offset + 1]! << 8)
    for (let at = 0; at < length && at < text.length; at++) {
      const difference = texts[offset + 2 + at]! - text.charCodeAt(at)
      if (difference !== 0) return difference
    }
    return length - text.length
  }

  #appendEntry(term: string, keyOffset: number): number {
    const [entry, hash] = [this.#append(term, 4), hashOf(term)]
    this.#filter[hash % FILTER_WORDS]! |= bitsOf(hash)
    this.#texts.writeUInt32LE(keyOffset, entry - 4)
    return entry
  }

  /** Returns the offset of the text, before which it leaves a gap. */
  #append(text: string, gapBytes: number): number {
    const offset = this.#used + gapBytes
    this.#used = offset + 2 + text.length
    if (this.#used > this.#texts.length) {
      const old = this.#texts
      old.copy((this.#texts = Buffer.allocUnsafeSlow(Math.ceil(GROWTH * this.#used))))
    }
    this.#texts.writeUInt16LE(text.length, offset)
    this.#texts.write(text, offset + 2, 'latin1')
    return offset
  }
}

/** FNV-1a, folded to 30 bits. */
function hashOf(term: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < term.length; at++) hash = Math.imul(hash ^ term.charCodeAt(at), 0x01000193)
  return (hash ^ (hash >>> 15)) & 0x3fffffff
}

/** Three bits of one word, chosen by the part of the hash that has not chosen the word. */
function bitsOf(hash: number): number {
  return (1 << (hash >>> 12)) | (1 << (hash >>> 17)) | (1 << (hash >>> 22))
}

function insert(array: Uint32Array, length: number, at: number, value: number): Uint32Array {
  const grown = length < array.length ? array : new Uint32Array(Math.ceil(GROWTH * (length + 1)))
  if (grown !== array) grown.set(array)
  grown.copyWithin(at + 1, at, length)[at] = value
  return grown
}
