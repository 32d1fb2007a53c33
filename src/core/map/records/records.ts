/**
 * The batches of records that a replica writes to its store (`record-layout.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary } from '../../dots/bytes.ts'
import { EMPTY, encodeIntervals } from '../../dots/intervals.ts'
import { STATE_BYTES } from '../change-log/change-entry.ts'
import type { Change } from '../change.ts'
import type { Hash } from '../item.ts'
import type { RawBatch, RawRecord } from './raw-batch.ts'
import {
  encodeActorKey,
  addItemToSum,
  addHashToSum,
  CONTEXT,
  encodeMeta,
  HEARSAY,
  encodeItemKey,
  encodeItemValue,
  MAP,
  META,
  NO_META,
  hashToSum,
} from './record-layout.ts'
import type { Meta, Sums } from './record-layout.ts'
import type { Replica } from '../replica.ts'
import { encodeWatermarksRecord } from '../change-log/change-log.ts'
import { encodeOrderState } from '../../order/watermarks.ts'

/** Maximum records per batch when rewriting a store. */
const REWRITE_BATCH_RECORDS = 1024
/** Soft limit on the item bytes per batch when rewriting a store. The last item may exceed it. */
const REWRITE_BATCH_BYTES = 1024 * 1024

/** The atomic batch that changes the store from the replica's state to the change's. */
export function encodeBatch(change: Change, meta: Meta, hash: Hash): RawBatch {
  const { replica } = change
  const sums = computeChecksums(replica)
  sums.count += change.added.size - change.removed.size
  const puts: RawRecord[] = []
  const deletes: Uint8Array[] = []
  for (const item of change.removed) {
    addItemToSum(sums.items, item, -1)
    deletes.push(encodeItemKey(item))
  }
  for (const item of change.added) {
    addItemToSum(sums.items, item, 1)
    puts.push({ key: encodeItemKey(item), value: encodeItemValue(item) })
  }
  const { context } = replica
  for (const [actor, after] of change.seenAfter) {
    const before = context.get(actor)
    if (before.length > 0)
      addHashToSum(sums.context, hashToSum(context.encode(actor, before).hash), -1)
    if (after.length === 0) {
      deletes.push(encodeActorKey(CONTEXT, actor))
      continue
    }
    const encoded = context.encode(actor, after)
    addHashToSum(sums.context, hashToSum(encoded.hash), 1)
    puts.push({ key: encodeActorKey(CONTEXT, actor), value: encoded.bytes })
  }
  for (const [actor, dots] of change.hearsay) {
    const value = encodeIntervals(replica.hearsay.with(actor, dots))
    puts.push({ key: encodeActorKey(HEARSAY, actor), value })
  }
  change.tentative.write({ puts, deletes })
  const { watermarks } = change
  if (watermarks.needsRecord) puts.push(encodeWatermarksRecord(encodeOrderState(watermarks.after)))
  puts.push({ key: Uint8Array.of(META), value: encodeMeta(meta, sums, hash) })
  return { puts, deletes }
}

/**
 * The id of the map's state after a batch, which watchers use as a resume cursor. It is a prefix of
 * the metadata record's hash, which covers the checksums, the item count and the clock.
 */
export function stateIdAfterBatch({ puts }: RawBatch): string {
  return stateIdOfMeta(puts.findLast(({ key }) => key[0] === META)!.value)
}

/** The hash that identifies the replica's current state in the change log, computed from memory. */
export function currentStateId(replica: Replica, meta: Meta, hash: Hash): string {
  return stateIdOfMeta(encodeMeta(meta, computeChecksums(replica), hash))
}

function stateIdOfMeta(meta: Uint8Array): string {
  return toBinary(meta.subarray(0, STATE_BYTES))
}

export function computeChecksums(replica: Replica): Sums {
  const { count, lanes } = replica.sum(undefined, undefined)
  return { count, items: [...lanes], context: hashToSum(replica.context.hash()) }
}

/**
 * The first batch of a new store: its header records, which are the map id, empty metadata and, for
 * a map without a network key, the map identity.
 */
export function encodeBirth(map: Uint8Array, hash: Hash, identity?: string): RawBatch {
  const sums: Sums = { count: 0, items: [0, 0, 0, 0], context: [0, 0, 0, 0] }
  return {
    puts: [
      { key: Uint8Array.of(MAP), value: map },
      { key: Uint8Array.of(META), value: encodeMeta(NO_META, sums, hash) },
      ...identityRecords(identity),
    ],
    deletes: [],
  }
}

/** Adds a change of the map's identity to a batch. */
export function addIdentityChange(
  batch: RawBatch,
  before: string | undefined,
  after?: string,
): void {
  batch.deletes.push(...identityRecords(before).map(({ key }) => key))
  batch.puts.push(...identityRecords(after))
}

function identityRecords(identity: string | undefined): RawRecord[] {
  if (identity === undefined) return []
  return [{ key: encodeActorKey(CONTEXT, identity), value: encodeIntervals(EMPTY) }]
}

/**
 * Encodes a whole replica as batches for an empty store. The store is valid only after the last
 * batch. The replica must not change during iteration.
 */
export function* encodeReplica(
  replica: Replica,
  meta: Meta,
  map: Uint8Array,
  hash: Hash,
): Generator<RawBatch> {
  let puts: RawRecord[] = [
    { key: Uint8Array.of(MAP), value: map },
    ...identityRecords(meta.identity),
    encodeWatermarksRecord(encodeOrderState(replica.watermarks.state)),
    ...replica.tentative.records(),
  ]
  let bytes = 0
  for (const [actor, dots] of replica.hearsay) {
    puts.push({ key: encodeActorKey(HEARSAY, actor), value: encodeIntervals(dots) })
  }
  for (const entry of replica.changes.records()) {
    puts.push(entry)
    if (puts.length < REWRITE_BATCH_RECORDS) continue
    yield { puts, deletes: [] }
    puts = []
  }
  for (const [actor, seen] of replica.context) {
    puts.push({ key: encodeActorKey(CONTEXT, actor), value: encodeIntervals(seen) })
    if (puts.length < REWRITE_BATCH_RECORDS) continue
    yield { puts, deletes: [] }
    puts = []
  }
  for (const item of replica.fromDot('', 0)) {
    puts.push({ key: encodeItemKey(item), value: encodeItemValue(item) })
    bytes += item.envelopeBytes
    if (puts.length < REWRITE_BATCH_RECORDS && bytes < REWRITE_BATCH_BYTES) continue
    yield { puts, deletes: [] }
    puts = []
    bytes = 0
  }
  puts.push({ key: Uint8Array.of(META), value: encodeMeta(meta, computeChecksums(replica), hash) })
  yield { puts, deletes: [] }
}
