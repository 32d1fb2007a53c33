/**
 * The sorted keys of one tree node, abbreviated: their common prefix, and the next four bytes of
 * each as a number. A search compares these numbers, and reads only the items that tie. Otherwise it
 * would read seven scattered items in each node, and in a large map each is a cache and a TLB miss.
 *
 * Invariant: abbreviation preserves order, but not strictly. Keys are binary strings.
 */
import { copyBinaryString } from '../dots/bytes.ts'
import { insertEntry, removeEntry } from './slot-arrays.ts'

const WORD_BYTES = 4
const TIES_SHARE_MAX = 1 / 8

export interface SlotRange {
  from: number
  to: number
}

export class AbbreviatedKeys {
  readonly #prefix: string
  #words: number[]
  #length: number

  private constructor(prefix: string, words: number[]) {
    this.#prefix = prefix
    this.#words = words
    this.#length = words.length
  }

  /** `keys` is sorted, and not empty. */
  static of(keys: readonly string[]): AbbreviatedKeys {
    const [first, last] = [keys[0]!, keys.at(-1)!]
    let length = 0
    while (length < first.length && first[length] === last[length]) length++
    const words = keys.map((key) => wordAt(key, length))
    return new AbbreviatedKeys(copyBinaryString(first.slice(0, length)), words)
  }

  /** The keys in [from, to), without reading them. Undefined if so many tie that a longer prefix pays. */
  slice(from: number, to: number): AbbreviatedKeys | undefined {
    const words = this.#words.slice(from, to)
    const ties = words.filter((word, at) => at > 0 && word === words[at - 1]).length
    return ties > TIES_SHARE_MAX * words.length
      ? undefined
      : new AbbreviatedKeys(this.#prefix, words)
  }

  /** The keys before `from` are less than `key`, and those from `to` on are greater. */
  tiesOf(key: string): SlotRange {
    const words = this.#words
    let [from, to] = [0, this.#length]
    if (!key.startsWith(this.#prefix))
      return key < this.#prefix ? { from, to: 0 } : { from: to, to }
    const word = wordAt(key, this.#prefix.length)
    while (from < to) {
      const middle = (from + to) >>> 1
      if (words[middle]! < word) from = middle + 1
      else to = middle
    }
    while (to < this.#length && words[to] === word) to++
    return { from, to }
  }

  /** Inserts a key. Returns undefined if it lacks the prefix: all must then be abbreviated anew. */
  withKey(at: number, key: string): this | undefined {
    if (!key.startsWith(this.#prefix)) return undefined
    this.#words = insertEntry(this.#words, this.#length++, at, wordAt(key, this.#prefix.length))
    return this
  }

  remove(at: number): void {
    this.#words = removeEntry(this.#words, this.#length--, at)
  }
}

/** Four bytes of a key as a signed integer, which V8 stores without an object. */
function wordAt(key: string, offset: number): number {
  let word = 0
  let isSaturated = false
  for (let i = offset; i < offset + WORD_BYTES; i++) {
    const code = i < key.length ? key.charCodeAt(i) : 0
    // An upper bound can have a character beyond the bytes.
    isSaturated ||= code > 0xff
    word = (word << 8) | (isSaturated ? 0xff : code)
  }
  return word ^ (1 << 31)
}
