/**
 * Independent commands that share a transaction, because one for each would cost as much as the
 * write itself: a Redis pipeline, or a block of an import.
 *
 * Each command ends as it would alone. A savepoint follows it, so one that fails is rolled back
 * alone. The limits of a step and of request memory apply to the transaction, so a command that
 * reaches one behind other commands is rolled back, and begins the next commit.
 */
import { runStep, UNFINISHED, Yield } from './commit-work-limit.ts'
import { RequestMemoryExhausted } from './transaction-memory.ts'
import type { Command, WriteTransaction } from './transaction.ts'

export interface PipelinedCommand<T> {
  readonly run: Command<T>
  /** Forgets its progress after a rollback, so that `run` begins again. */
  reset(): void
}

export class Pipeline<T> {
  /** Of the commands that have ended, in their order. Those of the latest step may not be on the disk. */
  readonly outcomes: T[] = []
  readonly #commands: readonly PipelinedCommand<T>[]
  readonly #toOutcome: (error: unknown) => T

  /** `toOutcome` gets the error of a command. If it throws, the whole step fails. */
  constructor(commands: readonly PipelinedCommand<T>[], toOutcome: (error: unknown) => T) {
    this.#commands = commands
    this.#toOutcome = toOutcome
  }

  /** Runs the remaining commands, and yields when the commit is full. */
  readonly run: Command<void> = (txn) => {
    const first = this.outcomes.length
    for (let at = first; at < this.#commands.length; at++) {
      const outcome = this.#runCommand(txn, this.#commands[at]!, at === first)
      if (outcome === UNFINISHED) throw new Yield()
      this.outcomes.push(outcome)
      txn.step.allowMultipleCommits()
    }
  }

  #runCommand(
    txn: WriteTransaction,
    command: PipelinedCommand<T>,
    isFirstInCommit: boolean,
  ): T | typeof UNFINISHED {
    try {
      const outcome = runStep(command.run, txn)
      if (outcome !== UNFINISHED || isFirstInCommit) {
        txn.savepoint()
        return outcome
      }
    } catch (error) {
      if (isFirstInCommit || !(error instanceof RequestMemoryExhausted)) {
        txn.rollBack()
        return this.#toOutcome(error)
      }
    }
    txn.rollBack()
    command.reset()
    return UNFINISHED
  }
}
