/** MULTI: commands that run together, after everything that was written before; and WATCH. */
import { userKeyOf } from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { Replica } from '../../core/map/replica.ts'
import { MemoryReservation } from '../../core/memory/request-memory.ts'
import type { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import { commandFootprint } from '../resp/footprints.ts'
import { keyExists } from '../db/values.ts'
import type { Command } from '../commands/command.ts'
import type { ReadView } from '../db/read-view.ts'

export interface Queued {
  name: string
  args: readonly Uint8Array[]
  command: Command
}

/** The keys of one WATCH, as they were at that moment. */
class Watch {
  readonly #keys: ReadonlySet<string>
  readonly #there: readonly string[]
  readonly #state: string

  constructor(keys: readonly string[], replica: Replica, view: ReadView) {
    this.#keys = new Set(keys)
    this.#there = keys.filter((key) => keyExists(view, key))
    this.#state = replica.changes.state
  }

  /** Whether one of them was written, here or elsewhere, or has expired. */
  isTouched(txn: WriteTransaction): boolean {
    return (
      this.#includesWatchedKey(txn.namesChanged()) ||
      this.#there.some((key) => !keyExists(txn, key)) ||
      this.#hasWatchedKeyChangedIn(txn.committed)
    )
  }

  #hasWatchedKeyChangedIn(replica: Replica): boolean {
    const { changes } = replica
    for (let state = this.#state; state !== changes.state;) {
      const missed = changes.since(state, replica, Infinity)
      if (missed === undefined || this.#includesWatchedKey(missed.keys)) return true
      state = missed.state
    }
    return false
  }

  #includesWatchedKey(internalKeys: Iterable<string>): boolean {
    for (const name of internalKeys) if (this.#keys.has(userKeyOf(name))) return true
    return false
  }
}

export class WatchedKeys {
  #watches: Watch[] = []

  add(keys: readonly string[], replica: Replica, view: ReadView): void {
    this.#watches.push(new Watch(keys, replica, view))
  }

  clear(): void {
    this.#watches = []
  }

  /** Ends the watches. Returns the test whether one of their keys has changed, for EXEC. */
  unwatchAndGetDirtyCheck(): (txn: WriteTransaction) => boolean {
    const watches = this.#watches
    this.#watches = []
    return (txn) => watches.some((watch) => watch.isTouched(txn))
  }
}

export class Transaction {
  queue: Queued[] = []
  bytes = 0
  /** Whether a command was refused, so that nothing of the transaction will run. */
  isAborted = false
  readonly #memory: MemoryReservation

  constructor(memory: RequestMemoryBudget) {
    this.#memory = new MemoryReservation(memory)
  }

  /**
   * False if memory has no room for the command. Copies the words, because each may keep the whole chunk in memory in which it
   * arrived.
   */
  add(name: string, command: Command, args: readonly Uint8Array[]): boolean {
    if (this.isAborted) return true
    if (!this.#memory.grow(commandFootprint(args))) return false
    for (const { length } of args) this.bytes += length + 128
    this.queue.push({ name, command, args: args.map((arg) => new Uint8Array(arg)) })
    return true
  }

  abort(): void {
    this.isAborted = true
    this.queue = []
    this.release()
  }

  release(): void {
    this.#memory.release()
  }
}
