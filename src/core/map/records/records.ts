/**
 * The batches of records that a replica writes to its store (`record-layout.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { EMPTY, encodeIntervals } from '../../dots/intervals.ts'
import { STATE_ID_BYTES } from '../change-log/change-entry.ts'
import type { Change } from '../change.ts'
import type { Hash } from '../../items/item.ts'
import type { RawBatch, RawRecord } from './raw-batch.ts'
import {
  encodeActorKey,
  addItemToChecksum,
  CONTEXT_RECORD,
  encodeMeta,
  SECOND_HAND_RECORD,
  encodeItemRecordKey,
  encodeItemRecordValue,
  MAP_ID_RECORD,
  META_RECORD,
  EMPTY_META,
} from './record-layout.ts'
import type { ReplicaMeta, StoreChecksums } from './record-layout.ts'
import type { Replica } from '../replica.ts'
import { encodeWatermarksRecord } from '../change-log/change-log.ts'
import { encodeWatermarkState } from '../watermarks/watermarks.ts'

/** Maximum records per batch when rewriting a store. */
const REWRITE_BATCH_RECORDS = 1024
/** Soft limit on the item bytes per batch when rewriting a store. The last item may exceed it. */
const REWRITE_BATCH_BYTES = 1024 * 1024

/**
 * Encodes a `Change` as one atomic batch of store puts and deletes.
 * @param isPulling whether records of the context may lag (`stored-context.ts`)
 */
export function encodeBatch(
  change: Change,
  meta: ReplicaMeta,
  hash: Hash,
  isPulling = false,
): RawBatch {
  const { replica } = change
  const sums = computeChecksums(replica)
  sums.count += change.added.size - change.removed.size
  const puts: RawRecord[] = []
  const deletes: Uint8Array[] = []
  for (const item of change.removed) {
    addItemToChecksum(sums.items, item, -1)
    deletes.push(encodeItemRecordKey(item))
  }
  for (const item of change.added) {
    addItemToChecksum(sums.items, item, 1)
    puts.push({ key: encodeItemRecordKey(item), value: encodeItemRecordValue(item) })
  }
  sums.context = replica.storedContext.addRecordsToBatch({ puts, deletes }, change, isPulling)
  for (const [actor, dots] of change.secondHandRemovals) {
    const value = encodeIntervals(replica.hearsay.countersAfterAdding(actor, dots))
    puts.push({ key: encodeActorKey(SECOND_HAND_RECORD, actor), value })
  }
  change.tentative.addRecordsToBatch({ puts, deletes })
  replica.unfinishedPulls.addRecordsToBatch({ puts, deletes })
  replica.dropped.stored.addRecordsToBatch({ puts, deletes }, change.cacheUpdates, hash)
  const { watermarks } = change
  if (watermarks.shouldPersist)
    puts.push(encodeWatermarksRecord(encodeWatermarkState(watermarks.stateAfterCommit)))
  puts.push({ key: Uint8Array.of(META_RECORD), value: encodeMeta(meta, sums, hash) })
  return { puts, deletes }
}

/**
 * The id of the map's state after a batch, which watchers use as a resume cursor. It is a truncated
 * hash of the batch's metadata record, which holds the checksums of all items and dots, the item
 * count and the commit time.
 */
export function mapStateIdAfterBatch({ puts }: RawBatch): string {
  return truncatedMetaRecordHash(puts.findLast(({ key }) => key[0] === META_RECORD)!.value)
}

/**
 * The id of the map's current state, as the change log uses it. Computed from the loaded replica,
 * without reading the store.
 */
export function currentMapStateId(replica: Replica, meta: ReplicaMeta, hash: Hash): string {
  return truncatedMetaRecordHash(encodeMeta(meta, computeChecksums(replica), hash))
}

function truncatedMetaRecordHash(encodedMeta: Uint8Array): string {
  return toBinaryString(encodedMeta.subarray(0, STATE_ID_BYTES))
}

export function computeChecksums(replica: Replica): StoreChecksums {
  const { count, lanes } = replica.sum(undefined, undefined)
  return { count, items: [...lanes], context: replica.storedContext.checksum }
}

/**
 * The first batch of a new store: the map id and empty metadata. If given, `identity` is stored
 * too. It tells apart clusters that have no shared secret, whose map ids are all the same.
 */
export function encodeBirth(mapId: Uint8Array, hash: Hash, identity?: string): RawBatch {
  const sums: StoreChecksums = { count: 0, items: [0, 0, 0, 0], context: [0, 0, 0, 0] }
  return {
    puts: [
      { key: Uint8Array.of(MAP_ID_RECORD), value: mapId },
      { key: Uint8Array.of(META_RECORD), value: encodeMeta(EMPTY_META, sums, hash) },
      ...encodeMapIdentityRecords(identity),
    ],
    deletes: [],
  }
}

/**
 * Replaces the stored map identity, the random id that tells apart clusters without a shared
 * secret. It changes when this daemon generates one, or adopts a peer's (`map-identity.ts`).
 */
export function addMapIdentityChange(
  batch: RawBatch,
  before: string | undefined,
  after?: string,
): void {
  batch.deletes.push(...encodeMapIdentityRecords(before).map(({ key }) => key))
  batch.puts.push(...encodeMapIdentityRecords(after))
}

function encodeMapIdentityRecords(identity: string | undefined): RawRecord[] {
  if (identity === undefined) return []
  return [{ key: encodeActorKey(CONTEXT_RECORD, identity), value: encodeIntervals(EMPTY) }]
}

/**
 * Encodes a whole replica as batches for an empty store. The store is valid only after the last
 * batch. The replica must not change during iteration.
 */
export function* encodeReplica(
  replica: Replica,
  meta: ReplicaMeta,
  mapId: Uint8Array,
  hash: Hash,
): Generator<RawBatch> {
  let puts: RawRecord[] = [
    { key: Uint8Array.of(MAP_ID_RECORD), value: mapId },
    ...encodeMapIdentityRecords(meta.identity),
    encodeWatermarksRecord(encodeWatermarkState(replica.watermarks.state)),
    ...replica.tentative.toStoreRecords(),
    ...replica.unfinishedPulls.toStoreRecords(),
  ]
  let bytes = 0
  for (const [actor, dots] of replica.hearsay) {
    puts.push({ key: encodeActorKey(SECOND_HAND_RECORD, actor), value: encodeIntervals(dots) })
  }
  for (const entry of replica.changes.toStoreRecords()) {
    puts.push(entry)
    if (puts.length < REWRITE_BATCH_RECORDS) continue
    yield { puts, deletes: [] }
    puts = []
  }
  for (const [actor] of replica.context) {
    const seen = replica.storedContext.recordOf(actor)
    if (seen.length === 0) continue
    puts.push({ key: encodeActorKey(CONTEXT_RECORD, actor), value: encodeIntervals(seen) })
    if (puts.length < REWRITE_BATCH_RECORDS) continue
    yield { puts, deletes: [] }
    puts = []
  }
  for (const item of replica.fromDot('', 0)) {
    puts.push({ key: encodeItemRecordKey(item), value: encodeItemRecordValue(item) })
    bytes += item.envelopeBytes
    if (puts.length < REWRITE_BATCH_RECORDS && bytes < REWRITE_BATCH_BYTES) continue
    yield { puts, deletes: [] }
    puts = []
    bytes = 0
  }
  puts.push({
    key: Uint8Array.of(META_RECORD),
    value: encodeMeta(meta, computeChecksums(replica), hash),
  })
  yield { puts, deletes: [] }
}
