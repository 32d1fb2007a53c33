/**
 * Runs the writes of the HTTP API and the library as one command: a put, a delete, a data type
 * operation, or a batch of these.
 */
import type { KindMutation } from '../../../api/data-types.ts'
import { copyDot } from '../../dots/dot.ts'
import { KEY_BYTES_MAX, KIND_COUNTER } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import { lengthWithoutDbPrefix } from '../../items/key-length.ts'
import { checkValueLimit } from '../../memory/write-rejection.ts'
import type { WriteRejection, WriteLimits } from '../../memory/write-rejection.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../commits/work.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import { makeTypedWriteCommand } from '../types/registry.ts'
import type { TypedWriteResult } from '../types/module.ts'
import { makePutOrDeleteCommand } from './put-delete.ts'
import type { LocalMutation } from './put-delete.ts'
import type { Command, MutationDots, WriteRequest, WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'
import type { Mutation } from './transaction-view.ts'

/** The most mutations or tombstones that `held` names, which keeps a version token short. */
const NAMED_DOTS_MAX = 64

export type LocalOperation = LocalMutation | { op: 'typed'; key: string; write: KindMutation }

export interface LocalResult extends MutationDots {
  /**
   * The dot that identifies this write. A put uses the dot of its new value, and every other
   * operation uses the dot of its last mutation. Undefined if the operation found nothing to act
   * on, such as a delete of a missing key.
   */
  dot: Dot | undefined
  superseded: number
  /**
   * The dots that the response's version token names in addition to `dot`. After a put or a delete:
   * those of the key's current values. After a data type operation: those of its latest other mutations.
   */
  held: Dot[]
  /** The response of a data type operation. */
  outcome: TypedWriteResult | undefined
}

interface FinishedOperation {
  /** The dot of a put's value. */
  written?: Dot | undefined
  foundNothing: boolean
  held?: Dot[]
  outcome?: TypedWriteResult
  /** The dots of this operation's mutations. Set only if the batch has several operations. */
  mutated?: MutationDots
}

/**
 * One or more operations that run as a single write command. Several operations are atomic: if one
 * is rejected, all are. A single operation may span several commits.
 */
export class OperationBatch {
  readonly #operations: readonly LocalOperation[]
  readonly #finished: FinishedOperation[] = []
  #current: Command<FinishedOperation> | undefined

  constructor(operations: readonly LocalOperation[]) {
    this.#operations = operations
  }

  /** Converts this batch to a request that can be added to the write queue. */
  toWriteRequest(stream?: object): WriteRequest<void> {
    const operations = this.#operations
    let bytes = (operations.length - 1) * MUTATION_OVERHEAD_BYTES
    for (const operation of operations) bytes += operationBytes(operation)
    const keys = (): string[] => operations.map(({ key }) => key)
    return {
      run: (txn) => this.run(txn),
      bytes,
      isWhole: this.#hasMultipleOperations,
      stream,
      keys,
    }
  }

  get #hasMultipleOperations(): boolean {
    return this.#operations.length > 1
  }

  /**
   * Runs the checks that do not read the map, so that invalid input fails without waiting for a
   * commit.
   */
  validate(limits: WriteLimits): WriteRejection | undefined {
    for (let at = 0; at < this.#operations.length; at++) {
      const refusal = validateOperation(this.#operations[at]!, limits)
      if (refusal !== undefined) return this.#withBatchPosition(refusal, at)
    }
    return undefined
  }

  run(txn: WriteTransaction): void {
    txn.checkWritable()
    try {
      while (this.#finished.length < this.#operations.length) this.#runNext(txn)
    } catch (error) {
      // A lone refusal keeps its class, by which a `Pipeline` knows what to retry.
      if (!(error instanceof RefusedWrite) || !this.#hasMultipleOperations) throw error
      const { code, message } = this.#withBatchPosition(error.refusal, this.#finished.length)
      throw new RefusedWrite(code, message)
    }
  }

  #runNext(txn: WriteTransaction): void {
    const firstMutationIndex = txn.mutations.length
    this.#current ??= makeOperationCommand(this.#operations[this.#finished.length]!)
    const finished = this.#current(txn)
    if (this.#hasMultipleOperations)
      finished.mutated = collectDots(txn.mutations.slice(firstMutationIndex))
    this.#finished.push(finished)
    this.#current = undefined
  }

  /**
   * Returns the result of each operation. A lone operation may span several commits, so it takes
   * its dots from `commandDots`, which covers them all. In a larger batch, each recorded its own.
   */
  results(commandDots: MutationDots): LocalResult[] {
    return this.#finished.map(({ written, foundNothing, held, outcome, mutated = commandDots }) => {
      const { dots, removed } = mutated
      const dot = foundNothing ? undefined : (written ?? dots.at(-1))
      const superseded = foundNothing ? 0 : removed.length
      held ??= foundNothing ? [] : dots.slice(-NAMED_DOTS_MAX, -1)
      return { dot, superseded, held, dots, removed, outcome }
    })
  }

  #withBatchPosition(refusal: WriteRejection, index: number): WriteRejection {
    if (!this.#hasMultipleOperations) return refusal
    return {
      ...refusal,
      message: `write ${index + 1} of ${this.#operations.length}: ${refusal.message}`,
    }
  }
}

function makeOperationCommand(operation: LocalOperation): Command<FinishedOperation> {
  if (operation.op === 'typed') {
    const write = makeTypedWriteCommand(operation.key, operation.write)
    return (txn) => {
      const outcome = write(txn)
      return { foundNothing: outcome.foundNothing === true, outcome }
    }
  }
  let written: Dot | undefined
  const putOrDelete = makePutOrDeleteCommand(operation, (dot) => (written = dot))
  return (txn) => {
    // Each put or delete raises the mutation limit of an atomic batch by one. The request size
    // already limits how many puts and deletes a batch can contain.
    txn.step.allowExtraMutation()
    const { foundNothing } = putOrDelete(txn)
    return { written, foundNothing, held: dotsToName(txn.condensedSiblings(operation.key)) }
  }
}

/** All values, and the latest of the tombstones, of which a reset leaves one for each daemon. */
function dotsToName(siblings: readonly Item[]): Dot[] {
  let counterItems = 0
  return siblings
    .filter(({ kind }) => kind !== KIND_COUNTER || ++counterItems <= NAMED_DOTS_MAX)
    .map(copyDot)
}

function collectDots(mutations: readonly Mutation[]): MutationDots {
  return {
    dots: mutations.map(({ dot }) => copyDot(dot)),
    removed: mutations.flatMap(({ gone }) => gone.map(copyDot)),
  }
}

function operationBytes(operation: LocalOperation): number {
  if (operation.op !== 'typed') return operation.key.length + (operation.value?.length ?? 0)
  let bytes = 0
  for (const value of Object.values(operation.write)) {
    if (value instanceof Uint8Array) bytes += value.length
  }
  return bytes
}

function validateOperation(
  operation: LocalOperation,
  limits: WriteLimits,
): WriteRejection | undefined {
  const { key } = operation
  if (key.length === 0)
    return { code: 'EMPTY_KEY', message: 'the key is empty: give at least one byte' }
  if (lengthWithoutDbPrefix(key) > KEY_BYTES_MAX) {
    const message = `the key has ${lengthWithoutDbPrefix(key)} bytes, at most ${KEY_BYTES_MAX} are possible`
    return { code: 'KEY_TOO_LARGE', message }
  }
  if (parseSubkey(key) !== undefined) {
    const message =
      'keys with the prefix 00 ff are reserved for fields and members: use another key'
    return { code: 'RESERVED_KEY', message }
  }
  return operation.op === 'typed'
    ? undefined
    : checkValueLimit(operation.value?.length ?? 0, limits)
}
