/**
 * The snapshot file of a replica: its items, in blocks that load several times faster than the
 * store's records. The file is only a cache. The user documentation calls it the image.
 *
 * The first block is a header. It holds the memory of the items (which releases up to 0.5.0
 * preallocate), the layout version, the item count and the sum of the item hashes. The snapshot is
 * current if its count and sum match those in the store, which each commit updates
 * (`record-layout.ts`), even under an older release that ignores the snapshot. Everything other
 * than items is always read from the store.
 *
 * The other blocks hold the items in dot order, each as a length (4 bytes, big-endian) followed by
 * the value of its record.
 */
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import { decodeItem, readInt32BE, writeInt32BE } from '../item.ts'
import type { Item } from '../item.ts'
import type { Replica } from '../replica.ts'
import { HASH_BYTES, writeItemRecordValue } from './record-layout.ts'
import type { StoreChecksums } from './record-layout.ts'
import { computeChecksums } from './records.ts'

const VERSION = 1
const LENGTH_BYTES = 4
/**
 * Maximum size of a block of the snapshot file. An item above this size gets a block of its own.
 */
const BLOCK_BYTES = 256 * 1024

function snapshotHeaderFields({ count, items }: StoreChecksums): number[] {
  return [VERSION, count, ...items.map((value) => value >>> 0)]
}

/** Whether the header of a snapshot file matches the store's checksums. */
export function isSnapshotCurrent(header: Uint8Array, storeChecksums: StoreChecksums): boolean {
  const expected = snapshotHeaderFields(storeChecksums)
  const [, ...found] = unpackNumbers(header, 1 + expected.length) ?? []
  return expected.every((number, at) => number === found[at])
}

/**
 * Yields the blocks of a snapshot file. The buffer is reused, so a block is valid only until the
 * next is requested. The replica must not change during iteration.
 */
export function* encodeSnapshotBlocks(replica: Replica): Generator<Uint8Array, undefined> {
  yield packNumbers([replica.slabs.liveBytes, ...snapshotHeaderFields(computeChecksums(replica))])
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
    writeInt32BE(block, used, length)
    writeItemRecordValue(item, block, used + LENGTH_BYTES)
    used += needed
  }
  if (used > 0) yield block.subarray(0, used)
  return undefined
}

/**
 * Calls `onItem` for each item of a snapshot block. Each item's hash is read from the block, not
 * recomputed. Returns false if the block is malformed, or `onItem` rejects an item.
 */
export function readSnapshotBlock(block: Uint8Array, onItem: (item: Item) => boolean): boolean {
  const hash = new Uint8Array(HASH_BYTES)
  const storedHash = (): Uint8Array => hash
  let at = 0
  while (at + LENGTH_BYTES <= block.length) {
    const from = at + LENGTH_BYTES
    at = from + (readInt32BE(block, at) >>> 0)
    if (at > block.length) return false
    for (let i = 0; i < HASH_BYTES; i++) hash[i] = block[from + i]!
    const item = decodeItem(block.subarray(from + HASH_BYTES, at), storedHash)
    if (item === undefined || !onItem(item)) return false
  }
  return at === block.length
}
