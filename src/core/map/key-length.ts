/** How long a key may be. The limit is the same in every Redis database (`data-types/cells/databases.ts`), from format 2 on. */

export const KEY_BYTES_MAX = 1024

/** How names begin outside of database 0, up to the byte with its number: that of a key, and that of a cell, which escapes zeros. */
const OF_KEY = '\0\xff\0d'
const OF_CELL = '\0\xff\0\xff\xff\0\xffd'
/** Every cell has these bytes, also in database 0. */
const CELL_MARK_BYTES = 2

/** What counts towards `KEY_BYTES_MAX`: the length that the name would have in database 0. */
export function countedLength(name: string): number {
  if (name.startsWith(OF_KEY)) return name.length - OF_KEY.length - 1
  return name.startsWith(OF_CELL) ? name.length - OF_CELL.length - 1 + CELL_MARK_BYTES : name.length
}

/** Whether daemons of format 1 refuse a name for its length. */
export function isLongName(name: string): boolean {
  return name.length > KEY_BYTES_MAX
}

/** `why`: from `Replica.whyFormat1`. */
export function longNameMessage(why: string): string {
  return `outside of database 0, keys of nearly ${KEY_BYTES_MAX} bytes need format 2, but ${why}`
}
