/**
 * How a replica is laid out in its store. The first byte of a key is the record type.
 *
 * | key                          | value                                                         |
 * |------------------------------|---------------------------------------------------------------|
 * | `c` actor (16)               | intervals of that actor in the context (`stored-context.ts`)  |
 * | `h` actor (16)               | the actor's dots whose removal only a peer has reported       |
 * |                              | (`second-hand-removals.ts`)                                   |
 * | `i` actor (16) counter (8)   | item hash (16), encoded item                                  |
 * | `m`                          | hash of this record (16), item count, sum of the item hashes, |
 * |                              | hash of the context, time of the last full sync, clock;       |
 * |                              | in data format 2 also `ReplicaHistory`                        |
 * | `v`                          | map id (16)                                                   |
 *
 * An unknown record type counts as corruption, so these records reuse the types `c` and `h`:
 *
 * | key                          | value                                                         |
 * |------------------------------|---------------------------------------------------------------|
 * | `c` identity (16)            | empty: the key itself holds the map's identity (see below)    |
 * | `h` zeros (12) number (4)    | an entry of the change log (`change-log.ts`)                  |
 * | `h` zeros (12) 2^31 + n (4)  | tentative removals (`tentative-removal-log.ts`)               |
 * | `h` zeros (12) 3*2^30+n (4)  | unfinished pulls (`unfinished-pulls.ts`)                      |
 * | `h` zeros (12) 2^32-2 (4)    | garbage collection's ledger (`stored-gc-ledger.ts`)           |
 * | `h` zeros (12) ones (4)      | the watermarks (`map/watermarks/watermarks.ts`)               |
 *
 * Every batch writes `m`, the metadata record, so a lost, stale or modified record causes a
 * checksum mismatch. Detection is essential (R8 loss-detection). A lost item looks exactly like a
 * removed item. A spurious dot in the context makes the replica ignore the write with that dot. A
 * missing dot makes an old write look new.
 *
 * A corrupt store therefore loads as the intact items, with exactly their dots as the context. No
 * dot then lacks its item, so peers see no removals, and they resend what was lost.
 *
 * The map id is derived from the network key, the cluster's shared secret. Clusters without that
 * secret all have the same map id, so a random *identity* tells them apart (`map-identity.ts`). No
 * checksum covers the identity.
 *
 * No checksum covers the `h` records of actors either. If one is lost, this replica may confirm a
 * removal that it only heard of. That does harm only if a second corrupt replica reported it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { fromBinaryString, sameBytes, toBinaryString } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { decodeIntervals } from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { packNumbers, unpackNumbers } from '../../wire/numbers.ts'
import { ACTOR_BYTES, peerHashOfActor } from '../../dots/dot.ts'
import { decodeItem, readInt32BE, writeInt32BE } from '../../items/item.ts'
import type { Hash, Item } from '../../items/item.ts'
import type { RawRecord } from './raw-batch.ts'
import { allocPooledBytes } from '../../../util/latin1.ts'

/** Record types: the first byte of a record's key. */
export const CONTEXT_RECORD = 0x63
export const SECOND_HAND_RECORD = 0x68
export const ITEM_RECORD = 0x69
export const META_RECORD = 0x6d
export const MAP_ID_RECORD = 0x76
export const HASH_BYTES = 16
export const MAP_ID_BYTES = 16
/**
 * Number of fields in the metadata record, indexed by data format. Data format 1 has the version,
 * the item count, two checksums of four 32-bit words, `completeAsOf`, `clock` and `lossAt`. Data
 * format 2 adds five fields.
 */
const META_FIELD_COUNTS = [undefined, 13, 18]

/** The persistent state of garbage collection (`expiry/gc/collector.ts`). */
export interface GcHistory {
  /**
   * Whether this daemon has had peers that might still be members. Set when a peer connects, and
   * cleared when all other members have left.
   */
  hadFleet: boolean
  /**
   * Values up to this timestamp may have been deleted without the confirmation of a member that
   * was removed (`expiry/gc/forced-gc-mark.ts`).
   */
  forcedAt: number
}

export interface ReplicaHistory extends GcHistory {
  /** Only a rollback reads it. 2 says that peers know data format 2, and counters of several items. */
  layout: number
  /**
   * Present while the map's founder catches up with a peer: the sync time that it assumes afterwards
   * (`self/completeness.ts`). Such a daemon has had peers, so the time is stored in the field of
   * `hadFleet`.
   */
  founderAsOf?: number
}

