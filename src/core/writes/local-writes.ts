/**
 * The queue of local writes. It applies backpressure, orders the writes, assigns their dots, and
 * broadcasts them once they are durable (R6 durable-before-visible).
 *
 * A write is admitted (`#admitWrite`), and waits for the next group commit, which runs it in a
 * write transaction (`#runInTransaction`). When the commit is on disk, the write is acknowledged
 * and broadcast (`#finishOrContinueWrite`).
 *
 * Nearly every write fits in one commit. A large write takes several, called its *steps*, and keeps
 * its keys locked between them.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { invariant } from '../base/invariant.ts'
import { MUTATION_OVERHEAD_BYTES } from '../commits/work.ts'
import type { CommitWork } from '../commits/work.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { CommandOutcome, WriteOutcome } from '../contract/events.ts'
import { runCommandStep } from '../data-types/write/command-step.ts'
import type { CommandStepResult } from '../data-types/write/command-step.ts'
import { removeAllElements } from '../data-types/write/item-writes.ts'
import { OperationBatch } from '../data-types/write/operation-batch.ts'
import type { LocalMutation } from '../data-types/write/put-delete.ts'
import type { Command, MutationDots, WriteRequest } from '../data-types/write/transaction.ts'
import { toBinaryString, toHex } from '../dots/bytes.ts'
import type { Dot } from '../dots/dot.ts'
import type { WriterState } from '../dots/writer.ts'
import type { Change } from '../map/change.ts'
import type { Delta } from '../map/delta.ts'
import { READ_ONLY } from '../memory/write-rejection.ts'
import { WriteLocks } from './write-locks.ts'

/**
 * An actor id has 8 random bytes and 8 bytes that identify the peer. Anti-entropy compares causal
 * contexts in buckets, chosen by the id's first byte (`bucketOf`). The random bytes come first, so
 * that the many actors of a few peers spread over all buckets.
 */
const ACTOR_SALT_BYTES = 8
/** A placeholder actor for the transactions of a read-only replica, which create no dots. */
const NO_ACTOR = '\0'.repeat(16)

type WriteRefusal = Extract<WriteOutcome, { ok: false }>['refusal']

interface Dependencies {
  /** The latest wall-clock time of any commit. */
  latestCommitAt(): number
  /**
   * Whether a write of this size must wait for free memory, until `resumePausedWrites` is called.
   */
  mustWaitForMemory(bytes: number): boolean
  broadcast(deltas: readonly Delta[]): void
}

/** A write command in progress, from its arrival until its response. */
interface LocalWrite extends WriteRequest {
  /** The dots that the write has created and removed in its commits so far. */
  mutated: MutationDots | undefined
  finish(outcome: CommandOutcome): void
}

/**
 * The result of running a write in one commit. `locked`: the write did not run, because another
 * write has locked its keys. It is queued again when that lock is released.
 */
type StepResult = CommandStepResult<unknown> | 'locked'

