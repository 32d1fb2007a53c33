/** Writes values of a backup again through the daemon, as an import does. */
import { createHash } from 'node:crypto'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection, Part } from '../../api/data-types.ts'
import { isMergeable, RESTORE_ID_LENGTH } from '../../api/key-restore.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { restorableSiblings } from '../../control/format/export-lines.ts'
import { paginateElements, toOneWritePerSibling } from '../../control/format/collection-json.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { userKeyOf } from '../../core/data-types/keys/subkeys.ts'
import { KNOWN_KINDS } from '../../core/data-types/write/item-rewrite.ts'
import { readVisibleValues } from '../../core/data-types/read/visible-values.ts'
import { DATABASES_PREFIX } from '../../core/data-types/keys/databases.ts'
import { storedKeysFrom } from '../../core/data-types/keys/user-keys.ts'
import type { Item } from '../../core/map/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import { CollectionReader, EntryReader } from '../../daemon/data/entry-reader.ts'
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
import { KeyComparison } from './key-comparison.ts'
import type { IncompleteKey } from './key-comparison.ts'
import { loadItems } from './load-items.ts'
import { withBackup } from './with-backup.ts'

export interface Revived {
  keys: number
  /** Keys that were skipped because they had a value when their turn came. */
  present: number
  /** Values that were skipped because they have expired. */
  expired: number
  /** Keys that clients have created anew, and that lack content of the backup. Absent if there is none. */
  incomplete?: IncompleteKey[]
}

interface ReviveOptions extends WholeMapOptions {
  prefix: Uint8Array
  existing: 'keep' | 'replace' | 'merge'
  /** The values go into another map than the one that they come from. */
  isOtherMap: boolean
}

export function restoreKeysFromBackup(
  client: ControlClient,
  map: BackedUpMap,
  { prefix, existing, isOtherMap, ...options }: ReviveOptions,
): Promise<Revived> {
  const awaitWholeMap = createInitialSyncWaiter(options)
  return withBackup(map, async (backup) => {
    await client.ready()
    const replica = await loadBackupKeys(backup, toBinaryString(prefix))
    await awaitWholeMap(client)
    if (options.force !== true && !isOtherMap) await throwIfDaemonBehindBackup(client, backup)
    const skipped = new Set<string>()
    const run = new ImportRun(client, map.directory, {
      lines: false,
      existing,
      onExists: (key) => skipped.add(toBinaryString(key)),
      onWarning: (text) => printToStderr(`warning: ${text}`),
      onClockDoubt: warnIfClockSuspect,
    })
    const removeHandler = onInterrupt(() => printToStderr(`interrupted; ${run.progressMessage}`))
    const progress = new Progress('reviving', undefined)
    const left = { expired: 0 }
    let keys: number
    try {
      const all = toImportedKeys(replica, toBinaryString(prefix), backup.manifest.checksum, left)
      keys = await run.run(all, (written) => progress.update(written, written))
    } finally {
      progress.stop()
      removeHandler()
    }
    const incomplete = await findIncompleteKeys(
      client,
      replica,
      skipped,
      existing === 'merge',
      backup.scratch,
    )
    return {
      keys,
      present: run.skipped.exists,
      expired: left.expired + run.skipped.expired,
      ...(incomplete.length > 0 && { incomplete }),
    }
  })
}

/** The keys are written by now, so a failure of this check is only a warning. */
async function findIncompleteKeys(
  client: ControlClient,
  backup: Replica,
  skipped: ReadonlySet<string>,
  isMerge: boolean,
  scratch: string,
): Promise<IncompleteKey[]> {
  const isMerged = (key: string): boolean => {
    const [shown] = isMerge ? readVisibleValues(backup, key, Date.now()) : []
    return shown !== undefined && isMergeable(shown.kind)
  }
  const keys = [...keysWithPrefix(backup, '')].filter((key) => skipped.has(key) || isMerged(key))
  try {
    const comparison = await KeyComparison.load(client, backup, keys, scratch)
    return keys.flatMap((key) => {
      const loss = comparison.lossOf(key)
      // What a merged key lacks now, a client has removed after the merge.
      const isLost = loss === 'count' || loss === 'type' || (loss === 'elements' && !isMerged(key))
      return isLost && !comparison.isSameIncarnation(key) ? [comparison.describe(key)] : []
    })
  } catch (error) {
    if (!(error instanceof HearsayError)) throw error
    printToStderr(
      `warning: cannot tell which keys still lack content of the backup: ${error.message}`,
    )
    return []
  }
}

/** A daemon that is cut off may have missed writes that the backup has. Their keys are absent here, and were not deleted. */
async function throwIfDaemonBehindBackup(client: ControlClient, backup: Backup): Promise<void> {
  if ((await client.ready()).completeness.state === 'complete') return
  if ((await client.id()).cluster.id !== backup.manifest.cluster) return
  const { unknown } = (await compareWithBackup(client, backup)).counts
  if (unknown === 0) return
  throw new HearsayError(
    'NOT_HERE_YET',
    `this daemon has not caught up with a peer, and has never seen ${formatCount(unknown, 'value')} of the backup, which the fleet may still have: nothing was written. Try again when it has, or add --force`,
  )
}

/** Loads the keys under a prefix into a replica. The whole backup is read and checked before the first value is written. */
function loadBackupKeys(backup: Backup, prefix: string): Promise<Replica> {
  const isWanted = (item: Item): boolean => {
    if (!userKeyOf(item.key).startsWith(prefix)) return false
    if (!KNOWN_KINDS.has(item.kind)) throw unknownTypeError(item)
    return true
  }
  return loadItems(backup.records(), isWanted, backup.scratch)
}

function* keysWithPrefix(replica: Replica, prefix: string): Generator<string> {
  // A listing has keys of the other databases of Redis clients only where it is asked for them.
  if (prefix === '') yield* keysWithPrefix(replica, DATABASES_PREFIX)
  for (const key of storedKeysFrom(replica, prefix)) {
    if (!key.startsWith(prefix)) return
    yield key
  }
}

/** Counts in `left` the values that have expired. A counter or a collection is one value. */
function* toImportedKeys(
  replica: Replica,
  prefix: string,
  checksum: string,
  left: { expired: number },
): Generator<FileKey> {
  let line = 0
  for (const name of keysWithPrefix(replica, prefix)) {
    const key = fromBinaryString(name)
    const valuesAt = (wallMs: number) =>
      restorableSiblings(readVisibleValues(replica, name, wallMs))
    const shown = valuesAt(Date.now())
    const kind = shown[0]?.kind
    const parts = isCollection(kind) ? readCollectionElements(replica, key, kind) : undefined
    const siblings = (parts?.length === 0 ? [] : shown).map(({ value, expiry, item }) => ({
      value,
      ...(expiry === 0 ? {} : { expiresAt: expiry }),
      ...(item.isFixed && { fixed: true as const }),
    }))
    left.expired += Math.max(0, valuesAt(0).length - siblings.length)
    if (siblings.length === 0) continue
    const imported: FileKey['key'] = { key, siblings, ...(parts && { parts }) }
    if (isCollection(kind) || kind === 'counter') imported.kind = kind
    // With time, a key of a backup can only lose parts. So their number stands for its contents.
    const { length } = parts ?? siblings
    if (length > 1) imported.id = restoreId(`${checksum} ${length}`)
    yield { line: ++line, key: imported }
  }
}

function restoreId(contents: string): string {
  return createHash('sha256').update(contents).digest('base64url').slice(0, RESTORE_ID_LENGTH)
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
