/**
 * Starts the engine again after a failed commit.
 *
 * Memory has all acknowledged writes, and none of that commit. So the map stays where it is, and the store is only checked against
 * it: there may be no room for a second copy. Nobody has learned of the failed commit, so it is undone if it has reached the disk.
 * If it has not, the store first gets the unsynced commits that were to be written with it
 * (R18 sync-before-send).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { setImmediate } from 'node:timers/promises'
import { sameBytes, toBinaryString } from '../../core/dots/bytes.ts'
import { Engine } from '../../core/engine/engine.ts'
import { Loader } from '../../core/map/records/loader.ts'
import { mergeBatches } from '../../core/map/records/raw-batch.ts'
import type { RawBatch, RawRecord } from '../../core/map/records/raw-batch.ts'
import type { ReplicaMeta } from '../../core/map/records/record-layout.ts'
import { encodeReplica } from '../../core/map/records/records.ts'
import type { Replica } from '../../core/map/replica.ts'
import type { EngineOptions } from '../../core/contract/settings.ts'
import type { Log } from '../../log.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import { readSystemClocks } from '../base/now.ts'
import { wrongClusterError, rewriteStore, REWRITTEN } from './load-engine.ts'
import type { FailedCommit } from './store-writer.ts'

const OUTDATED = 'commits that were acknowledged are missing'

interface InMemoryState {
  replica: Replica
  meta: ReplicaMeta
}

/** What the store has under the keys of a batch, by these keys. */
type StoredRecords = Map<string, { key: Uint8Array; value: Uint8Array | undefined }>

/** A store that is damaged, or lacks acknowledged writes, is written again. Throws STORE_OF_OTHER_CLUSTER. */
export async function reopenEngine(
  data: StoreDirectory,
  options: EngineOptions,
  log: Log,
  { failed, unsynced, ...memory }: InMemoryState & FailedCommit,
): Promise<Engine> {
  const { loader, stored } = await readStore(data, options, failed)
  const { map } = loader
  if (map !== undefined && !sameBytes(map, options.map)) {
    throw wrongClusterError(data.path, map, options)
  }
  const { replica } = memory
  let { meta } = memory
  const commit = (batch: RawBatch): Promise<void> =>
    data.withDataFormatRecorded(() => data.store.commit(batch, { sync: true }))
  const damage = loader.check()
  const isIntact = damage.length === 0 && map !== undefined
  if (
    isIntact &&
    failed.puts.length > 0 &&
    failed.puts.every((record) => isStored(record, stored))
  ) {
    await commit(await buildBatchToUndoCommit(stored, memory, options))
  } else if (isIntact && unsynced.length > 0) {
    await commit(mergeBatches(unsynced))
    return reopenEngine(data, options, log, { ...memory, failed, unsynced: [] })
  } else if (isIntact && loader.hasSumsOf(replica)) meta = loader.meta
  else {
    log.error({ code: 'STORE_DAMAGED', damage: damage.length > 0 ? damage : [OUTDATED] }, REWRITTEN)
    await rewriteStore(data, memory, options)
  }
  await data.store.releaseMemory()
  return new Engine(options, replica, meta, readSystemClocks())
}

async function readStore(
  { store }: StoreDirectory,
  { hash }: EngineOptions,
  { puts, deletes }: RawBatch,
): Promise<{ loader: Loader; stored: StoredRecords }> {
  const keys = [...puts.map(({ key }) => key), ...deletes]
  const stored: StoredRecords = new Map(
    keys.map((key) => [toBinaryString(key), { key, value: undefined }]),
  )
  const loader = new Loader(hash, false)
  for await (const records of store.load((what) => loader.damaged(what))) {
    loader.add(records)
    for (const { key, value } of records) {
      const one = stored.get(toBinaryString(key))
      if (one !== undefined) one.value = Uint8Array.from(value)
    }
  }
  return { loader, stored }
}

function isStored({ key, value }: RawRecord, stored: StoredRecords): boolean {
  const found = stored.get(toBinaryString(key))?.value
  return found !== undefined && sameBytes(found, value)
}

/** The batch that gives these keys the values that memory has for them. */
async function buildBatchToUndoCommit(
  stored: StoredRecords,
  { replica, meta }: InMemoryState,
  { map, hash }: EngineOptions,
): Promise<RawBatch> {
  const left = new Map(stored)
  const puts: RawRecord[] = []
  for (const batch of encodeReplica(replica, meta, map, hash)) {
    for (const record of batch.puts) if (left.delete(toBinaryString(record.key))) puts.push(record)
    await setImmediate()
  }
  return { puts, deletes: Array.from(left.values(), ({ key }) => key) }
}
