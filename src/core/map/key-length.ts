/**
 * The key length limit. From format 2 on, it is the same in every Redis database
 * (`data-types/cells/databases.ts`).
 */

export const KEY_BYTES_MAX = 1024

/**
 * The prefixes of key names and of cell names outside database 0, without the database number byte
 * that follows. Cell names escape zero bytes.
 */
const OF_KEY = '\0\xff\0d'
const OF_CELL = '\0\xff\0\xff\xff\0\xffd'
/** Length of the prefix that every cell name has, even in database 0. */
const CELL_MARK_BYTES = 2

/** The length that counts towards `KEY_BYTES_MAX`: that of the same name in database 0. */
export function lengthForKeyLimit(name: string): number {
  if (name.startsWith(OF_KEY)) return name.length - OF_KEY.length - 1
  return name.startsWith(OF_CELL) ? name.length - OF_CELL.length - 1 + CELL_MARK_BYTES : name.length
}

/** Whether a name is too long for format 1. */
export function isTooLongForFormat1(name: string): boolean {
  return name.length > KEY_BYTES_MAX
}

/**
 * The error message for a key that is too long for format 1. `why` is from `Replica.whyFormat1`.
 */
export function keyTooLongMessage(why: string): string {
  return `outside of database 0, keys of nearly ${KEY_BYTES_MAX} bytes need format 2, but ${why}`
}
