/**
 * The snapshot file of a replica: its items, in blocks that load several times faster than the
 * store's records. The file is only a cache. The user documentation calls it the image.
 *
 * The first block is a header. It holds the memory of the items,
 * the layout version, the item count and the sum of the item hashes. The snapshot is
 * current if its count and sum match those in the store, which each commit updates
 * (`record-layout.ts`). Everything other
 * than items is always read from the store.
 *
 * The other blocks hold the items in dot order, each as a length (4 bytes, big-endian) followed by
 * the value of its record. In version 2 the highest bit of the length marks an item whose value stays
 * on the disk (V10 kept-logs): its actor, the id of its log (8 bytes), the size of its slab (4 bytes),
 * and its cold record (`packed-items.ts`).
 *
 * Rules: docs/internals/store.md#values-on-disk
 */
import { sliceToBinary } from '../../dots/bytes.ts'
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import { decodeItem, readInt32BE, writeInt32BE } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import type { KeptItem } from '../packed-items.ts'
import type { Replica } from '../replica.ts'
import { HASH_BYTES, writeItemRecordValue } from './record-layout.ts'
import type { StoreChecksums } from './record-layout.ts'
import { computeChecksums } from './records.ts'

/** Version 1 is the same, without values on disk. */
const VERSION = 2
const LENGTH_BYTES = 4
const IS_KEPT = 0x80000000
/** The offsets in a kept item. */
const LOG_ID = ACTOR_BYTES
const SLAB_BYTES = LOG_ID + 8
const RECORD = SLAB_BYTES + 4
/**
 * Maximum size of a block of the snapshot file. An item above this size gets a block of its own.
 */
const BLOCK_BYTES = 256 * 1024

function snapshotHeaderFields({ count, items }: StoreChecksums): number[] {
  return [count, ...items.map((value) => value >>> 0)]
}

/** Whether the header of a snapshot file matches the store's checksums. */
export function isSnapshotCurrent(header: Uint8Array, storeChecksums: StoreChecksums): boolean {
  const expected = snapshotHeaderFields(storeChecksums)
  const [, version = 0, ...found] = unpackNumbers(header, 2 + expected.length) ?? []
  return version >= 1 && version <= VERSION && expected.every((number, at) => number === found[at])
}

/**
 * Yields the blocks of a snapshot file. The buffer is reused, so a block is valid only until the
 * next is requested. The replica must not change during iteration.
 */
export function* encodeSnapshotBlocks(replica: Replica): Generator<Uint8Array, undefined> {
  yield packNumbers([
    replica.slabs.liveBytes,
    VERSION,
    ...snapshotHeaderFields(computeChecksums(replica)),
  ])
  let block = new Uint8Array(BLOCK_BYTES)
  let used = 0
  for (const item of replica.fromDot('', 0)) {
    const kept = replica.keep(item)
    const length =
      kept === undefined ? HASH_BYTES + item.envelopeBytes : RECORD + kept.record.length
    const needed = LENGTH_BYTES + length
    if (used > 0 && used + needed > BLOCK_BYTES) {
      yield block.subarray(0, used)
      used = 0
    }
    if (needed > block.length) block = new Uint8Array(needed)
    writeInt32BE(block, used, kept === undefined ? length : length | IS_KEPT)
    if (kept === undefined) writeItemRecordValue(item, block, used + LENGTH_BYTES)
    else writeKeptItem(kept, block, used + LENGTH_BYTES)
    used += needed
  }
  if (used > 0) yield block.subarray(0, used)
  return undefined
}

function writeKeptItem(kept: KeptItem, block: Uint8Array, at: number): void {
  for (let i = 0; i < ACTOR_BYTES; i++) block[at + i] = kept.actor.charCodeAt(i)
  writeInt32BE(block, at + LOG_ID, Math.floor(kept.logId / 2 ** 32))
  writeInt32BE(block, at + LOG_ID + 4, kept.logId)
  writeInt32BE(block, at + SLAB_BYTES, kept.slabBytes)
  block.set(kept.record, at + RECORD)
}

function readKeptItem(bytes: Uint8Array): KeptItem {
  return {
    actor: sliceToBinary(bytes, 0, ACTOR_BYTES),
    logId: readInt32BE(bytes, LOG_ID) * 2 ** 32 + (readInt32BE(bytes, LOG_ID + 4) >>> 0),
    slabBytes: readInt32BE(bytes, SLAB_BYTES),
    record: bytes.subarray(RECORD),
  }
}

/**
 * Calls `onItem` or `onKept` for each item of a snapshot block. Each item's hash is read from the block, not
 * recomputed. Returns false if the block is malformed, or a callback rejects an item.
 */
export function readSnapshotBlock(
  block: Uint8Array,
  onItem: (item: Item) => boolean,
  onKept: (kept: KeptItem) => boolean,
): boolean {
  const hash = new Uint8Array(HASH_BYTES)
  const storedHash = (): Uint8Array => hash
  let at = 0
  while (at + LENGTH_BYTES <= block.length) {
    const from = at + LENGTH_BYTES
    const length = readInt32BE(block, at)
    at = from + (length & ~IS_KEPT)
    if (at > block.length) return false
    if ((length & IS_KEPT) !== 0) {
      if (!onKept(readKeptItem(block.subarray(from, at)))) return false
      continue
    }
    for (let i = 0; i < HASH_BYTES; i++) hash[i] = block[from + i]!
    const item = decodeItem(block.subarray(from + HASH_BYTES, at), storedHash)
    if (item === undefined || !onItem(item)) return false
  }
  return at === block.length
}
