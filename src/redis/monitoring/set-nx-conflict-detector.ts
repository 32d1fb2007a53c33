/**
 * Notices when a successful SET NX meets a different concurrent value: if the key is a lock, it had two holders.
 *
 * It sees only values that are both still there when they meet. So the count is a lower bound.
 */
import { createHash } from 'node:crypto'
import type { RedisStatus } from '../../api/status.ts'
import { Arguments } from '../commands/arguments.ts'
import type { ReadCommand } from '../commands/command.ts'
import { databaseOf, withoutDatabasePrefix } from '../db/databases.ts'
import { FLEET } from '../commands/fleet.ts'
import type { IndexedView } from '../db/read-view.ts'
import { Failure } from '../resp/reply.ts'

/** How many of the latest keys that SET NX created are tracked. */
const TRACKED_KEYS_MAX = 20_000
const KEYS_NAMED = 5
const KEY_BYTES_SHOWN = 200
const SIBLINGS = FLEET['hearsay.siblings'] as ReadCommand

const hashOf = (value: Uint8Array): string => createHash('sha1').update(value).digest('binary')

export class SetNxConflictDetector {
  readonly #view: () => IndexedView
  /** Hashes of values, by the core's keys, in two generations. */
  #young = new Map<string, string>()
  #old = new Map<string, string>()
  #count = 0
  #latest: RedisStatus['nxConflicts']['latest'] = []

  constructor(view: () => IndexedView) {
    this.#view = view
  }

  get conflicts(): RedisStatus['nxConflicts'] {
    return { count: this.#count, latest: this.#latest }
  }

  /** Tracks the value of a committed SET NX. A concurrent value may have come in the same commit. */
  trackWrittenValue(key: string, value: Uint8Array): void {
    if (this.#young.size >= TRACKED_KEYS_MAX / 2)
      [this.#old, this.#young] = [this.#young, new Map()]
    this.#young.set(key, hashOf(value))
    if (this.#readConcurrentValues(key).length > 1) this.detectConflicts([key])
  }

  /** Checks the internal keys whose visible state may have changed. */
  detectConflicts(changedKeys: Iterable<string>): void {
    if (this.#young.size + this.#old.size === 0) return
    for (const name of changedKeys) {
      const own = this.#young.get(name) ?? this.#old.get(name)
      if (own === undefined) continue
      const hashes = new Set(this.#readConcurrentValues(name).map(hashOf))
      if (hashes.has(own) && hashes.size === 1) continue
      this.#young.delete(name)
      this.#old.delete(name)
      if (hashes.has(own)) this.#recordConflict(name)
    }
  }

  #readConcurrentValues(internalKey: string): Uint8Array[] {
    const database = databaseOf(internalKey)
    const words = [
      Buffer.alloc(0),
      Buffer.from(withoutDatabasePrefix(database, internalKey), 'latin1'),
    ]
    try {
      return SIBLINGS.run(this.#view(), new Arguments(words, database)) as Uint8Array[]
    } catch (error) {
      if (error instanceof Failure) return []
      throw error
    }
  }

  #recordConflict(internalKey: string): void {
    this.#count++
    const database = databaseOf(internalKey)
    const key = Buffer.from(withoutDatabasePrefix(database, internalKey), 'latin1').toString(
      'utf8',
      0,
      KEY_BYTES_SHOWN,
    )
    const others = this.#latest.filter((one) => one.key !== key || one.database !== database)
    this.#latest = [{ key, database, at: Date.now() }, ...others].slice(0, KEYS_NAMED)
  }
}
