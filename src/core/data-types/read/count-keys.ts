/**
 * Counts the keys in a range without a scan: the indexes give the number of stored keys, and the
 * number of expired ones to subtract.
 */
import type { Replica } from '../../map/replica.ts'
import { DATABASE_COUNT, DATABASES_PREFIX, databaseOf, databasePrefix } from '../keys/databases.ts'
import { AFTER_SUBKEYS, SUBKEY_PREFIX, storedKeysIn } from '../keys/user-keys.ts'
import type { UserKeyRange } from '../keys/user-keys.ts'

/** Sorts after every byte. */
const AFTER_ALL_BYTES = '\u0100'

/** Counts the visible keys in a range. Undefined if only a scan of the keys can give the count. */
export function countKeysFromIndexes(
  replica: Replica,
  range: UserKeyRange,
  wallMs: number,
): number | undefined {
  const { prefix } = range
  const from = maxString(range.from, prefix)
  const before = minString(range.before, prefix + AFTER_ALL_BYTES)
  if (from >= before) return 0
  const { keyCounts } = replica
  if (keyCounts.rangeCounts.hasUnknownItemKinds) return undefined
  const database = databaseOf(prefix)
  if (prefix.startsWith(DATABASES_PREFIX) && !(database > 0 && database < DATABASE_COUNT))
    return undefined
  // Subkeys are stored under the prefix `00 FF`, so the counts below skip that prefix. If a user
  // key in the range also begins with `00 FF`, they would miss that key: give up.
  if (
    database === 0 &&
    !storedKeysIn(replica, { prefix: SUBKEY_PREFIX, from, before }, false).next().done
  )
    return undefined
  const isWholeDatabase = from === databasePrefix(database) && before === from + AFTER_ALL_BYTES
  const expiredCount = keyCounts.countExpiredKeys(
    database,
    wallMs,
    isWholeDatabase ? undefined : { from, before },
  )
  if (expiredCount === undefined) return undefined
  const storedCount =
    database === 0
      ? countStoredKeys(replica, from, minString(before, SUBKEY_PREFIX)) +
        countStoredKeys(replica, maxString(from, AFTER_SUBKEYS), before)
      : countStoredKeys(replica, from, before)
  return storedCount - expiredCount
}

/** Counts the stored keys in a range, which must not contain subkeys. */
function countStoredKeys(replica: Replica, from: string, before: string): number {
  const rank = (name: string): number =>
    replica.rankOfName(name) + replica.keyCounts.rangeCounts.keysMinusItemsBefore(name)
  return from < before ? rank(before) - rank(from) : 0
}

function minString(a: string, b: string): string {
  return a < b ? a : b
}

function maxString(a: string, b: string): string {
  return a > b ? a : b
}
