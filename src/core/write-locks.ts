/**
 * Isolation for writes that take several commits, such as the RENAME of a large set.
 *
 * Such a write locks its keys and its stream until it ends. Other writes of this daemon that name one of these wait, and so do the
 * later ones of their streams. So writes of one key apply one after the other, and those of one client in their order.
 *
 * A write takes all its locks at once, in the commit in which it found them free. So there is no deadlock.
 */
import { nameInDatabase } from './data-types/cells/databases.ts'
import type { WriteRequest } from './data-types/write/transaction.ts'

type Lock = string | object

interface Holder<W> {
  locks: Lock[]
  waiting: W[]
}

export class WriteLocks<W extends WriteRequest> {
  readonly #byWrite = new Map<W, Holder<W>>()
  readonly #byLock = new Map<Lock, Holder<W>>()

  /** Returns whether another write holds a lock that this one needs. It then waits, and `release` of the other returns it. */
  queueIfLocked(write: W): boolean {
    if (this.#byLock.size === 0 || this.#byWrite.has(write)) return false
    for (const lock of locksOf(write)) {
      const holder = this.#byLock.get(lock)
      if (holder === undefined) continue
      holder.waiting.push(write)
      if (write.stream !== undefined && lock !== write.stream) this.#grant(write.stream, holder)
      return true
    }
    return false
  }

  /** Locks the keys and the stream of a write that continues in the next commit. `queueIfLocked` has found them free. */
  acquire(write: W): void {
    if (this.#byWrite.has(write)) return
    const holder: Holder<W> = { locks: [], waiting: [] }
    this.#byWrite.set(write, holder)
    for (const lock of locksOf(write)) this.#grant(lock, holder)
  }

  /** Frees the locks of a write. Returns the writes that have waited for them, in their order. */
  release(write: W): readonly W[] | undefined {
    const holder = this.#byWrite.size === 0 ? undefined : this.#byWrite.get(write)
    if (holder === undefined) return undefined
    this.#byWrite.delete(write)
    for (const lock of holder.locks) this.#byLock.delete(lock)
    return holder.waiting
  }

  #grant(lock: Lock, holder: Holder<W>): void {
    this.#byLock.set(lock, holder)
    holder.locks.push(lock)
  }
}

/** The stream of a write, and then its keys. A name is locked in all databases, because a transaction or a script can select another one. */
function* locksOf({ stream, keys }: WriteRequest): Generator<Lock> {
  if (stream !== undefined) yield stream
  for (const key of keys?.() ?? []) yield nameInDatabase(key)
}
