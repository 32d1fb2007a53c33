/** Loads a part of a backup, or of a snapshot of the daemon, into a replica, where it can be read as a daemon reads it. */
import { rmSync } from 'node:fs'
import path from 'node:path'
import type { ControlClient } from '../../control/client/client.ts'
import type { Item } from '../../core/map/item.ts'
import { decodeRecordContent } from '../../core/map/records/record-layout.ts'
import { Replica } from '../../core/map/replica.ts'
import { deriveClusterIdentity } from '../../daemon/engine/cluster.ts'
import { HearsayError } from '../../errors.ts'
import type { StoreRecord } from '../../store/store.ts'
import { VALUE_FILE, ValueFile } from '../../store/value-file.ts'

/** Beyond this much memory, values move to a temporary file, as in a daemon. */
const RESIDENT_BYTES = 32 * 1024 * 1024

/** @param scratch the directory for that file */
export async function loadItems(
  source: AsyncIterable<StoreRecord[]> | Iterable<StoreRecord[]>,
  isWanted: (item: Item) => boolean,
  scratch: string,
): Promise<Replica> {
  const replica = new Replica(deriveClusterIdentity(undefined).hash, {
    disk: createValueFile(scratch),
    excessBytes: (bytes) => bytes - RESIDENT_BYTES,
  })
  for await (const records of source) {
    for (const record of records) {
      const content = decodeRecordContent(record)
      if (typeof content !== 'string' && 'item' in content && isWanted(content.item))
        replica.stage(content.item)
    }
  }
  replica.load([])
  return replica
}

function createValueFile(directory: string): ValueFile {
  return new ValueFile(directory, {
    // The open file needs no name. So the next one can have it, and a kill leaves no value behind.
    created: () => rmSync(path.join(directory, VALUE_FILE)),
    // What the disk refuses stays in memory.
    writeFailed: () => undefined,
    keepFailed: () => undefined,
    readFailed(cause) {
      const message = `a value cannot be read back from ${directory}: check that disk, or set TMPDIR to another one`
      throw new HearsayError('STORE_FAILED', message, { cause })
    },
  })
}

export async function* snapshotRecords(client: ControlClient): AsyncGenerator<StoreRecord[]> {
  for await (const part of await client.snapshot()) if ('records' in part) yield part.records
}