export class LocalWrites {
  /** Whether this process may have created a dot, under any actor. */
  mayHaveWritten = false
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #fixedPrefixes: readonly string[]
  readonly #locks = new WriteLocks<LocalWrite>()
  /** Client writes that wait for memory, in arrival order. */
  readonly #pausedWrites: LocalWrite[] = []
  #writerState: WriterState | undefined
  #queuedBytes = 0

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
    const { fixedPrefixes = [] } = engine.settings.expiry
    this.#fixedPrefixes = fixedPrefixes.map((one) => toBinaryString(new TextEncoder().encode(one)))
  }

  /** The actor and the highest counter of local writes; undefined until an actor is started. */
  get writerState(): WriterState | undefined {
    return this.#writerState
  }

  /** The latest dot of this run's actor. */
  get lastDot(): Dot | undefined {
    return this.#writerState && { actor: this.#writerState.actor, counter: this.#writerState.head }
  }

  /**
   * A read-only replica creates no dots, neither for clients nor internally (L6 no-reader-dots).
   */
  get #isReadOnly(): boolean {
    return this.#engine.policy.isReadOnly
  }

  /** The total size of the writes that wait for memory or for the disk. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Queues a client's write command. Its result is emitted later, under the same `id`. */
  submitCommand(id: number, request: WriteRequest): void {
    this.#admitWrite(request, (outcome) => this.#engine.emit({ type: 'commanded', id, outcome }))
  }

  /**
   * Queues an atomic batch of puts and deletes, for programs that embed the engine directly. Its
   * result is emitted later, under the same `id`.
   */
  submitMutations(id: number, mutations: readonly LocalMutation[], stream?: object): void {
    const respond = (outcome: WriteOutcome): void =>
      this.#engine.emit({ type: 'written', id, outcome })
    const operations = new OperationBatch(mutations)
    const refusal = operations.validate(this.#engine.options.settings.limits)
    if (refusal !== undefined) return respond({ ok: false, refusal })
    this.#admitWrite(operations.toWriteRequest(stream), (done) =>
      respond(done.ok ? { ok: true, results: operations.results(done) } : done),
    )
  }

  /**
   * Queues a write that the engine makes on its own, such as for garbage collection. `done` gets
   * undefined if the write was rejected, and is never called if the store has already failed.
   */
  submitMaintenanceWrite<T>(command: Command<T>, done?: (value: T | undefined) => void): void {
    if (this.#isReadOnly) done?.(undefined)
    else if (this.#engine.commits.storeFailure === undefined)
      this.#submit(toMaintenanceWrite(command, done))
  }

  /**
   * Continues the deletes that the last run has left unfinished (K25 hide-first). Call it before any
   * client or peer is served: elements that arrive from now on must survive.
   */
  resumeUnfinishedDeletes(): void {
    const { replica } = this.#engine
    for (const key of this.#isReadOnly ? [] : replica.keysBeingDeleted) {
      const seen = replica.context.snapshot()
      const write = toMaintenanceWrite((txn) =>
        removeAllElements(txn, key, ({ actor, counter }) => seen.covers(actor, counter)),
      )
      this.#submit({ ...write, keys: () => [key] })
    }
  }

  /**
   * Prepares a write that the engine makes on its own. The caller runs the result in the commit
   * that it is building, so the write bypasses the queue.
   */
  prepareMaintenanceWrite(command: Command<unknown>): CommitWork {
    return this.#createCommitQueueEntry(toMaintenanceWrite(command))
  }

  resumePausedWrites(): void {
    for (const write of this.#pausedWrites.splice(0)) {
      this.#queuedBytes -= write.bytes
      this.#submit(write)
    }
  }

  /**
   * Makes the next write start a new actor. The old one never issues a dot again (R7 actor-per-run,
   * R14 dot-conflict).
   */
  retireActor(reason: string): void {
    if (this.#writerState === undefined) return
    const fields = { actor: toHex(this.#writerState.actor), reason }
    this.#writerState = undefined
    this.#engine.count('actorsRetired', 1)
    this.#engine.emit({ type: 'log', level: 'warn', message: 'actor retired', fields })
  }

  /** Admission control: rejects a client's write, holds it back, or submits it. */
  #admitWrite(
    { run, bytes: size, isWhole, stream, keys }: WriteRequest,
    finish: LocalWrite['finish'],
  ): void {
    const bytes = size + MUTATION_OVERHEAD_BYTES
    const refusal = this.#checkAdmission(bytes, isWhole)
    if (refusal !== undefined) return finish({ ok: false, refusal })
    const write = { run, bytes, isWhole, stream, keys, mutated: undefined, finish }
    const mustWait =
      this.#pausedWrites.length > 0 || this.#deps.mustWaitForMemory(this.#queuedBytes + bytes)
    if (!mustWait) return this.#submit(write)
    this.#queuedBytes += bytes
    this.#pausedWrites.push(write)
  }

  /** Why a write must be rejected, if at all. A lone write may exceed `writeQueueBytes`. */
  #checkAdmission(bytes: number, isAtomic: boolean): WriteRefusal | undefined {
    // A read-only replica rejects writes. But an atomic request may contain only reads, so admit it
    // here. It is rejected later if it tries to write.
    if (this.#isReadOnly && !isAtomic) return READ_ONLY
    const { limits } = this.#engine.options.settings
    const failure = this.#engine.commits.storeFailure
    if (failure !== undefined) {
      return {
        code: 'STORE_FAILED',
        message: `the store failed (${failure}); this write was not made`,
      }
    }
    const queued = this.#queuedBytes
    if (queued === 0 || queued + bytes <= limits.writeQueueBytes) return undefined
    this.#engine.count('writesRefused', 1)
    const message = `more than ${limits.writeQueueBytes} bytes of writes are waiting for the disk (limits.writeQueueBytes): try again`
    return { code: 'OVERLOADED', message }
  }

  /** The error for a write whose commit has failed. */
  #commitFailedError(): WriteRefusal {
    const message = `the store failed (${this.#engine.commits.storeFailure ?? 'unknown'}); whether this write is on disk is not known`
    return { code: 'STORE_FAILED', message }
  }

  #submit(write: LocalWrite): void {
    this.#engine.submit(this.#createCommitQueueEntry(write))
  }

  /** Creates the commit queue entry that runs a write, or continues it. Counts it as queued. */
  #createCommitQueueEntry(write: LocalWrite): CommitWork {
    let result: StepResult | undefined
    this.#queuedBytes += write.bytes
    return {
      bytes: write.bytes,
      needsSync: true,
      run: (change) => {
        result = this.#runInTransaction(write, change)
      },
      done: (committed) => {
        this.#queuedBytes -= write.bytes
        if (result !== 'locked') this.#finishOrContinueWrite(write, committed ? result : undefined)
      },
    }
  }

  /**
   * Runs `write` in the commit being built. If another write has locked a key that `write` needs,
   * `write` waits for that lock instead. If `write` needs more commits, it locks its own keys.
   */
  #runInTransaction(write: LocalWrite, change: Change): StepResult {
    if (this.#locks.queueIfLocked(write)) return 'locked'
    const { hash, settings, sizes } = this.#engine.options
    const now = this.#engine.now()
    const { wall } = now
    const host = {
      change,
      writer: this.#getOrCreateWriterState(change),
      wall,
      ttlStart: () => this.#engine.fleetTime.ttlStart(now),
      clockInDoubt: this.#engine.isClockInDoubt(),
      latestWall: Math.max(wall, this.#deps.latestCommitAt()),
      hash,
      limits: settings.limits,
      fixedPrefixes: this.#fixedPrefixes,
      isWhole: write.isWhole,
      isReadOnly: this.#isReadOnly,
      shardsPerItemMax: sizes.shardsPerItem,
    }
    const { lastDot } = change.watermarks
    const step = runCommandStep(host, write.run)
    if ('refusal' in step) return step
    if (step.deltas.length > 0) markDeltasAtomic(change, step.deltas, lastDot)
    if (!step.isDone) this.#locks.acquire(write)
    return step
  }

  /**
   * Called when a write's commit has ended. Responds to the write, or queues it again if it needs
   * another commit. Broadcasts the deltas that are now durable. `step` is undefined if the commit
   * failed.
   */
  #finishOrContinueWrite(write: LocalWrite, step: CommandStepResult<unknown> | undefined): void {
    if (step === undefined || 'refusal' in step) {
      return this.#finishWrite(write, {
        ok: false,
        refusal: step?.refusal ?? this.#commitFailedError(),
      })
    }
    const { dots, removed } = (write.mutated = accumulateWriteDots(write.mutated, step))
    if (step.isDone) {
      this.#engine.count('writes', 1)
      this.#finishWrite(write, { ok: true, value: step.value, dots, removed })
    } else this.#submit(write)
    this.#broadcast(step.deltas)
  }

  /**
   * Responds to a write, and moves the writes that waited for its locks to the front of the queue.
   */
  #finishWrite(write: LocalWrite, outcome: CommandOutcome): void {
    const waiting = this.#locks.release(write)
    if (waiting !== undefined)
      this.#engine.commits.submitFirst(waiting.map((next) => this.#createCommitQueueEntry(next)))
    write.finish(outcome)
  }

  /**
   * Returns the dot allocator for a local write. Starts a new actor if the causal context has dots
   * of the current actor that this process did not issue (R14 dot-conflict).
   */
  #getOrCreateWriterState(change: Change): WriterState {
    if (this.#isReadOnly) return { actor: NO_ACTOR, head: 0 }
    const writer = this.#writerState
    if (writer !== undefined && change.maxSeenCounter(writer.actor) > writer.head) {
      this.retireActor('another process wrote under it')
    }
    this.mayHaveWritten = true
    return (this.#writerState ??= this.#startNewActor())
  }

  #startNewActor(): WriterState {
    const { random, peerHash } = this.#engine.options
    const id = new Uint8Array(16)
    id.set(random.bytes(ACTOR_SALT_BYTES))
    id.set(peerHash, ACTOR_SALT_BYTES)
    const actor = toBinaryString(id)
    invariant(
      this.#engine.replica.context.get(actor).length === 0,
      'R7 actor-per-run',
      'an actor restarts',
    )
    return { actor, head: 0 }
  }

  #broadcast(deltas: readonly Delta[]): void {
    const { context } = this.#engine.replica
    const committed = deltas.every(({ dot }) => context.covers(dot.actor, dot.counter))
    invariant(committed, 'R6 durable-before-visible', 'a mutation leaves before it is durable')
    invariant(!this.#isReadOnly || deltas.length === 0, 'L6 no-reader-dots', 'a reader has written')
    this.#deps.broadcast(deltas)
  }
}

