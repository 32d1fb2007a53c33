/** What a daemon sends for a backup, made without a daemon. */
import type { BackupManifest, SnapshotPart } from '../../../src/api/daemon.ts'
import { RecordsChecksum } from '../../../src/store/backup-dir.ts'
import type { StoreRecord } from '../../../src/store/store.ts'

export function manifestOf(records: readonly StoreRecord[]): BackupManifest {
  const checksum = new RecordsChecksum()
  for (const record of records) checksum.add(record)
  return {
    format: 1,
    at: 5,
    version: '1.2.3',
    name: 'a',
    peerId: 'peer',
    cluster: 'cluster',
    map: 'map',
    completeness: { state: 'complete-as-of', asOf: 4 },
    records: records.length,
    items: 2,
    dots: 3,
    actors: 1,
    context: 'context',
    fingerprint: 'fingerprint',
    checksum: checksum.digest(),
  }
}

export async function* sent(...parts: (SnapshotPart | Error)[]): AsyncGenerator<SnapshotPart> {
  for (const part of parts) {
    await Promise.resolve()
    if (part instanceof Error) throw part
    yield part
  }
}
