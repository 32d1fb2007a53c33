/** Writes values of a backup again through the daemon, as an import does. */
import { createHash } from 'node:crypto'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection, Part } from '../../api/data-types.ts'
import { isMergeable, RESTORE_ID_LENGTH } from '../../api/key-restore.ts'
import type { ControlClient } from '../../control/client/client.ts'
import type { ImportedKey } from '../../control/format/import-json.ts'
import { restorableSiblings } from '../../control/format/export-lines.ts'
import { paginateElements, toOneWritePerSibling } from '../../control/format/collection-json.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { KNOWN_KINDS } from '../../core/data-types/write/item-rewrite.ts'
import { readVisibleValues } from '../../core/data-types/read/visible-values.ts'
import { DATABASES_PREFIX } from '../../core/data-types/keys/databases.ts'
import { storedKeysFrom } from '../../core/data-types/keys/user-keys.ts'
import type { Item } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import { CollectionReader, EntryReader } from '../../daemon/data/entry-reader.ts'
import { HearsayError } from '../../errors.ts'
import type { BackedUpMap, Backup } from '../../store/backup-dir.ts'
import { formatKey } from '../../terminal/bytes.ts'
import { ImportRun } from '../../import/import-run.ts'
import type { FileKey } from '../../import/file-key.ts'
import { onInterrupt } from '../interrupt.ts'
import { printToStderr, warnIfClockSuspect } from '../../terminal/output.ts'
import { Progress } from '../output/progress.ts'
import { formatCount } from '../../text/quantities.ts'
import { createInitialSyncWaiter } from '../options/whole-map.ts'
import type { WholeMapOptions } from '../options/whole-map.ts'
import { compareWithBackup } from './dry-run.ts'
import { compareNotedKeys, mayAccumulate } from './key-comparison.ts'
import type { IncompleteKey } from './key-comparison.ts'
import { KeyFilter, withKeySorter } from './key-sorter.ts'
import type { KeySorter } from './key-sorter.ts'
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
  options: ReviveOptions,
): Promise<Revived> {
  const awaitWholeMap = createInitialSyncWaiter(options)
  const prefix = toBinaryString(options.prefix)
  return withBackup(map, (backup) =>
    withKeySorter(backup.scratch, async (sorter) => {
      await client.ready()
      // The whole backup is read and checked before the first value is written.
      await sorter.addItems('backup', backup.records(), (key, item) => {
        if (!key.startsWith(prefix)) return false
        if (!KNOWN_KINDS.has(item.kind)) throw unknownTypeError(item)
        return true
      })
      await awaitWholeMap(client)
      if (options.force !== true && !options.isOtherMap)
        await throwIfDaemonBehindBackup(client, backup)
      const revived = await writeKeys(client, backup, sorter, options)
      const incomplete = await findIncompleteKeys(client, sorter, options.existing === 'merge')
      return { ...revived, ...(incomplete.length > 0 && { incomplete }) }
    }),
  )
}

/** It notes in `sorter` the keys that may still lack content of the backup: those that were skipped or merged. */
async function writeKeys(
  client: ControlClient,
  backup: Backup,
  sorter: KeySorter,
  { prefix, existing, force }: ReviveOptions,
): Promise<Revived> {
  const accumulating = new KeyFilter()
  const left = { expired: 0 }
  async function* fileKeys(): AsyncGenerator<FileKey> {
    let line = 0
    for await (const { backup: replica } of sorter.groups()) {
      for (const name of keysWithPrefix(replica, toBinaryString(prefix))) {
        for (const key of toImportedKeys(replica, name, backup.manifest.checksum, left)) {
          if (key.continued !== true) {
            line++
            const kind = key.kind ?? 'register'
            if (existing === 'merge' && isMergeable(kind)) sorter.note(name)
            else if (mayAccumulate({ kind, value: key.siblings[0]!.value })) accumulating.add(name)
          }
          yield { line, key }
        }
      }
    }
  }
  const run = new ImportRun(client, backup.directory, {
    lines: false,
    existing,
    force,
    onExists(key) {
      const name = toBinaryString(key)
      if (accumulating.mayHave(name)) sorter.note(name)
    },
    onWarning: (text) => printToStderr(`warning: ${text}`),
    onClockDoubt: warnIfClockSuspect,
  })
  const removeHandler = onInterrupt(() => printToStderr(`interrupted; ${run.progressMessage}`))
  const progress = new Progress('reviving', undefined)
  try {
    const keys = await run.run(fileKeys(), (written) => progress.update(written, written))
    return { keys, present: run.skipped.exists, expired: left.expired + run.skipped.expired }
  } finally {
    progress.stop()
    removeHandler()
  }
}

