/**
 * Puts the store of a backup into a data directory. A daemon that starts on it is an old replica with a new actor (R7). It
 * pulls the changes that it lacks, and repair removes the values that the fleet has removed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import type { BackupManifest } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import type { Backup } from '../../store/backup-dir.ts'
import { openDataDirectory } from '../../store/data-dir.ts'
import { writeRestoredAt } from '../../store/restored-at.ts'
import type { StoreBatch } from '../../store/store.ts'
import { whenInterrupted } from '../interrupt.ts'
import { say } from '../output/output.ts'
import { withBackup } from './with-backup.ts'

const IDENTITY_FILE = 'identity.key'

/** Throws DATA_DIR_LOCKED while a daemon runs on `data`. Changes nothing until the whole backup has been checked. */
export function rejoin(
  directory: string,
  data: string,
  withIdentity: boolean,
): Promise<BackupManifest> {
  return withBackup(directory, async (backup) => {
    const identity = withIdentity ? await identityFor(backup, data) : undefined
    // Opening gives the directory a private key, which would be in the way of the next attempt with another backup.
    for await (const _checked of backup.records()) continue
    const opened = await openDataDirectory(data, identity)
    const removeHandler = whenInterrupted(() =>
      say('interrupted; to restore, run the command again'),
    )
    try {
      await writeRestoredAt(opened.path, Date.now())
      const replace = (): Promise<unknown> => opened.replaceStore(batches(backup), 'store.replaced')
      await opened.inFormat(backup.manifest.format, replace)
    } finally {
      removeHandler()
      await opened.close()
    }
    return backup.manifest
  })
}

async function* batches(backup: Backup): AsyncGenerator<StoreBatch> {
  for await (const puts of backup.records()) yield { puts, deletes: [] }
}

async function identityFor(backup: Backup, data: string): Promise<Uint8Array> {
  const identity = await backup.identity()
  if (identity === undefined) {
    throw new HearsayError(
      'BAD_ARGUMENT',
      `--with-identity: ${backup.directory} does not have the private key`,
    )
  }
  const file = path.join(data, IDENTITY_FILE)
  const there = await readFile(file).catch(() => undefined)
  if (there === undefined || there.equals(identity)) return identity
  throw new HearsayError(
    'BAD_ARGUMENT',
    `--with-identity: ${data} already has a private key; leave the flag out to keep it, or move ${file} away`,
  )
}
