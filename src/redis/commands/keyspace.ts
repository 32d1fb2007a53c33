/** Keys of any data type. Rules: docs/internals/expiry.md#the-rules */
import { COLLECTIONS, isCollection, PART_TAGS } from '../../api/data-types.ts'
import {
  mergedValueBytes,
  encodeSubkey,
  DATABASE_COUNT,
  parseRedisInteger,
  visibleKeyType,
  removeKey,
} from '../../core/data-types/index.ts'
import type { KeyType, WriteTransaction } from '../../core/data-types/index.ts'
import { estimateItemBytes } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX } from './arguments.ts'
import { parseCursorArgument, parseScanOptions } from './collections.ts'
import {
  ALL_KEYS,
  NO_KEYS,
  defineReadCommand,
  defineScanCommand,
  defineWriteCommand,
} from './command.ts'
import type { Commands, Write } from './command.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import type { ReadView, IndexedView } from '../db/read-view.ts'
import { withoutDatabasePrefix } from '../db/databases.ts'
import { compileGlob, literalPrefix } from '../resp/glob.ts'
import { countElements, transactionView } from '../db/read-view.ts'
import { Failure, OK, Status } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { sampleKey } from '../db/sampling.ts'
import { keyExists, stringAt } from '../db/values.ts'
import { matchingKeys, pageOfKeys } from '../db/results.ts'
import type { ScanCursors } from '../db/scan-cursors.ts'

/** Elements that MEMORY USAGE reads. */
const SAMPLES_MAX = 100

function redisTypeOfKey(view: ReadView, key: string): string {
  const kind = visibleKeyType(view, key, view.wall)
  return kind === 'counter' ? 'string' : (kind ?? 'none')
}

function prepareDel(args: Arguments, notify: Notify): Write {
  const keys = args.nonEmptyKeys()
  let at = 0
  let removed = 0
  let wasThere = false
  return (txn) => {
    for (; at < keys.length; at++) {
      const key = keys[at]!
      wasThere ||= keyExists(txn, key)
      removeKey(txn, key)
      notify(wasThere ? 'del' : undefined, key)
      if (wasThere) removed++
      wasThere = false
    }
    return removed
  }
}

function countExistingKeys(view: ReadView, args: Arguments): number {
  return args.keys().filter((key) => keyExists(view, key)).length
}

function keys(view: IndexedView, args: Arguments): Generator<void, Reply> {
  const pattern = args.text(1)
  return matchingKeys(view, args.database, literalPrefix(pattern), compileGlob(pattern))
}

// oxlint-disable-next-line require-yield -- one page is one step
function* scan(view: IndexedView, args: Arguments, cursors: ScanCursors): Generator<void, Reply> {
  const cursor = parseCursorArgument(args, 1)
  const { pattern, matches, count, type } = parseScanOptions(args, 2, { hasType: true })
  const of = `k${args.database}`
  const range = { start: literalPrefix(pattern), after: cursors.lastScannedName(cursor, of), count }
  const { found, last } = pageOfKeys(view, args.database, range, (name, key) => {
    const shown = redisTypeOfKey(view, key)
    return (type === undefined ? shown !== 'none' : shown === type) && matches(name)
  })
  return [last === undefined ? '0' : cursors.createCursor(of, last), found]
}

function randomKey(view: IndexedView, { database }: Arguments): string | null {
  if (view.keyCount(database) === 0) return null
  const drawn = sampleKey(view, database)
  if (drawn !== undefined) return withoutDatabasePrefix(database, drawn)
  for (const key of view.uncommittedNewKeys(database))
    if (keyExists(view, key)) return withoutDatabasePrefix(database, key)
  const { committed, wall } = view
  for (const key of view.keysFrom(database)) {
    if (hasOnlyTombstonesLeft(committed, key) || committed.keyCounts.hasEnded(key, wall)) continue
    if (keyExists(view, key)) return withoutDatabasePrefix(database, key)
  }
  return null
}

/** Whether only tombstones are left of a key. It needs no search. */
function hasOnlyTombstonesLeft(replica: Replica, key: string): boolean {
  return replica.hasOnlyTombstones(key) && replica.subkeyCounts.of(key) === undefined
}

/**
 * Adds the keys to `found`, also those that have expired (E4 delete-includes-expired). Called again
 * if it yields.
 */
