/**
 * Sends the writes of one client to the core. They take effect in their order, even if one of them needs several commits.
 *
 * Commands that arrive together share one write transaction, because a transaction for each would cost as much as the write itself.
 */
import { NoRequestMemory, RefusedWrite, runStep, UNFINISHED } from '../../core/data-types/index.ts'
import type { Command, WriteRequest, WriteTransaction } from '../../core/data-types/index.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../core/work.ts'
import type { Dot } from '../../core/map/item.ts'
import { HearsayError } from '../../errors.ts'
import { failureOf, failureOrThrow } from './failures.ts'
import type { WritePort } from '../db/port.ts'
import type { Failure, Reply } from '../resp/reply.ts'

/** A command that waits for a commit: a write, or a read that must see the writes before it. */
export interface Pending {
  /** The size of its arguments. */
  readonly bytes: number
  readonly run: Command<Reply>
  keys(): string[]
  /** Forgets its progress after a rollback, so that `run` begins again. */
  reset(): void
  /** Gets the reply when the batch is on the disk, or has failed. */
  answer(reply: Reply): void
}

const BATCH_COMMANDS_MAX = 128

export class Writes {
  readonly #port: WritePort
  readonly #onCommitted: (dots: readonly Dot[], removed: readonly Dot[]) => void
  #pending: Pending[] = []

  constructor(
    map: WritePort,
    onCommitted: (dots: readonly Dot[], removed: readonly Dot[]) => void,
  ) {
    this.#port = map
    this.#onCommitted = onCommitted
  }

  /** Adds a command to the batch, which is submitted when it is full, or when the input at hand is parsed. */
  add(command: Pending): void {
    const count = this.#pending.push(command)
    if (count === 1) queueMicrotask(() => this.#submitBatch())
    else if (count === BATCH_COMMANDS_MAX) this.#submitBatch()
  }

  /** Runs EXEC or a script in one commit, after the commands so far. */
  async atomic(run: Command<Reply>, bytes: number, keys: () => string[]): Promise<Reply> {
    this.#submitBatch()
    let reply: Reply = null
    const refusal = await this.#submit((txn) => (reply = run(txn)), { bytes, isWhole: true, keys })
    return refusal ?? reply
  }

  #submitBatch(): void {
    if (this.#pending.length === 0) return
    const batch = new WriteBatch(this.#pending)
    this.#pending = []
    const options = { bytes: batch.bytes, isWhole: false, keys: () => batch.keys() }
    void this.#submit((txn) => batch.run(txn), options).then((refusal) => batch.answer(refusal))
  }

  /** Resolves when the write is on the disk, or with the error reply if the core has refused it. */
  #submit(
    run: Command<unknown>,
    { bytes, isWhole, keys }: Omit<WriteRequest, 'run'>,
  ): Promise<Failure | undefined> {
    return this.#port.command(run, { bytes, isWhole, keys, stream: this }).then(
      ({ dots, removed }) => {
        this.#onCommitted(dots, removed)
        return undefined
      },
      (error: unknown) => {
        if (error instanceof HearsayError) return failureOf(error)
        throw error
      },
    )
  }
}

/**
 * Commands that share a transaction, with a savepoint after each. So one that fails is rolled back alone.
 *
 * The limits of a step and of request memory apply to the transaction, but must not depend on how commands were batched. So a
 * command that reaches one of them behind other commands is rolled back, and begins the next commit.
 */
class WriteBatch {
  readonly #commands: readonly Pending[]
  readonly #replies: Reply[] = []

  constructor(commands: readonly Pending[]) {
    this.#commands = commands
  }

  /** The size in the queue of local writes, which adds the overhead of one command by itself. */
  get bytes(): number {
    let bytes = (this.#commands.length - 1) * MUTATION_OVERHEAD_BYTES
    for (const command of this.#commands) bytes += command.bytes
    return bytes
  }

  keys(): string[] {
    return this.#commands.flatMap((command) => command.keys())
  }

  /** Runs the commands that have no reply yet, as far as one commit allows. */
  run(txn: WriteTransaction): typeof UNFINISHED | undefined {
    const first = this.#replies.length
    for (let at = first; at < this.#commands.length; at++) {
      const command = this.#commands[at]!
      try {
        const reply = runStep(command.run, txn)
        if (reply === UNFINISHED && at > first) return postpone(command, txn)
        txn.savepoint()
        if (reply === UNFINISHED) return UNFINISHED
        this.#replies.push(reply)
      } catch (error) {
        if (error instanceof NoRequestMemory && at > first) return postpone(command, txn)
        txn.rollBack()
        this.#replies.push(
          error instanceof RefusedWrite ? failureOf(error.refusal) : failureOrThrow(error),
        )
      }
    }
    return undefined
  }

  /** `refusal` concerns the whole batch, and takes the place of every reply. */
  answer(refusal: Failure | undefined): void {
    for (const [at, command] of this.#commands.entries()) {
      command.answer(refusal ?? this.#replies[at]!)
    }
  }
}

function postpone(command: Pending, txn: WriteTransaction): typeof UNFINISHED {
  txn.rollBack()
  command.reset()
  return UNFINISHED
}
