/**
 * The numbered databases of Redis clients. The keys of all but database 0 have a prefix (`core/data-types/keys/databases.ts`),
 * which the page keeps in its requests, and does not show.
 */
export const DATABASE_NUMBERS = Array.from({ length: 16 }, (_, number) => number)

const PREFIX = /^%00%FF%00d%0([1-9A-F])/

/** Percent-encoded. */
export function prefixOfDatabase(database: number): string {
  return database === 0 ? '' : `%00%FF%00d%0${database.toString(16).toUpperCase()}`
}

/** The database of a percent-encoded key or prefix. */
export function databaseOf(encoded: string): number {
  return Number.parseInt(PREFIX.exec(encoded)?.[1] ?? '0', 16)
}

export function withoutDatabase(encoded: string): string {
  return encoded.replace(PREFIX, '')
}
