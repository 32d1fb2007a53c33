/**
 * A block: independent writes that share a transaction, because a transaction and a version token
 * for each would cost as much as the write itself.
 *
 * Each write ends as it would alone. A savepoint follows it, so a refused one is rolled back alone.
 * One that reaches a limit of the transaction behind others is rolled back, and begins the next commit.
 */
import type { BlockWritten, Operation } from '../../api/daemon.ts'
import {
  RequestMemoryExhausted,
  OperationBatch,
  RefusedWrite,
  runStep,
  UNFINISHED,
} from '../../core/data-types/index.ts'
import type { LocalOperation, WriteTransaction } from '../../core/data-types/index.ts'
import type { Dot } from '../../core/map/item.ts'
import type { WriteRejection, WriteLimits } from '../../core/map/write-rejection.ts'
import { HearsayError } from '../../errors.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { readSystemClocks } from '../now.ts'
import type { ReplicationWaiter } from './replication-waiter.ts'
import { hasTtl, toCoreOperation } from './writes.ts'

/** Implements `DaemonMap.writeBlock`. */
export async function writeNonAtomicBatch(
  driver: CoreDriver,
  operations: readonly Operation[],
  limits: WriteLimits,
  waits: ReplicationWaiter,
  stream?: object,
): Promise<BlockWritten> {
  const checked = operations.map(toCoreOperationOrError)
  const local = checked.filter((one): one is LocalOperation => !(one instanceof HearsayError))
  const block = new IndependentWrites(local, limits)
  if (local.length > 0) {
    const options = { ...new OperationBatch(local).toWriteRequest(stream), isWhole: false }
    await waits.tokens.runAfterDependencies(local, stream, () =>
      driver.submitCommand((txn) => block.runUntilCommitFull(txn), options),
    )
  }
  let next = 0
  const outcomes = checked.map((one) => {
    if (one instanceof HearsayError) return one
    const outcome = block.outcomes[next++]!
    return typeof outcome === 'boolean' ? outcome : driver.toWriteError(outcome)
  })
  const expires = operations.some((one, at) => typeof outcomes[at] === 'boolean' && hasTtl(one))
  const clockDoubt = expires ? driver.view.clockObjection(readSystemClocks()) : undefined
  return { outcomes, ...(clockDoubt !== undefined && { clockDoubt }) }
}

function toCoreOperationOrError(operation: Operation): LocalOperation | HearsayError {
  try {
    return toCoreOperation(operation)
  } catch (error) {
    if (error instanceof HearsayError) return error
    throw error
  }
}

class IndependentWrites {
  /** For each write that has ended: whether it has changed anything, or why it was refused. */
  readonly outcomes: (boolean | WriteRejection)[] = []
  readonly #all: readonly LocalOperation[]
  readonly #limits: WriteLimits
  /** The write that continues in the next commit, and its latest dot. */
  #unfinished: { write: OperationBatch; dots: Dot[] } | undefined

  constructor(all: readonly LocalOperation[], limits: WriteLimits) {
    this.#all = all
    this.#limits = limits
  }

  /** Runs as many writes as one commit allows. The core calls it again when that is on disk. */
  runUntilCommitFull(txn: WriteTransaction): typeof UNFINISHED | undefined {
    for (let isFirst = true; this.outcomes.length < this.#all.length; isFirst = false) {
      const outcome = this.#runNextWrite(txn, isFirst)
      if (outcome === UNFINISHED) return UNFINISHED
      this.outcomes.push(outcome)
      txn.step.allowMultipleCommits()
    }
    return undefined
  }

  #runNextWrite(
    txn: WriteTransaction,
    isFirstInCommit: boolean,
  ): boolean | WriteRejection | typeof UNFINISHED {
    const { write, dots } = this.#unfinished ?? {
      write: new OperationBatch([this.#all[this.outcomes.length]!]),
      dots: [],
    }
    this.#unfinished = undefined
    const refusal = write.validate(this.#limits)
    if (refusal !== undefined) return refusal
    const mark = txn.mutations.length
    try {
      const isDone = runStep(() => write.run(txn), txn) !== UNFINISHED
      if (!isDone && !isFirstInCommit) return deferToNextCommit(txn)
      txn.savepoint()
      if (txn.mutations.length > mark) dots[0] = txn.mutations.at(-1)!.dot
      if (isDone) return write.results({ dots, removed: [] })[0]!.dot !== undefined
      this.#unfinished = { write, dots }
      return UNFINISHED
    } catch (error) {
      if (!(error instanceof RefusedWrite)) throw error
      if (error instanceof RequestMemoryExhausted && !isFirstInCommit) return deferToNextCommit(txn)
      txn.rollBack()
      return error.refusal
    }
  }
}

function deferToNextCommit(txn: WriteTransaction): typeof UNFINISHED {
  txn.rollBack()
  return UNFINISHED
}
