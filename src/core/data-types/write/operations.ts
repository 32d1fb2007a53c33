/**
 * Runs the writes of the HTTP API and the library as one command: a put, a delete, a data type
 * operation, or a batch of these.
 */
import type { KindMutation } from '../../../api/data-types.ts'
import { copyDot } from '../../dots/dot.ts'
import { KEY_BYTES_MAX } from '../../map/item.ts'
import type { Dot } from '../../map/item.ts'
import { lengthForKeyLimit, isTooLongForFormat1 } from '../../map/key-length.ts'
import { checkValueLimit } from '../../map/refusal.ts'
import type { WriteRejection, WriteLimits } from '../../map/refusal.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../work.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import { applyTypedWrite } from '../types/all.ts'
import type { Outcome } from '../types/module.ts'
import { putOrDelete } from './put-delete.ts'
import type { LocalMutation } from './put-delete.ts'
import type { Mutated, WriteRequest, WriteTransaction } from './transaction.ts'
import { RefusedWrite } from './refusals.ts'
import type { Mutation } from './overlay.ts'
import type { Progress } from './progress.ts'

export type LocalOperation = LocalMutation | { op: 'typed'; key: string; write: KindMutation }

export interface LocalResult extends Mutated {
  /**
   * The dot that identifies this write. For a put, it is the dot of the new value; otherwise, that
   * of the write's last mutation. Absent if a removal found nothing.
   */
  dot: Dot | undefined
  superseded: number
  /**
   * More dots for the version token that the client gets back. After a put or a delete, these are
   * the dots of all siblings that the key now has. After any other write, they are the dots of all
   * its mutations but the last.
   */
  held: Dot[]
  /** The response of a data type operation. */
  outcome: Outcome | undefined
}

interface Done {
  progress: Progress
  held: Dot[] | undefined
  outcome: Outcome | undefined
  /** The dots of this operation's mutations. Set only if the batch has several operations. */
  mutated: Mutated | undefined
}

/**
 * One or more operations that run as a single write command. Several operations are atomic: if one
 * is rejected, all are. A single operation may span several commits.
 */
export class Operations {
  readonly #all: readonly LocalOperation[]
  readonly #done: Done[] = []
  #progress: Progress = {}

  constructor(all: readonly LocalOperation[]) {
    this.#all = all
  }

  /** The request for the queue of local writes. */
  toWriteRequest(stream?: object): WriteRequest<void> {
    const all = this.#all
    let bytes = (all.length - 1) * MUTATION_OVERHEAD_BYTES
    for (const one of all) bytes += operationBytes(one)
    const keys = (): string[] => all.map(({ key }) => key)
    return { run: (txn) => this.run(txn), bytes, isWhole: this.#isBatch, stream, keys }
  }

  get #isBatch(): boolean {
    return this.#all.length > 1
  }

  /**
   * Runs the checks that do not read the map, so that invalid input fails without waiting for a
   * commit.
   */
  validate(limits: WriteLimits): WriteRejection | undefined {
    for (let at = 0; at < this.#all.length; at++) {
      const refusal = validateOperation(this.#all[at]!, limits)
      if (refusal !== undefined) return this.#withBatchPosition(refusal, at)
    }
    return undefined
  }

  run(txn: WriteTransaction): void {
    txn.checkWritable()
    try {
      while (this.#done.length < this.#all.length) this.#runNext(txn)
    } catch (error) {
      if (!(error instanceof RefusedWrite)) throw error
      const { code, message } = this.#withBatchPosition(error.refusal, this.#done.length)
      throw new RefusedWrite(code, message)
    }
  }

  #runNext(txn: WriteTransaction): void {
    const one = this.#all[this.#done.length]!
    const progress = this.#progress
    const mark = txn.mutations.length
    let held: Dot[] | undefined
    let outcome: Outcome | undefined
    if (one.op === 'typed') outcome = applyTypedWrite(txn, one.key, one.write, progress)
    else {
      // Puts and deletes are exempt from the mutation limit: the request size already bounds their
      // work.
      txn.step.allowOneMore()
      putOrDelete(txn, one, progress)
      held = txn.siblings(one.key).map(copyDot)
    }
    this.#done.push({
      progress,
      held,
      outcome,
      mutated: this.#isBatch ? collectDots(txn.mutations.slice(mark)) : undefined,
    })
    this.#progress = {}
  }

  /** The result of each operation. `commandDots` covers all commits of the command. */
  results(all: Mutated): LocalResult[] {
    return this.#done.map(({ progress, held, outcome, mutated = all }) => {
      const { dots, removed } = mutated
      const isNothing = (outcome ?? progress).foundNothing === true
      const dot = isNothing ? undefined : (progress.written ?? dots.at(-1))
      const superseded = isNothing ? 0 : removed.length
      held ??= isNothing ? [] : dots.slice(0, -1)
      return { dot, superseded, held, dots, removed, outcome }
    })
  }

  #withBatchPosition(refusal: WriteRejection, at: number): WriteRejection {
    if (!this.#isBatch) return refusal
    return { ...refusal, message: `write ${at + 1} of ${this.#all.length}: ${refusal.message}` }
  }
}

function collectDots(mutations: readonly Mutation[]): Mutated {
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
  if (isTooLongForFormat1(key) && lengthForKeyLimit(key) > KEY_BYTES_MAX) {
    const message = `the key has ${lengthForKeyLimit(key)} bytes, at most ${KEY_BYTES_MAX} are possible`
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
