/**
 * An MSD radix sort by key. On a million keys, a comparison sort would access each key twenty times
 * in random order, with a cache miss each time. This sort works on packed numbers and accesses each
 * key only a few times.
 */
interface Keys<T> {
  /** One byte of an item's key; -1 beyond its end. */
  keyByte(item: T, index: number): number
  compareKeys(a: T, b: T): number
}

/**
 * How many characters of a key form one radix digit. A character has 257 possible values: 256
 * bytes, and "end of key".
 */
const DIGIT_CHARACTERS = 3
const CHARACTER_VALUES = 257
/**
 * An upper bound on an item's index in the input array. The sort packs each item into one double,
 * `radixDigit * INDEX_RANGE + index`, which fits in 53 bits. A plain numeric sort then orders the
 * items by digit, and the index leads back to the item.
 */
const INDEX_RANGE = 2 ** 28
/**
 * The most characters of common prefix that one pass skips. Without a limit, keys that are prefixes
 * of each other take cubic time: each pass can compare long keys in full, only to find that a short
 * key lets it skip almost nothing.
 */
const PREFIX_SKIP_MAX = 64

/** Sorts items by key. The sort is stable: items with the same key keep their order. */
export function sortedByKey<T>(items: readonly T[], keys: Keys<T>): readonly T[] {
  // Fast path: keys that contain a time or a serial number are often already sorted.
  if (items.every((item, at) => at === 0 || keys.compareKeys(items[at - 1]!, item) <= 0))
    return items
  const numbers = new Float64Array(items.length).map((_, position) => position)
  const itemAt = (at: number): T => items[unpackInputIndex(numbers[at]!)]!

  /** Sorts the range [from, to), whose keys share their first `depth` characters. */
  function sort(from: number, to: number, depth: number): void {
    const first = itemAt(from)
    let common = depth + PREFIX_SKIP_MAX
    for (let at = from + 1; at < to && common > depth; at++) {
      common = commonPrefixLength(keys, first, itemAt(at), depth, common)
    }
    for (let at = from; at < to; at++) {
      const digit = radixDigit(keys, itemAt(at), common)
      numbers[at] = digit * INDEX_RANGE + unpackInputIndex(numbers[at]!)
    }
    numbers.subarray(from, to).sort()
    for (let start = from, end = from; start < to; start = end) {
      const digit = unpackDigit(numbers[start]!)
      while (end < to && unpackDigit(numbers[end]!) === digit) end++
      const haveEnded = digit % CHARACTER_VALUES === 0
      if (end - start > 1 && !haveEnded) sort(start, end, common + DIGIT_CHARACTERS)
    }
  }

  sort(0, items.length, 0)
  return items.map((_, at) => itemAt(at))
}

function commonPrefixLength<T>(keys: Keys<T>, a: T, b: T, min: number, max: number): number {
  let length = min
  while (length < max && keys.keyByte(a, length) === keys.keyByte(b, length)) length++
  return length
}

function radixDigit<T>(keys: Keys<T>, item: T, from: number): number {
  let digit = 0
  for (let at = from; at < from + DIGIT_CHARACTERS; at++) {
    digit = digit * CHARACTER_VALUES + keys.keyByte(item, at) + 1
  }
  return digit
}

function unpackDigit(digitAndIndex: number): number {
  return Math.floor(digitAndIndex / INDEX_RANGE)
}

function unpackInputIndex(digitAndIndex: number): number {
  return digitAndIndex & (INDEX_RANGE - 1)
}