/**
 * Marks the deltas of one write so that peers apply them atomically (O1 whole-write).
 *
 * `previous` is this daemon's last dot before the write. Counters order only the writes of one
 * actor, so a new actor's first write names `previous`, for peers to apply first (O3 run-chaining).
 */
function markDeltasAtomic(
  change: Change,
  deltas: readonly Delta[],
  previous: Dot | undefined,
): void {
  const { dot } = deltas[0]!
  const span = { first: dot.counter, last: deltas.at(-1)!.dot.counter }
  for (const delta of deltas) delta.write = span
  if (previous?.actor !== dot.actor) deltas[0]!.follows = previous
  change.watermarks.recordLocalWrite(span, deltas)
}

function toMaintenanceWrite<T>(
  command: Command<T>,
  done?: (value: T | undefined) => void,
): LocalWrite {
  const run: Command<T> = (txn) => {
    txn.step.allowMultipleCommits()
    return command(txn)
  }
  // The cast is safe: the value is the result of `run`.
  const finish: LocalWrite['finish'] = (outcome) =>
    done?.(outcome.ok ? (outcome.value as T) : undefined)
  return { run, bytes: 0, isWhole: false, mutated: undefined, finish }
}

/**
 * Collects the dots of a write across its commits: appends one commit's new dots, and the dots of
 * the items that it removed, to the lists in `before`.
 */
function accumulateWriteDots(
  before: MutationDots | undefined,
  { deltas, removed }: { deltas: readonly Delta[]; removed: MutationDots['removed'] },
): MutationDots {
  const dots = deltas.map(({ dot }) => dot)
  if (before === undefined) return { dots, removed }
  for (const dot of dots) before.dots.push(dot)
  for (const dot of removed) before.removed.push(dot)
  return before
}
