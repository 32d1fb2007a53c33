/**
 * The image of a replica: a cache of its items, in blocks that load several times as fast as the records of its store.
 *
 * The first block is the label: the bytes that the items take in slabs, the version of this layout, and the count and the sum of the hashes of the items. Every batch of the
 * store has these, too (`record-layout.ts`). So the label tells whether the image has the items of the store, whichever release has
 * written there since. All that is not an item is always read from the store.
 *
 * In the other blocks, each item has its length (4 bytes, big-endian) and then the value of its record. The items ascend by dot.
 */
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import { decodeItem, lane, setLane } from '../item.ts'
import type { Item } from '../item.ts'
import type { Replica } from '../replica.ts'
import { HASH_BYTES, writeItemValue } from './record-layout.ts'
import type { Sums } from './record-layout.ts'
import { sumsOf } from './records.ts'

const VERSION = 1
const LENGTH_BYTES = 4
/** A larger item has a block of its own. */
const BLOCK_BYTES = 256 * 1024

function labelOf({ count, items }: Sums): number[] {
  return [VERSION, count, ...items.map((value) => value >>> 0)]
}

/** The bytes that the items of an image take in slabs; undefined if its label is not that of a store with these sums. */
export function readImageLabel(label: Uint8Array, sums: Sums): number | undefined {
  const expected = labelOf(sums)
  const [slabBytes, ...found] = unpackNumbers(label, 1 + expected.length) ?? []
  return expected.every((number, at) => number === found[at]) ? slabBytes : undefined
}

/** The blocks of the image. Each is valid until the next is taken. The replica must not change meanwhile. */
export function* encodeImage(replica: Replica): Generator<Uint8Array, undefined> {
  yield packNumbers([replica.slabs.liveBytes, ...labelOf(sumsOf(replica))])
  let block = new Uint8Array(BLOCK_BYTES)
  let used = 0
  for (const item of replica.fromDot('', 0)) {
    const length = HASH_BYTES + item.envelopeBytes
    const needed = LENGTH_BYTES + length
    if (used > 0 && used + needed > BLOCK_BYTES) {
      yield block.subarray(0, used)
      used = 0
    }
    if (needed > block.length) block = new Uint8Array(needed)
    setLane(block, used, length)
    writeItemValue(item, block, used + LENGTH_BYTES)
    used += needed
  }
  if (used > 0) yield block.subarray(0, used)
  return undefined
}

/** Gives `take` each item of a block, with the hash that is stored there. False if the block is malformed, or `take` refuses an item. */
export function readImageBlock(block: Uint8Array, take: (item: Item) => boolean): boolean {
  const hash = new Uint8Array(HASH_BYTES)
  const stored = (): Uint8Array => hash
  let at = 0
  while (at + LENGTH_BYTES <= block.length) {
    const from = at + LENGTH_BYTES
    at = from + (lane(block, at) >>> 0)
    if (at > block.length) return false
    for (let i = 0; i < HASH_BYTES; i++) hash[i] = block[from + i]!
    const item = decodeItem(block.subarray(from + HASH_BYTES, at), stored)
    if (item === undefined || !take(item)) return false
  }
  return at === block.length
}
