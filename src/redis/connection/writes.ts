/**
 * Sends the writes of one client to the core. They take effect in their order, even if one of them needs several commits.
 *
 * Commands that arrive together share one write transaction, because a transaction for each would cost as much as the write itself.
 */
import { Pipeline, RefusedWrite, runStep, UNFINISHED, Yield } from '../../core/data-types/index.ts'
import type {
  Command,
  PipelinedCommand,
  WriteRequest,
  WriteTransaction,
} from '../../core/data-types/index.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../core/commits/work.ts'
import type { Dot } from '../../core/items/item.ts'
import type { Replica } from '../../core/map/replica.ts'
import { HearsayError } from '../../errors.ts'
import { toFailure, toFailureOrRethrow } from './failures.ts'
import type { ReplicaAcks } from './replica-acks.ts'
import type { MapPort } from '../db/port.ts'
import type { Failure, Reply } from '../resp/reply.ts'

/** A command that waits for a commit: a write, or a read that must see the writes before it. */
export interface Pending extends PipelinedCommand<Reply> {
  /** The size of its arguments. */
  readonly bytes: number
  keys(): string[]
  /** Gets the reply when the batch is on the disk, or has failed. */
  answer(reply: Reply): void
  /** The reply of a read from the committed map, for when its batch is refused. A write has none. */
  runAgainstCommittedState?(map: Replica): Reply
}

const BATCH_COMMANDS_MAX = 128

const ignore = (): void => undefined

export class Writes {
  readonly #port: MapPort
  readonly #acks: ReplicaAcks
  #pending: Pending[] = []
  /** How many requests were submitted, and the number of the latest one that has begun to run. */
  #submitted = 0
  #begun = 0
  /**
   * Resolves when all requests so far have ended. It must not hold their outcome: the stack of an error reply refers to its
   * request, and that to the promise before it, so all refused writes in a row would stay in memory.
   */
  #ended: Promise<void> | undefined

  constructor(map: MapPort, acks: ReplicaAcks) {
    this.#port = map
    this.#acks = acks
  }

  /** Adds a command to the batch, which is submitted when it is full, or by `submitBatch`. */
  add(command: Pending): void {
    if (this.#pending.push(command) === BATCH_COMMANDS_MAX) this.submitBatch()
  }

  /** Runs EXEC or a script in one commit, after the commands so far. */
  async runAtomically(run: Command<Reply>, bytes: number, keys: () => string[]): Promise<Reply> {
    this.submitBatch()
    let reply: Reply = null
    const refusal = await this.#submit((txn) => (reply = run(txn)), { bytes, isWhole: true, keys })
    return refusal ?? reply
  }

  submitBatch(): void {
    if (this.#pending.length === 0) return
    const batch = new WriteBatch(this.#pending)
    this.#pending = []
    const options = { bytes: batch.bytes, isWhole: false, keys: () => batch.keys() }
    const outcome = this.#submit((txn) => batch.run(txn), options)
    const number = this.#submitted
    void outcome.then((refusal) => {
      if (refusal === undefined) return batch.sendReplies()
      const { map } = this.#port
      if (batch.truncateRepliesToCommittedWrites(map) > 0) this.#acks.recordWritesWithUnknownDots()
      // A read must not see a later write of its client.
      return batch.rejectRemaining(refusal, this.#begun > number ? undefined : map)
    })
  }

  /** Resolves after the earlier requests: when the write is on the disk, or with the error reply if the core has refused it. */
  #submit(
    run: Command<unknown>,
    { bytes, isWhole, keys }: Omit<WriteRequest, 'run'>,
  ): Promise<Failure | undefined> {
    const number = ++this.#submitted
    const earlier = this.#ended
    const begin: Command<unknown> = (txn) => {
      this.#begun = number
      return run(txn)
    }
    const outcome = this.#port.submitCommand(begin, { bytes, isWhole, keys, stream: this }).then(
      ({ dots, removed }) => {
        this.#acks.recordWrites(dots, removed)
        return undefined
      },
      async (error: unknown) => {
        if (!(error instanceof HearsayError)) throw error
        // A full queue refuses at once, while earlier writes still wait in it.
        await earlier
        return toFailure(error)
      },
    )
    this.#ended = outcome.then(ignore, ignore)
    return outcome
  }
}

/** The commands of one `Pipeline`, and which of their replies are on the disk. */
class WriteBatch {
  readonly #commands: readonly Pending[]
  readonly #pipeline: Pipeline<Reply>
  readonly #replies: Reply[]
  /** How many replies are known to be on the disk. */
  #durable = 0
  /** The latest step, if another one follows: its last dot, and the number of replies at its end. */
  #unfinished: { dot: Dot; replies: number } | undefined

  constructor(commands: readonly Pending[]) {
    this.#commands = commands
    this.#pipeline = new Pipeline(commands, toErrorReply)
    this.#replies = this.#pipeline.outcomes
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

  run(txn: WriteTransaction): void {
    this.#durable = this.#replies.length
    this.#unfinished = undefined
    if (runStep(this.#pipeline.run, txn) !== UNFINISHED) return
    const dot = { actor: txn.actor, counter: txn.nextCounter - 1 }
    this.#unfinished = { dot, replies: this.#replies.length }
    throw new Yield()
  }

  sendReplies(): void {
    for (const [at, command] of this.#commands.entries()) command.answer(this.#replies[at]!)
  }

  /** After a refusal, drops the replies of the step that is not on the disk. Returns how many stay. */
  truncateRepliesToCommittedWrites({ context }: Replica): number {
    const step = this.#unfinished
    // Another commit may have failed between two steps.
    const isCommitted = step !== undefined && context.covers(step.dot.actor, step.dot.counter)
    return (this.#replies.length = isCommitted ? step.replies : this.#durable)
  }

  /** Answers with `refusal` the writes that have no reply. The reads among them read `map`, or are refused too without it. */
  rejectRemaining(refusal: Failure, map: Replica | undefined): void {
    for (const command of this.#commands.slice(this.#replies.length)) {
      const reply = map && command.runAgainstCommittedState?.(map)
      this.#replies.push(reply === undefined ? refusal : reply)
    }
    this.sendReplies()
  }
}

function toErrorReply(error: unknown): Failure {
  return error instanceof RefusedWrite ? toFailure(error.refusal) : toFailureOrRethrow(error)
}