function createKeyCollector(
  databases: readonly number[],
  found: string[],
): (txn: WriteTransaction) => void {
  let at = 0
  let from = ''
  return (txn) => {
    const view = transactionView(txn)
    let read = 0
    for (; at < databases.length; at++, from = '') {
      const added = new Set(view.uncommittedNewKeys(databases[at]!))
      for (const key of view.keysFrom(databases[at]!, from)) {
        from = key
        if (++read > txn.step.singleCommitMutationsMax) txn.step.yieldNow()
        if (!hasOnlyTombstonesLeft(view.committed, key) || added.has(key)) found.push(key)
      }
    }
  }
}

const DATABASES = Array.from({ length: DATABASE_COUNT }, (_, database) => database)

function prepareDatabaseFlush(args: Arguments, notify: Notify, databases = [args.database]): Write {
  const mode = args.length === 1 ? 'SYNC' : args.upperCase(1)
  if (args.length > 2 || (mode !== 'SYNC' && mode !== 'ASYNC')) throw new Failure(SYNTAX)
  const found: string[] = []
  const list = createKeyCollector(databases, found)
  let at = 0
  return (txn) => {
    list(txn)
    txn.step.allowMultipleCommitsIfLarge(found.length)
    for (; at < found.length; at++) {
      txn.step.yieldIfFull()
      removeKey(txn, found[at]!)
      notify(undefined, found[at]!)
    }
    return OK
  }
}

/** The encodings that Redis has for large collections, by the order of their elements. */
const ENCODINGS = { unordered: 'hashtable', score: 'skiplist', name: 'quicklist' }

function objectEncodingOfKey(view: ReadView, key: string): string | null {
  const kind: KeyType | undefined = visibleKeyType(view, key, view.wall)
  if (kind === undefined) return null
  if (isCollection(kind)) return ENCODINGS[COLLECTIONS[kind].order ?? 'unordered']
  const bytes = mergedValueBytes(stringAt(view, key)!)
  if (parseRedisInteger(bytes) !== undefined) return 'int'
  return bytes.length <= 44 ? 'embstr' : 'raw'
}

/** Approximate memory of the key's items in the core. As in Redis, that of a large collection is estimated from some of its elements. */
function estimateKeyMemory(view: ReadView, key: string): number | null {
  if (!keyExists(view, key)) return null
  const bytesIn = (name: string): number =>
    view.siblings(name).reduce((sum, item) => sum + estimateItemBytes(item), 0)
  let bytes = bytesIn(key) + bytesIn(encodeSubkey(key, 't'))
  for (const tag of PART_TAGS) {
    const sample: number[] = []
    for (const name of view.subkeys(key, tag)) if (sample.push(bytesIn(name)) === SAMPLES_MAX) break
    const sum = sample.reduce((all, one) => all + one, 0)
    bytes += sample.length < SAMPLES_MAX ? sum : (sum / SAMPLES_MAX) * countElements(view, key, tag)
  }
  return Math.round(bytes)
}

export const KEYSPACE: Commands = {
  del: defineWriteCommand(-2, prepareDel, ALL_KEYS),
  unlink: defineWriteCommand(-2, prepareDel, ALL_KEYS),
  exists: defineReadCommand(-2, countExistingKeys, ALL_KEYS),
  touch: defineReadCommand(-2, countExistingKeys, ALL_KEYS),
  type: defineReadCommand(2, (view, args) => new Status(redisTypeOfKey(view, args.key(1)))),
  randomkey: defineReadCommand(1, randomKey, NO_KEYS),
  keys: defineScanCommand(2, keys, NO_KEYS),
  dbsize: defineReadCommand(1, (view, { database }) => view.keyCount(database), NO_KEYS),
  scan: defineScanCommand(-2, scan, NO_KEYS),
  flushdb: defineWriteCommand(-1, prepareDatabaseFlush, NO_KEYS),
  flushall: defineWriteCommand(
    -1,
    (args, notify) => prepareDatabaseFlush(args, notify, DATABASES),
    NO_KEYS,
  ),
  'object|encoding': defineReadCommand(
    3,
    (view, args) => objectEncodingOfKey(view, args.key(2)),
    [2, 2, 1],
  ),
  'memory|usage': defineReadCommand(
    -3,
    (view, args) => estimateKeyMemory(view, args.key(2)),
    [2, 2, 1],
  ),
}