export const EMPTY_HISTORY: ReplicaHistory = { layout: 2, hadFleet: false, forcedAt: 0 }

/**
 * Data format 1 does not note whether there was a fleet, but shows whether several daemons have
 * written. Without that, a member that stored no member list would collect garbage as if alone.
 */
export function historyOfFormat1(actors: Iterable<ActorId>): ReplicaHistory {
  return { ...EMPTY_HISTORY, hadFleet: new Set(Array.from(actors, peerHashOfActor)).size > 1 }
}

/** The metadata of a replica. Times are wall-clock milliseconds; 0 for never. */
export interface ReplicaMeta {
  /** The replica has all writes that the fleet had at this time (`self/completeness.ts`). */
  completeAsOf: number
  /** The wall clock at the latest commit. Used at startup to detect a clock that was set back. */
  clock: number
  /** When data loss was detected; 0 once peers have resent the lost records. */
  lossAt: number
  /**
   * A random id that keeps unrelated clusters from merging if they have no shared secret (network
   * key). A binary string of 16 bytes; absent until one is generated or adopted from a peer.
   */
  identity?: string
  /**
   * Absent in a store of data format 1, until its first commit. The change log names a state by the
   * hash of this record, so a loaded one must encode to the same bytes again.
   */
  history?: ReplicaHistory
}

/** The metadata of a new replica. */
export const EMPTY_META: ReplicaMeta = {
  completeAsOf: 0,
  clock: 0,
  lossAt: 0,
  history: EMPTY_HISTORY,
}

/** An order-independent checksum: a sum of 128-bit hashes, in four separate 32-bit words. */
export type Checksum = [number, number, number, number]

/** The item count and checksums of a store. */
export interface StoreChecksums {
  count: number
  items: Checksum
  /** The hash of the causal context (`CausalContext.hash`). */
  context: Checksum
}

/**
 * A decoded store record: an actor's part of the causal context, or an item. `neither` stands for
 * any other record type.
 */
export type RecordContent =
  { actor: ActorId; seen: Intervals } | { item: Item } | 'neither' | 'unreadable'

/**
 * Decodes a record for tools that inspect a backup. Does not verify an item's stored hash, because
 * that would need the cluster's secret key.
 */
export function decodeRecordContent({ key, value }: RawRecord): RecordContent {
  if (key[0] === CONTEXT_RECORD) {
    const seen = decodeIntervals(value)
    return seen === undefined ? 'unreadable' : { actor: toBinaryString(key.subarray(1)), seen }
  }
  if (key[0] !== ITEM_RECORD) return 'neither'
  const item = decodeStoredItem(value, () => value.subarray(0, HASH_BYTES))
  return item === undefined ? 'unreadable' : { item }
}

export function decodeStoredItem(value: Uint8Array, hash: Hash): Item | undefined {
  return decodeItem(value.subarray(HASH_BYTES), hash)
}

export function storeFormatOf({ history }: ReplicaMeta): 1 | 2 {
  return history === undefined ? 1 : 2
}

export function encodeMeta(
  meta: ReplicaMeta,
  { count, items, context }: StoreChecksums,
  hash: Hash,
): Uint8Array {
  const unsigned = [...items, ...context].map((value) => value >>> 0)
  const { history: more } = meta
  const fleet =
    more?.founderAsOf === undefined
      ? Number(more?.hadFleet)
      : Math.max(2, Math.floor(more.founderAsOf))
  const numbers = packNumbers([
    storeFormatOf(meta),
    count,
    ...unsigned,
    meta.completeAsOf,
    meta.clock,
    meta.lossAt,
    // `Math.sign(…)` and 0 fill two fields that nothing reads.
    ...(more ? [more.layout, fleet, Math.sign(more.forcedAt), 0, more.forcedAt] : []),
  ])
  const bytes = new Uint8Array(HASH_BYTES + numbers.length)
  bytes.set(hash(numbers))
  bytes.set(numbers, HASH_BYTES)
  return bytes
}

