/**
 * Puts the stores of a backup into a data directory. A daemon that starts on one is an old replica
 * with a new actor (R7 actor-per-run). It pulls the changes that it lacks, and repair removes the
 * values that the fleet has removed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import type { BackupManifest } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { readBackupIdentity } from '../../store/backup-dir.ts'
import type { BackedUpMap, Backup } from '../../store/backup-dir.ts'
import { openDataDirectory, upgradeFormatForMaps } from '../../store/data-dir.ts'
import type { DataDirectory } from '../../store/data-dir.ts'
import { chownToOwner, nonRootOwnerIfRunningAsRoot } from '../../store/dir-owner.ts'
import { mapPath, openMapDirectory, writeMapMetadata } from '../../store/map-directory.ts'
import { writeMarker } from '../../store/markers.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import type { StoreBatch } from '../../store/store.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { onInterrupt } from '../interrupt.ts'
import { printToStderr } from '../../terminal/output.ts'
import { mapNameOf } from './manifests.ts'
import { withBackup } from './with-backup.ts'

const IDENTITY_FILE = 'identity.key'
/** Maps at a time. A small one mostly waits for the disk. */
const PARALLEL_MAX = 8

/** What `--take-over` adds to a restore. */
export interface TakeOver {
  /** The name of the member that made the backup. */
  name: string
  /** False if the backup has no roster, so that the other members are unknown. */
  knowsMembers: boolean
  /** The maps of the backup's roster that are not among the restored ones. */
  lackingMaps: string[]
  /** What the operator must know or do, besides starting the daemon. Complete after `finish` or `rehearse`. */
  notes: string[]
  /** Present if the data directory keeps its stores. Returns the maps of which it has none. */
  chooseMissingMaps?(maps: readonly BackedUpMap[]): Promise<BackedUpMap[]>
  /** Signs what `finish` would, and saves nothing. */
  rehearse(): Promise<void>
  /** Call it with the lock, when the stores are restored. The roster is written last, so an interrupted run can be repeated. */
  finish(data: DataDirectory): Promise<void>
}

/** Reads all of the backup, and changes nothing. Returns what a restore takes of it. `data`: a dry run may have none. */
export async function checkBackup(
  chosen: readonly BackedUpMap[],
  data: string | undefined,
  withIdentity: boolean,
): Promise<{ maps: BackedUpMap[]; identity: Uint8Array | undefined }> {
  const maps = excludeReadOnlyMaps(chosen)
  const identity = withIdentity ? await loadBackupIdentity(maps[0]!.directory, data) : undefined
  await forEachMap(maps, (map) => withBackup(map, verifyBackup))
  return { maps, identity }
}

/**
 * Returns the maps of the backup that can be restored. Changes nothing until all of them have been checked. After a crash, each map has its old
 * store or the new one. Throws DATA_DIR_LOCKED while a daemon runs on `data`.
 */
export async function restoreDataDirectory(
  chosen: readonly BackedUpMap[],
  data: string,
  withIdentity: boolean,
  takeOver?: TakeOver,
): Promise<BackupManifest[]> {
  // Opening gives the directory a private key, which would be in the way of the next attempt with another backup.
  const { maps, identity } = await checkBackup(chosen, data, withIdentity)
  // A backup is private, so root must read it as root. Its files change their owner afterwards.
  const owner = nonRootOwnerIfRunningAsRoot(data)
  const opened = await openDataDirectory(data, identity)
  const removeHandler = onInterrupt(() =>
    printToStderr('interrupted; to restore, run the command again'),
  )
  try {
    const taken = (await takeOver?.chooseMissingMaps?.(maps)) ?? maps
    const named = taken.filter(({ manifest }) => manifest.mapName !== undefined)
    if (named.length > 0) await upgradeFormatForMaps(opened.path)
    await forEachMap(named, (map) => restoreNamedMap(map, opened.path))
    // Last, because replacing this store gives up the lock for a moment.
    const ofDefault = taken.find(({ manifest }) => manifest.mapName === undefined)
    if (ofDefault !== undefined) {
      // A roster says who else there is.
      if (takeOver?.knowsMembers !== true) await writeMarker(opened.path, 'awaits-fleet')
      await replaceStoreFromBackup(opened, ofDefault)
    }
    await takeOver?.finish(opened)
  } finally {
    removeHandler()
    await opened.close()
    if (owner !== undefined) chownToOwner(data, owner)
  }
  return maps.map(({ manifest }) => manifest)
}

