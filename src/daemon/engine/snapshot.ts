/**
 * A consistent copy of the store while the daemon runs, for backups.
 *
 * It is the state between two batches, read from the disk and checked on the way: the checksum of every record, the hash of
 * every item, sums and count (R8 loss-detection). So a backup cannot silently contain damage. If
 * the store is damaged, the copy ends with an error instead of the manifest.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { setImmediate } from 'node:timers/promises'
import { toHex } from '../../core/dots/bytes.ts'
import { Loader } from '../../core/map/records/loader.ts'
import type { Hash } from '../../core/items/item.ts'
import type { BackupManifest, SnapshotPart } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { RecordsChecksum } from '../../store/backup-dir.ts'
import type { Store } from '../../store/store.ts'

/** What the manifest says about the daemon. */
export type Origin = Pick<
  BackupManifest,
  | 'version'
  | 'name'
  | 'peerId'
  | 'cluster'
  | 'map'
  | 'completeness'
  | 'mapName'
  | 'bytesMax'
  | 'role'
>

/** Records in ascending order of their keys, and the manifest last. Throws STORE_DAMAGED instead of the manifest. */
export async function* streamSnapshot(
  store: Pick<Store, 'load'>,
  hash: Hash,
  origin: Origin,
): AsyncGenerator<SnapshotPart> {
  const at = Date.now()
  const loader = new Loader(hash, false)
  const checksum = new RecordsChecksum()
  let isDamaged = false
  const damaged = (what: string): void => {
    isDamaged = true
    loader.damaged(what)
  }
  for await (const records of store.load(damaged)) {
    loader.add(records)
    for (const record of records) checksum.add(record)
    if (isDamaged) break
    yield { records }
    await setImmediate()
  }
  const damage = loader.check()
  if (damage.length > 0) throw corruptStoreError(damage)
  const { format, items, fingerprint, context, dots, actors } = loader.summary()
  yield {
    manifest: {
      format,
      at,
      ...origin,
      records: checksum.recordCount,
      items,
      dots,
      actors,
      context: toHex(context),
      fingerprint: toHex(fingerprint),
      checksum: checksum.digest(),
    },
  }
}

function corruptStoreError(damage: readonly string[]): HearsayError {
  return new HearsayError(
    'STORE_DAMAGED',
    `the store is damaged (${damage.slice(0, 3).join('; ')}) so it cannot be backed up. Repeat the backup, which then reads from memory, and run "hearsay verify", which writes the store again`,
  )
}
