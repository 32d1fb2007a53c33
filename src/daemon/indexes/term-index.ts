/**
 * One index: the terms of the keys that listings have scanned. Its blocks are in key order, so it finds keys in the order of a
 * listing, and a page costs the same whether ten keys match or a million.
 *
 * Invariant: a key in `covered` is marked, or has all terms that its stored items can show at any time.
 */
import type { Interval } from '../../api/indexes.ts'
import type { ParsedSubkey } from '../../core/data-types/index.ts'
import type { MemoryFootprint } from '../../core/memory/request-memory.ts'
import { sum } from '../../util/sum.ts'
import { bisect, bytesOf, END, IntervalSet, startOf, STRING_BYTES } from './intervals.ts'
import { TermBlock, toProbe } from './term-block.ts'

/** The term of a key that is a candidate for every lookup. */
export const ANY = ''
const ONLY_ANY: Interval = { from: ANY, before: '\0' }

/** A lookup searches each block, and a change moves a part of one. */
const BLOCK_ENTRIES_MAX = 16_384
const BLOCK_HEAP_BYTES = 1024
/** With marks for this share of its entries, an index takes too much memory, and saves little beside a new scan. */
const MARKS = { share: 1 / 8, min: 16_384, max: 4_000_000 }

/** What one step may still do, in keys of ordinary size. */
export interface Effort {
  left: number
}

export interface TermSource {
  termsOf(key: string, effort: Effort): readonly string[]
  /** Whether a change of this element can change the terms of its key. */
  reads(subkey: ParsedSubkey): boolean
}

export class TermIndex {
  readonly covered = new IntervalSet()
  readonly drop: () => void
  readonly #source: TermSource
  readonly #blocks = [new TermBlock()]
  /** The least key that each block may have. */
  readonly #starts = ['']
  readonly #marked = new Set<string>()
  /** The keys that count as marked from the start. */
  readonly #seeds: string[]
  #markedBytes: number
  #entries = 0

  constructor(source: TermSource, seeds: string[], drop: () => void) {
    this.#source = source
    this.#seeds = seeds
    this.#markedBytes = bytesOf(seeds)
    this.drop = drop
  }

  get footprint(): MemoryFootprint {
    return {
      heap: this.#markedBytes + this.covered.bytes + BLOCK_HEAP_BYTES * this.#blocks.length,
      external: sum(this.#blocks.map(({ bytes }) => bytes)),
    }
  }

  /** How many keys `catchUp` has yet to read. */
  get backlog(): number {
    return this.#marked.size + this.#seeds.length
  }

  /** Notes that an item of a key has changed. */
  mark(key: string, subkey: ParsedSubkey | undefined): void {
    if ((subkey !== undefined && !this.#source.reads(subkey)) || !this.covered.has(key)) return
    const { size } = this.#marked
    if (this.#marked.add(key).size === size) return
    this.#markedBytes += STRING_BYTES + key.length
    if (size >= Math.min(Math.max(MARKS.min, MARKS.share * this.#entries), MARKS.max)) this.drop()
  }

  catchUp(effort: Effort): void {
    const read = (key: string): void => {
      this.#markedBytes -= STRING_BYTES + key.length
      this.read(key, effort)
    }
    while (effort.left > 0 && this.#seeds.length > 0) read(this.#seeds.pop()!)
    for (const key of this.#marked) {
      if (effort.left <= 0) break
      this.#marked.delete(key)
      read(key)
    }
  }

  /** Takes the terms that a key has now, and returns them. */
  read(key: string, effort: Effort): readonly string[] {
    const terms = this.#source.termsOf(key, effort)
    effort.left -= 1 + terms.length / 4
    let at = this.#blockOf(key)
    const isFull = this.#blocks[at]!.size + terms.length > BLOCK_ENTRIES_MAX
    // A scan adds keys in their order, and would otherwise leave each block half full.
    if (isFull && this.#blocks[at]!.endsBefore(key)) this.#addBlock(++at, key, new TermBlock())
    const block = this.#blocks[at]!
    this.#entries -= block.size
    block.set(key, terms)
    this.#entries += block.size
    if (block.size === 0 && at > 0) {
      this.#blocks.splice(at, 1)
      this.#starts.splice(at, 1)
    } else if (block.size > BLOCK_ENTRIES_MAX || block.hasMuchGarbage) {
      effort.left -= block.size / 16
      this.#rewrite(at)
    }
    return terms
  }

  /** The first key of an interval that has one of these terms. */
  seek(terms: readonly Interval[], keys: Interval, isReverse: boolean): string | undefined {
    const [wanted, bound] = [[ONLY_ANY, ...terms].map(toProbe), startOf(keys, isReverse)]
    const [first, last] = [this.#blockOf(keys.from), this.#blockOf(keys.before)]
    for (let at = first; at <= last; at++) {
      const key = this.#blocks[isReverse ? first + last - at : at]!.seek(wanted, bound, isReverse)
      if (key !== undefined) return key >= keys.from && key < keys.before ? key : undefined
    }
    return undefined
  }

  /** Copies a block without its garbage, into two if it is too large. */
  #rewrite(at: number): void {
    const old = this.#blocks[at]!
    const split = old.size > BLOCK_ENTRIES_MAX ? old.middleKey : END
    this.#blocks[at] = old.slice({ from: '', before: split })
    if (split !== END) this.#addBlock(at + 1, split, old.slice({ from: split, before: END }))
  }

  #addBlock(at: number, start: string, block: TermBlock): void {
    this.#blocks.splice(at, 0, block)
    this.#starts.splice(at, 0, start)
  }

  #blockOf(key: string): number {
    return bisect(this.#starts.length, (at) => this.#starts[at]! <= key) - 1
  }
}