export function decodeMeta(
  bytes: Uint8Array,
  hash: Hash,
): { meta: ReplicaMeta; sums: StoreChecksums } | undefined {
  const packed = bytes.subarray(HASH_BYTES)
  if (!sameBytes(hash(packed), bytes.subarray(0, HASH_BYTES))) return undefined
  const numbers = unpackNumbers(packed, META_FIELD_COUNTS.at(-1)!)
  if (numbers === undefined || numbers.length !== META_FIELD_COUNTS[numbers[0] ?? 0])
    return undefined
  const at = (index: number): number => numbers[index]!
  const sum = (index: number): Checksum => [
    at(index) | 0,
    at(index + 1) | 0,
    at(index + 2) | 0,
    at(index + 3) | 0,
  ]
  const meta: ReplicaMeta = { completeAsOf: at(10), clock: at(11), lossAt: at(12) }
  if (at(0) === 2) meta.history = { layout: at(13), hadFleet: at(14) > 0, forcedAt: at(17) }
  if (meta.history !== undefined && at(14) > 1) meta.history.founderAsOf = at(14)
  return { sums: { count: at(1), items: sum(2), context: sum(6) }, meta }
}

export function encodeActorKey(recordType: number, actor: ActorId): Uint8Array {
  const key = new Uint8Array(1 + ACTOR_BYTES)
  key[0] = recordType
  key.set(fromBinaryString(actor), 1)
  return key
}

/**
 * The store key of an item. Like `encodeItemRecordValue`, this avoids temporary arrays, because it
 * runs for every committed item.
 */
export function encodeItemRecordKey({ actor, counter }: Item): Uint8Array {
  const key = new Uint8Array(1 + ACTOR_BYTES + 8)
  key[0] = ITEM_RECORD
  for (let i = 0; i < ACTOR_BYTES; i++) key[1 + i] = actor.charCodeAt(i)
  writeInt32BE(key, 1 + ACTOR_BYTES, Math.floor(counter / 2 ** 32))
  writeInt32BE(key, 5 + ACTOR_BYTES, counter)
  return key
}

export function encodeItemRecordValue(item: Item): Uint8Array {
  const value = allocPooledBytes(HASH_BYTES + item.envelopeBytes)
  writeItemRecordValue(item, value, 0)
  return value
}

export function writeItemRecordValue(item: Item, into: Uint8Array, at: number): void {
  writeInt32BE(into, at, item.lane0)
  writeInt32BE(into, at + 4, item.lane1)
  writeInt32BE(into, at + 8, item.lane2)
  writeInt32BE(into, at + 12, item.lane3)
  into.set(item.envelope, at + HASH_BYTES)
}

/**
 * Whether a record's stored hash matches the item. Like `matchesRecordKey`, this allocates nothing,
 * because it runs for every item at startup.
 */
export function matchesStoredHash(item: Item, value: Uint8Array): boolean {
  return (
    readInt32BE(value, 0) === item.lane0 &&
    readInt32BE(value, 4) === item.lane1 &&
    readInt32BE(value, 8) === item.lane2 &&
    readInt32BE(value, 12) === item.lane3
  )
}

export function matchesRecordKey(item: Item, key: Uint8Array): boolean {
  if (key.length !== 1 + ACTOR_BYTES + 8) return false
  for (let i = 0; i < ACTOR_BYTES; i++) {
    if (key[1 + i] !== item.actor.charCodeAt(i)) return false
  }
  const high = readInt32BE(key, 1 + ACTOR_BYTES) >>> 0
  return high * 2 ** 32 + (readInt32BE(key, 5 + ACTOR_BYTES) >>> 0) === item.counter
}

export function isIdentityRecord({ key, value }: RawRecord): boolean {
  return key[0] === CONTEXT_RECORD && value.length === 0
}

export function addItemToChecksum(checksum: Checksum, item: Item, sign: 1 | -1): void {
  addHashToChecksum(checksum, [item.lane0, item.lane1, item.lane2, item.lane3], sign)
}

export function addHashToChecksum(checksum: Checksum, hash: Checksum, sign: 1 | -1): void {
  checksum[0] = (checksum[0] + sign * hash[0]) | 0
  checksum[1] = (checksum[1] + sign * hash[1]) | 0
  checksum[2] = (checksum[2] + sign * hash[2]) | 0
  checksum[3] = (checksum[3] + sign * hash[3]) | 0
}

export function hashToChecksum(hash: Uint8Array): Checksum {
  return [readInt32BE(hash, 0), readInt32BE(hash, 4), readInt32BE(hash, 8), readInt32BE(hash, 12)]
}
