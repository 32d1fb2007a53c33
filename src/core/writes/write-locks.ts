/**
 * Isolation for writes that span several commits, such as the RENAME of a large set.
 *
 * Such a write locks its keys and its stream (its client's sequence of requests) until it ends.
 * Other local writes that need one of these locks wait, and so do the later writes of their
 * streams. So writes to one key are serialized, and the writes of one client keep their order.
 *
 * A write acquires all its locks at once, in the commit in which it found them free, so it cannot
 * deadlock.
 */
import { stripDatabasePrefix } from '../data-types/keys/databases.ts'
import type { WriteRequest } from '../data-types/write/transaction.ts'

type Lock = string | object

interface LockHolder<W> {
  locks: Lock[]
  waiting: W[]
}

export class WriteLocks<W extends WriteRequest> {
  readonly #byWrite = new Map<W, LockHolder<W>>()
  readonly #byLock = new Map<Lock, LockHolder<W>>()

  /**
   * Queues the write if another write holds a lock that it needs, and returns whether it did. The
   * holder's `release` returns the queued writes.
   */
  queueIfLocked(write: W): boolean {
    if (this.#byLock.size === 0 || this.#byWrite.has(write)) return false
    for (const lock of requiredLocks(write)) {
      const holder = this.#byLock.get(lock)
      if (holder === undefined) continue
      holder.waiting.push(write)
      if (write.stream !== undefined && lock !== write.stream) this.#grant(write.stream, holder)
      return true
    }
    return false
  }

  /**
   * Takes the locks for a write that continues in the next commit. Other writes to its keys must
   * then wait, and so must later writes from the same client. `queueIfLocked` must have found the
   * locks free.
   */
  acquire(write: W): void {
    if (this.#byWrite.has(write)) return
    const holder: LockHolder<W> = { locks: [], waiting: [] }
    this.#byWrite.set(write, holder)
    for (const lock of requiredLocks(write)) this.#grant(lock, holder)
  }

  /** Releases the locks of a write. Returns the writes that waited for them, in FIFO order. */
  release(write: W): readonly W[] | undefined {
    const holder = this.#byWrite.size === 0 ? undefined : this.#byWrite.get(write)
    if (holder === undefined) return undefined
    this.#byWrite.delete(write)
    for (const lock of holder.locks) this.#byLock.delete(lock)
    return holder.waiting
  }

  #grant(lock: Lock, holder: LockHolder<W>): void {
    this.#byLock.set(lock, holder)
    holder.locks.push(lock)
  }
}

/**
 * The locks that a write needs. The lock on `stream` (one client's sequence of requests) keeps that
 * client's writes in order. Each key name is locked in all databases, because a transaction or a
 * script can select another database.
 */
function* requiredLocks({ stream, keys }: WriteRequest): Generator<Lock> {
  if (stream !== undefined) yield stream
  for (const key of keys?.() ?? []) yield stripDatabasePrefix(key)
}