/**
 * A reader holds keys from behind the fence, and expiry records that others have freed. No peer may
 * get them (L7 defer-early-removals, L9 fixed-role).
 */
function excludeReadOnlyMaps(maps: readonly BackedUpMap[]): BackedUpMap[] {
  const read = maps.filter(({ manifest }) => manifest.role === 'reader')
  const names = formatTruncatedList(read.map(({ manifest }) => mapNameOf(manifest)))
  const message = `not restored, because the leaf could only read them: ${names}. A reader copies its maps from a member. If no member has the values, use --revive`
  if (read.length === maps.length) throw new HearsayError('BAD_ARGUMENT', message)
  if (read.length > 0) printToStderr(message)
  return maps.filter(({ manifest }) => manifest.role !== 'reader')
}

/** After a failure it begins no further step, and throws when the others have ended: they need the lock. */
async function forEachMap<T>(all: readonly T[], step: (one: T) => Promise<void>): Promise<void> {
  const todo = all.values()
  const errors: unknown[] = []
  const work = async (): Promise<void> => {
    for (const one of todo)
      if (errors.length === 0) await step(one).catch((error: unknown) => errors.push(error))
  }
  await Promise.all(Array.from({ length: PARALLEL_MAX }, work))
  if (errors.length > 0) throw errors[0]
}

async function verifyBackup(backup: Backup): Promise<void> {
  for await (const _checked of backup.records()) continue
}

async function restoreNamedMap(map: BackedUpMap, data: string): Promise<void> {
  const { manifest } = map
  const { role = 'member', bytesMax } = manifest
  const at = mapPath(data, Buffer.from(manifest.map, 'hex'))
  const directory = await openMapDirectory(at)
  try {
    await replaceStoreFromBackup(directory, map)
    // After the store: the old one may be a reader's, and must not pass for a writer's after a
    // crash (L9 fixed-role).
    await writeMapMetadata(at, {
      name: mapNameOf(manifest),
      role,
      resyncs: 0,
      restoredBytesMax: bytesMax,
    })
  } finally {
    await directory.close()
  }
}

function replaceStoreFromBackup(directory: StoreDirectory, map: BackedUpMap): Promise<unknown> {
  return withBackup(map, async (backup) => {
    await writeMarker(directory.path, 'restored-at', String(Date.now()))
    const write = (): Promise<unknown> =>
      directory.replaceStore(storeBatchesOf(backup), 'store.replaced')
    await directory.withDataFormatRecorded(write)
    await directory.setAwaitsFirstCommit(false)
  })
}

async function* storeBatchesOf(backup: Backup): AsyncGenerator<StoreBatch> {
  for await (const puts of backup.records()) yield { puts, deletes: [] }
}

async function loadBackupIdentity(backup: string, data: string | undefined): Promise<Uint8Array> {
  const identity = await readBackupIdentity(backup)
  if (identity === undefined) {
    throw new HearsayError(
      'BAD_ARGUMENT',
      `--with-identity: ${backup} does not have the private key`,
    )
  }
  if (data === undefined) return identity
  const file = path.join(data, IDENTITY_FILE)
  const there = await readFile(file).catch(() => undefined)
  if (there === undefined || there.equals(identity)) return identity
  throw new HearsayError(
    'BAD_ARGUMENT',
    `--with-identity: ${data} already has a private key; leave the flag out to keep it, or move ${file} away`,
  )
}
