/**
 * The databases 0 to 15 of Redis clients. Database 0 is the map that HTTP and the command line show. Key K of database N is the
 * core's key `00 FF 00`, tag `d`, one byte N, K. This is no name of a cell (`cells.ts`), and a listing shows it only on
 * request.
 */
import { cellPrefix, isCell } from './cells.ts'

/** The prefix of the keys of all databases but 0. */
export const DATABASES = cellPrefix('', 'd')
export const DATABASE_COUNT = 16

/** The prefix of the core's keys of a database. */
export function prefixOf(database: number): string {
  return database === 0 ? '' : DATABASES + String.fromCharCode(database)
}

/** The database of a key of the core. */
export function databaseOf(key: string): number {
  return key.startsWith(DATABASES) ? key.charCodeAt(DATABASES.length) : 0
}

/** Whether a key of the core is one of this database. */
export function isOfDatabase(database: number, key: string): boolean {
  return database === 0 ? !isCell(key) : key.startsWith(prefixOf(database))
}

/** The name that clients use for a key of the core. */
export function nameInDatabase(key: string): string {
  return key.startsWith(DATABASES) ? key.slice(DATABASES.length + 1) : key
}
