/** Backups with exactly the values that a test needs. */
import { encodeIntervals } from '../../../../src/core/dots/intervals.ts'
import { KIND_REGISTER, makeItem } from '../../../../src/core/items/item.ts'
import {
  encodeActorKey,
  CONTEXT_RECORD,
  encodeItemRecordKey,
  encodeItemRecordValue,
  MAP_ID_RECORD,
} from '../../../../src/core/map/records/record-layout.ts'
import { deriveClusterIdentity } from '../../../../src/daemon/engine/cluster.ts'
import type { BackupManifest, DaemonMap, SnapshotPart } from '../../../../src/api/daemon.ts'
import type { StoreRecord } from '../../../../src/store/store.ts'
import { manifestOf, sent } from '../../../unit/store/snapshots.ts'
import { collect } from '../../../harness/control.ts'

const ACTOR = 'a'.repeat(16)

/** A key that was written, or null if the value of this write is gone. */
export type Write = string | { key: string; expiry?: number; kind?: number } | null

/** Of a daemon that has seen these writes of one writer. Each value is the number of its write, from 1. */
export function snapshotOf(
  writes: Write[],
  manifest: Partial<BackupManifest> = {},
): AsyncGenerator<SnapshotPart> {
  const { hash } = deriveClusterIdentity(undefined)
  const records: StoreRecord[] = [
    { key: encodeActorKey(CONTEXT_RECORD, ACTOR), value: encodeIntervals([1, writes.length]) },
  ]
  for (const [i, write] of writes.entries()) {
    if (write === null) continue
    const {
      key,
      expiry = 0,
      kind = KIND_REGISTER,
    } = typeof write === 'string' ? { key: write } : write
    const stamp = { actor: ACTOR, counter: i + 1, ms: i + 1, tick: 0 }
    const item = makeItem(kind, { ...stamp, key, expiry, value: Buffer.from(`${i + 1}`) }, hash)
    records.push({ key: encodeItemRecordKey(item), value: encodeItemRecordValue(item) })
  }
  records.push({ key: Uint8Array.of(MAP_ID_RECORD), value: new Uint8Array(16) })
  return sent(
    { records: records.slice(0, 2) },
    { records: records.slice(2) },
    { manifest: { ...manifestOf(records), ...manifest } },
  )
}

/** The fields of a manifest that identify this map and its fleet. */
export async function originOf(of: DaemonMap): Promise<Partial<BackupManifest>> {
  const last = (await collect(of.snapshot())).at(-1) as { manifest: BackupManifest }
  const { cluster, map, mapName, bytesMax, role } = last.manifest
  return { cluster, map, ...(mapName && { mapName, bytesMax: bytesMax! }), ...(role && { role }) }
}
