/**
 * A block: independent writes that share a transaction, because a transaction and a version token
 * for each would cost as much as the write itself.
 *
 * Each write ends as it would alone. A savepoint follows it, so a refused one is rolled back alone.
 * One that reaches a limit of the transaction behind others is rolled back, and begins the next commit.
 */
import type { BlockOperation, BlockWritten, KeyRestore } from '../../api/daemon.ts'
import type { SkipCause } from '../../api/key-restore.ts'
import {
  makeRestoreCommand,
  RequestMemoryExhausted,
  OperationBatch,
  RefusedWrite,
  runStep,
  UNFINISHED,
} from '../../core/data-types/index.ts'
import type { Command, LocalOperation, WriteTransaction } from '../../core/data-types/index.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import type { Dot } from '../../core/map/item.ts'
import type { WriteRejection, WriteLimits } from '../../core/map/write-rejection.ts'
import { HearsayError } from '../../errors.ts'
import type { CoreDriver } from '../engine/core-driver.ts'
import { readSystemClocks } from '../base/now.ts'
import type { ReplicationWaiter } from './replication-waiter.ts'
import { checkRestoreTypes } from './operation-types.ts'
import { hasTtl, toCoreOperation } from './writes.ts'

interface BlockWrite {
  /** For a restore, a delete: it has the same key to check and to lock. */
  operation: LocalOperation
  restore?: KeyRestore
}

type Outcome = boolean | SkipCause

/** Implements `DaemonMap.writeBlock`. */
export async function writeNonAtomicBatch(
  driver: CoreDriver,
  operations: readonly BlockOperation[],
  limits: WriteLimits,
  waits: ReplicationWaiter,
  stream?: object,
): Promise<BlockWritten> {
  const checked = operations.map(toBlockWriteOrError)
  const writes = checked.filter((one): one is BlockWrite => !(one instanceof HearsayError))
  const block = new IndependentWrites(writes, limits)
  if (writes.length > 0) {
    const local = writes.map(({ operation }) => operation)
    const request = new OperationBatch(local).toWriteRequest(stream)
    const bytes = writes.reduce((sum, { restore }) => sum + partBytes(restore), request.bytes)
    const options = { ...request, bytes, isWhole: false }
    await waits.tokens.runAfterDependencies(local, stream, () =>
      driver.submitCommand((txn) => block.runUntilCommitFull(txn), options),
    )
  }
  let next = 0
  const outcomes = checked.map((one) => {
    if (one instanceof HearsayError) return one
    const outcome = block.outcomes[next++]!
    return typeof outcome === 'object' ? driver.toWriteError(outcome) : outcome
  })
  const expires = operations.some((one, at) => typeof outcomes[at] === 'boolean' && hasTtl(one))
  const clockDoubt = expires ? driver.view.clockObjection(readSystemClocks()) : undefined
  return { outcomes, ...(clockDoubt !== undefined && { clockDoubt }) }
}

function toBlockWriteOrError(one: BlockOperation): BlockWrite | HearsayError {
  try {
    if (one.op !== 'restore') return { operation: toCoreOperation(one) }
    checkRestoreTypes(one)
    return { operation: { op: 'delete', key: toBinaryString(one.key) }, restore: one }
  } catch (error) {
    if (error instanceof HearsayError) return error
    throw error
  }
}

function partBytes(restore: KeyRestore | undefined): number {
  let bytes = 0
  for (const { field, member, value } of restore?.parts ?? [])
    bytes += ((field ?? member)?.length ?? 0) + (value?.length ?? 0)
  return bytes
}

/** Returns whether the write has changed anything, in any of its commits. */
function makeWriteCommand(write: OperationBatch): Command<boolean> {
  const dots: Dot[] = []
  return (txn) => {
    const mark = txn.mutations.length
    try {
      write.run(txn)
    } finally {
      if (txn.mutations.length > mark) dots[0] = txn.mutations.at(-1)!.dot
    }
    return write.results({ dots, removed: [] })[0]!.dot !== undefined
  }
}

class IndependentWrites {
  /** For each write that has ended: its outcome, or why it was refused. */
  readonly outcomes: (Outcome | WriteRejection)[] = []
  readonly #all: readonly BlockWrite[]
  readonly #limits: WriteLimits
  /** The write that continues in the next commit. */
  #unfinished: Command<Outcome> | undefined

  constructor(all: readonly BlockWrite[], limits: WriteLimits) {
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
  ): Outcome | WriteRejection | typeof UNFINISHED {
    let command = this.#unfinished
    this.#unfinished = undefined
    if (command === undefined) {
      const { operation, restore } = this.#all[this.outcomes.length]!
      const write = new OperationBatch([operation])
      const refusal = write.validate(this.#limits)
      if (refusal !== undefined) return refusal
      command = restore === undefined ? makeWriteCommand(write) : makeRestoreCommand(restore)
    }
    try {
      const outcome = runStep(command, txn)
      if (outcome === UNFINISHED && !isFirstInCommit) return deferToNextCommit(txn)
      txn.savepoint()
      if (outcome === UNFINISHED) this.#unfinished = command
      return outcome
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
