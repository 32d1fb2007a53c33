/** Commands of a client that wait for a commit: writes, and reads that must see them. */
import type { WriteTransaction } from '../../core/data-types/index.ts'
import type { Replica } from '../../core/map/replica.ts'
import type { Arguments } from '../commands/arguments.ts'
import { keysOf } from '../commands/keys.ts'
import type { ReadCommand, Shared, Write, WriteCommand } from '../commands/command.ts'
import { CreatedKeys } from '../pubsub/created-keys.ts'
import type { PendingEvents } from '../pubsub/keyspace-events.ts'
import { committedView, transactionView } from '../db/read-view.ts'
import { reserveReplyMemory } from '../resp/footprints.ts'
import { Failure } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { KeyspaceHitStats } from '../monitoring/stats.ts'
import { toFailureOrRethrow } from './failures.ts'
import type { Pending } from './writes.ts'

type Answer = (reply: Reply) => void

export class PendingWrite implements Pending {
  run!: Write
  readonly #command: WriteCommand
  readonly #args: Arguments
  readonly #shared: Shared
  #events!: PendingEvents
  #createdKeys!: CreatedKeys
  #answer!: Answer

  /** Parses the arguments, and throws a `Failure` if one is wrong. */
  constructor(command: WriteCommand, args: Arguments, shared: Shared) {
    this.#command = command
    this.#args = args
    this.#shared = shared
    this.#buildWriteFromArguments()
  }

  #buildWriteFromArguments(): void {
    this.#events = this.#shared.events.createEventBuffer()
    this.#createdKeys = new CreatedKeys(this.#shared)
    const write = this.#command.prepare(this.#args, this.#events.notify)
    this.run = this.#createdKeys.trackCreatedKeys(this.#command, this.#args, write)
  }

  /** Sets where the reply goes. That is known only after the constructor has accepted the arguments. */
  setReplyCallback(answer: Answer): this {
    this.#answer = answer
    return this
  }

  get bytes(): number {
    return this.#args.byteLength
  }

  keys(): string[] {
    return keysOf(this.#command, this.#args)
  }

  reset(): void {
    this.#events.end(false)
    this.#buildWriteFromArguments()
  }

  answer(reply: Reply): void {
    const isDone = !(reply instanceof Failure)
    if (isDone) this.#createdKeys.emitNewKeyEvents()
    this.#events.end(isDone)
    this.#answer(reply)
  }
}

export class PendingRead implements Pending {
  readonly #command: ReadCommand
  readonly #args: Arguments
  readonly #total: KeyspaceHitStats
  readonly #answer: Answer
  #lookups = new KeyspaceHitStats()

  constructor(command: ReadCommand, args: Arguments, total: KeyspaceHitStats, answer: Answer) {
    this.#command = command
    this.#args = args
    this.#total = total
    this.#answer = answer
  }

  get bytes(): number {
    return this.#args.byteLength
  }

  keys(): string[] {
    return keysOf(this.#command, this.#args)
  }

  readonly run = (txn: WriteTransaction): Reply =>
    reserveReplyMemory(
      txn,
      this.#lookups.runReadAndCountHits(this.#command, transactionView(txn), this.#args),
    )

  runAgainstCommittedState(map: Replica): Reply {
    this.reset()
    const view = committedView(map, Date.now())
    try {
      return reserveReplyMemory(
        view,
        this.#lookups.runReadAndCountHits(this.#command, view, this.#args),
      )
    } catch (error) {
      return toFailureOrRethrow(error)
    }
  }

  reset(): void {
    this.#lookups = new KeyspaceHitStats()
  }

  answer(reply: Reply): void {
    this.#total.merge(this.#lookups)
    this.#answer(reply)
  }
}
