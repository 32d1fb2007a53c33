/** Writes values of a backup again through the daemon, as if a person had typed them. */
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection, Part } from '../../api/data-types.ts'
import type { ControlClient } from '../../control/client/client.ts'
import {
  restorableSiblings,
  buildRestoreOperations,
} from '../../control/format/restore-operations.ts'
import { paginateElements, toOneWritePerSibling } from '../../control/format/collection-json.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { isNonStringItem, userKeyOf } from '../../core/data-types/keys/subkeys.ts'
import { KNOWN_KINDS } from '../../core/data-types/write/item-rewrite.ts'
import { readVisibleValues } from '../../core/data-types/read/visible-values.ts'
import { DATABASES_PREFIX } from '../../core/data-types/keys/databases.ts'
import { storedKeysFrom } from '../../core/data-types/keys/user-keys.ts'
import type { Item } from '../../core/map/item.ts'
import { decodeRecordContent } from '../../core/map/records/record-layout.ts'
import { Replica } from '../../core/map/replica.ts'
import { CollectionReader, EntryReader } from '../../daemon/data/entry-reader.ts'
import { deriveClusterIdentity } from '../../daemon/engine/cluster.ts'
import { HearsayError } from '../../errors.ts'
import type { BackedUpMap, Backup } from '../../store/backup-dir.ts'
import { formatKey } from '../options/bytes.ts'
import { ImportRun } from '../../import/import-run.ts'
import type { FileKey } from '../../import/file-key.ts'
import { onInterrupt } from '../interrupt.ts'
import { printToStderr, warnIfClockSuspect } from '../output/output.ts'
import { Progress } from '../output/progress.ts'
import { formatCount } from '../../text/quantities.ts'
import { createInitialSyncWaiter } from '../options/whole-map.ts'
import type { WholeMapOptions } from '../options/whole-map.ts'
import { compareWithBackup } from './dry-run.ts'
import { withBackup } from './with-backup.ts'

export interface Revived {
  keys: number
  /** Keys that were skipped because they have a value now. */
  present: number
  /** Values that were skipped because they have expired. */
  expired: number
}

interface ReviveOptions extends WholeMapOptions {
  prefix: Uint8Array
  overwrite: boolean
  /** The values go into another map than the one that they come from. */
  isOtherMap: boolean
}

export function restoreKeysFromBackup(
  client: ControlClient,
  map: BackedUpMap,
  { prefix, overwrite, isOtherMap, ...options }: ReviveOptions,
): Promise<Revived> {
  const awaitWholeMap = createInitialSyncWaiter(options)
  return withBackup(map, async (backup) => {
    await client.ready()
    const { replica, expired } = await loadBackupKeys(backup, toBinaryString(prefix))
    await awaitWholeMap(client)
    if (options.force !== true && !isOtherMap) await throwIfDaemonBehindBackup(client, backup)
    const keys = new Set(keysWithPrefix(replica, toBinaryString(prefix)))
    const before = keys.size
    if (!overwrite) {
      for (const one of prefix.length === 0
        ? [prefix, fromBinaryString(DATABASES_PREFIX)]
        : [prefix]) {
        for await (const { key } of await client.list({ prefix: one }))
          keys.delete(toBinaryString(key))
      }
    }
    const run = new ImportRun(client, map.directory, {
      lines: false,
      onClockDoubt: warnIfClockSuspect,
    })
    const removeHandler = onInterrupt(() => printToStderr(`interrupted; ${run.progressMessage}`))
    const progress = new Progress('reviving', undefined)
    try {
      const done = await run.run(toImportedKeys(replica, keys), (written) =>
        progress.update(written, written),
      )
      return { keys: done, present: before - keys.size, expired }
    } finally {
      progress.stop()
      removeHandler()
    }
  })
}

/** A daemon that is cut off may have missed writes that the backup has. Their keys are absent here, and were not deleted. */
async function throwIfDaemonBehindBackup(client: ControlClient, backup: Backup): Promise<void> {
  if ((await client.ready()).completeness.state === 'complete') return
  if ((await client.id()).cluster.id !== backup.manifest.cluster) return
  const { unknown } = await compareWithBackup(client, backup)
  if (unknown === 0) return
  throw new HearsayError(
    'NOT_HERE_YET',
    `this daemon has not caught up with a peer, and has never seen ${formatCount(unknown, 'value')} of the backup, which the fleet may still have: nothing was written. Try again when it has, or add --force`,
  )
}

/** Loads the keys under a prefix into a replica. The whole backup is read and checked before the first value is written. */
async function loadBackupKeys(
  backup: Backup,
  prefix: string,
): Promise<{ replica: Replica; expired: number }> {
  const items: Item[] = []
  let expired = 0
  for await (const records of backup.records()) {
    for (const record of records) {
      const content = decodeRecordContent(record)
      if (typeof content === 'string' || !('item' in content)) continue
      const { item } = content
      if (!userKeyOf(item.key).startsWith(prefix)) continue
      if (!KNOWN_KINDS.has(item.kind)) throw unknownTypeError(item)
      if (!isNonStringItem(item) && item.expiry !== 0 && item.expiry <= Date.now()) expired++
      else items.push(item)
    }
  }
  const replica = new Replica(deriveClusterIdentity(undefined).hash)
  replica.load([...items])
  const isExpired = (item: Item): boolean =>
    (replica.incarnations.of(item)?.deadline ?? Infinity) <= Date.now()
  return {
    replica,
    expired: expired + items.filter((item) => !isNonStringItem(item) && isExpired(item)).length,
  }
}

function* keysWithPrefix(replica: Replica, prefix: string): Generator<string> {
  // A listing has keys of the other databases of Redis clients only where it is asked for them.
  if (prefix === '') yield* keysWithPrefix(replica, DATABASES_PREFIX)
  for (const key of storedKeysFrom(replica, prefix)) {
    if (!key.startsWith(prefix)) return
    if (readVisibleValues(replica, key, Date.now()).length > 0) yield key
  }
}

function* toImportedKeys(replica: Replica, keys: Iterable<string>): Generator<FileKey> {
  let line = 0
  for (const name of keys) {
    const key = fromBinaryString(name)
    const shown = restorableSiblings(readVisibleValues(replica, name, Date.now()))
    const siblings = shown.map(({ value, expiry, item }) => ({
      value,
      ...(expiry === 0 ? {} : { expiresAt: expiry }),
      ...(item.isFixed && { fixed: true as const }),
    }))
    const [first] = siblings
    if (first === undefined) continue
    const { kind } = shown[0]!
    const parts = isCollection(kind) ? readCollectionElements(replica, key, kind) : []
    const operations = buildRestoreOperations(key, { ...first, kind, parts, continued: false })
    yield { line: ++line, key: { key, siblings, ...(operations && { operations }) } }
  }
}

function readCollectionElements(replica: Replica, key: Uint8Array, kind: Collection): Part[] {
  const type = COLLECTIONS[kind]
  const pages = paginateElements(new CollectionReader(new EntryReader(), () => replica), key, type)
  return [...pages].flat().flatMap((part) => toOneWritePerSibling(type, part))
}

function unknownTypeError({ kind, key }: Item): HearsayError {
  return new HearsayError(
    'STORE_FROM_FUTURE',
    `the backup has ${formatKey(fromBinaryString(key), 'text')}, of a type (${kind}) that this version cannot write; use the version that made the backup`,
  )
}
