/** The keys of a client's database, as the client and as the core name them. */
import { isSubkey, databasePrefix } from '../../core/data-types/index.ts'
import { Refusal } from '../monitoring/refusals.ts'

export { databaseOf, belongsToDatabase, databasePrefix } from '../../core/data-types/index.ts'

export function withDatabasePrefix(database: number, key: string): string {
  if (database !== 0) return databasePrefix(database) + key
  if (isSubkey(key)) throw new Refusal('ERR keys that begin with the bytes 00 ff are reserved')
  return key
}

export function withoutDatabasePrefix(database: number, key: string): string {
  return key.slice(databasePrefix(database).length)
}