/** The keys are written by now, so a failure of this check is only a warning. */
async function findIncompleteKeys(
  client: ControlClient,
  sorter: KeySorter,
  isMerge: boolean,
): Promise<IncompleteKey[]> {
  const incomplete: IncompleteKey[] = []
  try {
    for await (const { notes, comparison } of compareNotedKeys(client, sorter)) {
      for (const key of new Set(notes.map(({ name }) => name))) {
        const loss = comparison.lossOf(key)
        if (loss !== 'count' && loss !== 'type' && loss !== 'elements') continue
        const described = comparison.describe(key)
        // What a merged key lacks now, a client has removed after the merge.
        if (loss === 'elements' && isMerge && isMergeable(described.kind)) continue
        if (!comparison.isSameIncarnation(key)) incomplete.push(described)
      }
    }
    return incomplete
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
  const { unknown } = await compareWithBackup(client, backup)
  if (unknown === 0) return
  throw new HearsayError(
    'NOT_HERE_YET',
    `this daemon has not caught up with a peer, and has never seen ${formatCount(unknown, 'value')} of the backup, which the fleet may still have: nothing was written. Try again when it has, or add --force`,
  )
}

function* keysWithPrefix(replica: Replica, prefix: string): Generator<string> {
  // A listing has keys of the other databases of Redis clients only where it is asked for them.
  if (prefix === '') yield* keysWithPrefix(replica, DATABASES_PREFIX)
  for (const key of storedKeysFrom(replica, prefix)) {
    if (!key.startsWith(prefix)) return
    yield key
  }
}

/**
 * A collection comes element by element, because its values may not fit into memory. Counts in `left`
 * the values that have expired. A counter or a collection is one value.
 */
function* toImportedKeys(
  replica: Replica,
  name: string,
  checksum: string,
  left: { expired: number },
): Generator<ImportedKey> {
  const now = Date.now()
  const key = fromBinaryString(name)
  const valuesAt = (wallMs: number) => restorableSiblings(readVisibleValues(replica, name, wallMs))
  const shown = valuesAt(now)
  const kind = shown[0]?.kind
  let [length, size] = [isCollection(kind) ? 0 : shown.length, 0]
  for (const { beside } of isCollection(kind) ? readElements(replica, key, kind, now) : []) {
    length++
    if (beside !== true) size++
  }
  const siblings = (length === 0 ? [] : shown).map(({ value, expiry, item }) => ({
    value,
    ...(expiry === 0 ? {} : { expiresAt: expiry }),
    ...(item.isFixed && { fixed: true as const }),
  }))
  left.expired += Math.max(0, valuesAt(0).length - siblings.length)
  if (length === 0) return
  // With time, a key of a backup can only lose parts. So their number stands for its contents.
  const head = { key, siblings, ...(length > 1 && { id: restoreId(`${checksum} ${length}`) }) }
  if (!isCollection(kind)) {
    yield kind === 'counter' ? { ...head, kind } : head
    return
  }
  yield { ...head, kind, size, parts: [] }
  for (const part of readElements(replica, key, kind, now))
    yield { key, siblings, kind, parts: [part], continued: true }
}

function restoreId(contents: string): string {
  return createHash('sha256').update(contents).digest('base64url').slice(0, RESTORE_ID_LENGTH)
}

function* readElements(
  replica: Replica,
  key: Uint8Array,
  kind: Collection,
  wallMs: number,
): Generator<Part> {
  const type = COLLECTIONS[kind]
  const reader = new CollectionReader(
    new EntryReader(),
    () => replica,
    () => wallMs,
  )
  for (const page of paginateElements(reader, key, type))
    for (const element of page) yield* toOneWritePerSibling(type, element)
}

function unknownTypeError({ kind, key }: Item): HearsayError {
  return new HearsayError(
    'STORE_FROM_FUTURE',
    `the backup has ${formatKey(fromBinaryString(key), 'text')}, of a type (${kind}) that this version cannot write; use the version that made the backup`,
  )
}
