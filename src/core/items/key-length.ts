/** The key length limit, which is the same in every Redis database (`data-types/keys/databases.ts`). */

export const KEY_BYTES_MAX = 1024

/**
 * Outside Redis database 0, an internal key begins with one of these prefixes and the database
 * number. A subkey (such as a hash field) embeds its parent key with each `00` escaped as `00 FF`,
 * so `DB_SUBKEY_PREFIX` is the subkey mark followed by the escaped `DB_KEY_PREFIX`.
 */
const DB_KEY_PREFIX = '\0\xff\0d'
const DB_SUBKEY_PREFIX = '\0\xff\0\xff\xff\0\xffd'
/** Length of the mark `00 FF` with which a subkey begins in every database. */
const SUBKEY_MARK_BYTES = 2

/** The length that an internal key would have in database 0. `KEY_BYTES_MAX` limits this length. */
export function lengthWithoutDbPrefix(internalKey: string): number {
  if (internalKey.startsWith(DB_KEY_PREFIX)) return internalKey.length - DB_KEY_PREFIX.length - 1
  return internalKey.startsWith(DB_SUBKEY_PREFIX)
    ? internalKey.length - DB_SUBKEY_PREFIX.length - 1 + SUBKEY_MARK_BYTES
    : internalKey.length
}
