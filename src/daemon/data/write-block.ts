/** A block: independent writes in one `Pipeline`. They get no version tokens, which would cost as much as the writes. */
import type { BlockOperation, BlockWritten, KeyRestore } from '../../api/daemon.ts'
import type { SkipCause } from '../../api/key-restore.ts'
import {
  makeRestoreCommand,
  OperationBatch,
  Pipeline,
  RefusedWrite,
} from '../../core/data-types/index.ts'
import type { Command, LocalOperation, PipelinedCommand } from '../../core/data-types/index.ts'
import { toBinaryString } from '../../core/dots/bytes.ts'
import type { Dot } from '../../core/items/item.ts'
import type { WriteRejection, WriteLimits } from '../../core/memory/write-rejection.ts'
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

type Outcome = boolean | SkipCause | WriteRejection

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
  const block = new Pipeline(
    writes.map((write) => toPipelinedCommand(write, limits)),
    toRefusalOrRethrow,
  )
  if (writes.length > 0) {
    const local = writes.map(({ operation }) => operation)
    const request = new OperationBatch(local).toWriteRequest(stream)
    const bytes = writes.reduce((sum, { restore }) => sum + partBytes(restore), request.bytes)
    const options = { ...request, bytes, isWhole: false }
    await waits.tokens.runAfterDependencies(local, stream, () =>
      driver.submitCommand(block.run, options),
    )
  }
  let next = 0
  const outcomes = checked.map((one) => {
    if (one instanceof HearsayError) return one
    const outcome = block.outcomes[next++]!
    return typeof outcome === 'object' ? new HearsayError(outcome.code, outcome.message) : outcome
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

function toPipelinedCommand(
  { operation, restore }: BlockWrite,
  limits: WriteLimits,
): PipelinedCommand<Outcome> {
  let command: Command<Outcome> | undefined
  return {
    run(txn) {
      if (command === undefined) {
        const write = new OperationBatch([operation])
        const refusal = write.validate(limits)
        if (refusal !== undefined) return refusal
        command = restore === undefined ? makeWriteCommand(write) : makeRestoreCommand(restore)
      }
      return command(txn)
    },
    reset: () => (command = undefined),
  }
}

function toRefusalOrRethrow(error: unknown): WriteRejection {
  if (error instanceof RefusedWrite) return error.refusal
  throw error
}
