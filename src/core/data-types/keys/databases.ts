/**
 * Redis databases 0 to 15. Database 0 is the map that HTTP and the command line show. The other
 * databases are stored in the same map, under a prefix. The internal key of key K in database N is:
 *
 *     00 FF 00, "d", N (one byte), K
 *
 * Collection elements also use the prefix `00 FF` (`subkeys.ts`), but never the tag "d", so the two
 * cannot collide. Listings show the keys of databases 1 to 15 only on request.
 */
import { subkeyPrefix, isSubkey } from './subkeys.ts'

/** The prefix of the keys of all databases but 0. */
export const DATABASES_PREFIX = subkeyPrefix('', 'd')
export const DATABASE_COUNT = 16

/** The prefix of a database's internal keys. */
export function databasePrefix(database: number): string {
  return database === 0 ? '' : DATABASES_PREFIX + String.fromCharCode(database)
}

/** The database to which an internal key belongs. */
export function databaseOf(key: string): number {
  return key.startsWith(DATABASES_PREFIX) ? key.charCodeAt(DATABASES_PREFIX.length) : 0
}

/** Whether an internal key belongs to this database. */
export function belongsToDatabase(database: number, key: string): boolean {
  return database === 0 ? !isSubkey(key) : key.startsWith(databasePrefix(database))
}

/** Strips the database prefix from an internal key. */
export function stripDatabasePrefix(key: string): string {
  return key.startsWith(DATABASES_PREFIX) ? key.slice(DATABASES_PREFIX.length + 1) : key
}
