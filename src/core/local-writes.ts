/**
 * Local writes: how many may wait, which dots they get, and what is sent when they are durable (R6).
 *
 * `map/writes.ts` writes plain strings, and nothing else. Everything with counters and collections is a command in a write
 * transaction (`data-types/write/transaction.ts`). So are the put and the delete of a key that has such things.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary, toHex } from './dots/bytes.ts'
import type { CommandOutcome, CoreEffect, WriteOutcome } from './events.ts'
import type { Delta } from './map/delta.ts'
import { invariant } from './invariant.ts'
import { attempt } from './data-types/write/attempt.ts'
import type { Attempt } from './data-types/write/attempt.ts'
import type { Command } from './data-types/write/transaction.ts'
import { needsTransaction, writesAsCommand } from './data-types/write/plain-writes.ts'
import type { Change } from './map/change.ts'
import type { Dot } from './map/item.ts'
import type { Replica } from './map/replica.ts'
import { applyWrite, refuseBySize } from './map/writes.ts'
import type { LocalMutation, LocalResult, Writer } from './map/writes.ts'
import type { Now } from './now.ts'
import type { EngineOptions } from './settings.ts'
import { barrier } from './work.ts'
import type { Work } from './work.ts'

/**
 * An actor id has 8 random bytes and 8 bytes that name the peer. The random ones come first: the first byte decides the
 * bucket of an actor, and the many runs of a few peers must be distributed over all buckets.
 */
const ACTOR_SALT_BYTES = 8
/** What a waiting mutation costs besides its key and value, so that very many tiny ones are limited, too. */
export const MUTATION_OVERHEAD_BYTES = 512

type Refused = Extract<WriteOutcome, { ok: false }>['refusal']

interface LocalWritesHost {
  options: EngineOptions
  replica: Replica
  now(): Now
  clockInDoubt(): boolean
  /** The latest wall clock of a commit. */
  committedAt(): number
  storeFailed(): string | undefined
  submit(work: Work): void
  submitFirst(works: readonly Work[]): void
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
  /** Whether this many more bytes should wait for memory, until `release`. */
  waitsForMemory(bytes: number): boolean
  /** Accepts what may be sent now. */
  broadcast(deltas: readonly Delta[]): void
}

interface Mutated {
  dots: Dot[]
  removed: Dot[]
}

interface Step<T> {
  bytes: number
  stream?: object | undefined
  run(change: Change): Attempt<T>
  finish(outcome: { refusal: Refused } | ({ value: T } & Mutated)): void
}

export class LocalWrites {
  readonly #host: LocalWritesHost
  #writer: Writer | undefined
  /** In this run, under any actor. */
  mayHaveWritten = false
  /** For the waiting mutations. */
  #bytes = 0
  /** Writes of clients that wait for memory, or for an exclusive command, in their order. */
  readonly #held: Step<unknown>[] = []
  #isExclusive = false
  /** Steps that wait for a commit, or are in one. */
  #submitted = 0
  /** The streams with a write that continues in the next commit, and their later writes, which wait for its end. */
  readonly #behind = new Map<object, Step<unknown>[]>()

  constructor(host: LocalWritesHost) {
    this.#host = host
  }

  get writer(): Writer | undefined {
    return this.#writer
  }

  write(id: number, mutations: LocalMutation[], stream?: object): void {
    const { limits } = this.#host.options.settings
    let bytes = 0
    let refusal: Refused | undefined
    for (const one of mutations) {
      bytes += bytesOf(one)
      refusal ??= refuseBySize(one, limits)
    }
    refusal ??= this.#refuse(bytes)
    const written = (outcome: WriteOutcome): void =>
      this.#host.emit({ type: 'written', id, outcome })
    if (refusal !== undefined) return written({ ok: false, refusal })
    let command: Command<LocalResult[]> | undefined
    this.#accept<LocalResult[]>({
      bytes,
      stream,
      run: (change) => {
        // One that has started continues on the same path: it may have written its value already.
        if (command === undefined && !needsTransaction(change, mutations)) {
          return this.#writePlain(change, mutations)
        }
        command ??= writesAsCommand(mutations)
        return this.#attempt(change, command, mutations.length > 1)
      },
      finish: (done) =>
        written(
          'refusal' in done
            ? { ok: false, refusal: done.refusal }
            : { ok: true, results: done.value },
        ),
    })
  }

  /** One command, or several that are applied atomically (`isWhole`). */
  command(
    id: number,
    command: Command<unknown>,
    { bytes, isWhole, stream }: Pick<Step<unknown>, 'bytes' | 'stream'> & { isWhole: boolean },
  ): void {
    const commanded = (outcome: CommandOutcome): void =>
      this.#host.emit({ type: 'commanded', id, outcome })
    const refusal = this.#refuse(bytes)
    if (refusal !== undefined) return commanded({ ok: false, refusal })
    this.#accept({
      bytes: bytes + MUTATION_OVERHEAD_BYTES,
      stream,
      run: (change) => this.#attempt(change, command, isWhole),
      finish: (done) => {
        if ('refusal' in done) return commanded({ ok: false, refusal: done.refusal })
        const { value, dots, removed } = done
        commanded({ ok: true, value, dots, removed })
      },
    })
  }

  /** Writes that the engine makes by itself. `done` gets undefined if they were refused. */
  internalWrite<T>(command: Command<T>, done?: (value: T | undefined) => void): void {
    if (this.#host.storeFailed() !== undefined) return
    this.#submit(this.#ownStep(command, done))
  }

  /** The same for the commit that is being made. */
  workOf(command: Command<unknown>): Work {
    return this.#work(this.#ownStep(command))
  }

  /** The same after the writes so far, while later ones wait. */
  exclusively(command: Command<void>, done: () => void): void {
    this.#isExclusive = true
    const end = (): void => {
      this.#isExclusive = false
      done()
      this.release()
    }
    // A write that takes several commits would interleave with the command.
    const begin = (): void =>
      this.#submitted > 0
        ? this.#host.submit(barrier((ok) => (ok ? begin() : end())))
        : this.internalWrite(command, end)
    begin()
  }

  /** Writes that were held resume. */
  release(): void {
    if (this.#isExclusive) return
    for (const step of this.#held.splice(0)) {
      this.#bytes -= step.bytes
      this.#submit(step)
    }
  }

  #ownStep<T>(command: Command<T>, done?: (value: T | undefined) => void): Step<T> {
    return {
      bytes: 0,
      run: (change) => this.#attempt(change, command, false),
      finish: (outcome) => done?.('refusal' in outcome ? undefined : outcome.value),
    }
  }

  #accept<T>(step: Step<T>): void {
    const waits =
      this.#isExclusive ||
      this.#held.length > 0 ||
      this.#host.waitsForMemory(this.#bytes + step.bytes)
    if (!waits) return this.#submit(step)
    this.#bytes += step.bytes
    this.#held.push(step)
  }

  /** The next write begins a new actor. Dots of the old one are never used again (R7, R14). */
  retire(reason: string): void {
    if (this.#writer === undefined) return
    const fields = { actor: toHex(this.#writer.actor), reason }
    this.#writer = undefined
    this.#host.count('actorsRetired', 1)
    this.#host.emit({ type: 'log', level: 'warn', message: 'actor retired', fields })
  }

  #refuse(bytes: number): Refused | undefined {
    const { limits } = this.#host.options.settings
    if (this.#host.storeFailed() !== undefined) return this.#storeFailed()
    if (this.#bytes === 0 || this.#bytes + bytes <= limits.writeQueueBytes) return undefined
    this.#host.count('writesRefused', 1)
    const message = `more than ${limits.writeQueueBytes} bytes of writes are waiting for the disk (limits.writeQueueBytes): try again`
    return { code: 'OVERLOADED', message }
  }

  #storeFailed(): Refused {
    const message = `the store failed (${this.#host.storeFailed() ?? 'unknown'}); whether this write is on disk is not known`
    return { code: 'STORE_FAILED', message }
  }

  /** A step that has not finished continues in the next commit. `before`: what it did in earlier ones. */
  #submit<T>(step: Step<T>, before?: Mutated): void {
    this.#host.submit(this.#work(step, before))
  }

  #work<T>(step: Step<T>, before?: Mutated): Work {
    const { stream } = step
    let done: Attempt<T> | undefined
    let isBehind = false
    this.#bytes += step.bytes
    this.#submitted++
    return {
      bytes: step.bytes,
      durable: true,
      run: (change) => {
        isBehind = before === undefined && this.#waitsBehind(step)
        if (isBehind) return
        done = step.run(change)
        if (before === undefined && stream !== undefined && continues(done))
          this.#behind.set(stream, [])
      },
      done: (committed) => {
        this.#bytes -= step.bytes
        this.#submitted--
        if (isBehind) return
        const isInFront = before !== undefined || (done !== undefined && continues(done))
        if (isInFront && !(committed && continues(done!))) this.#resume(stream)
        if (!committed || done === undefined) return step.finish({ refusal: this.#storeFailed() })
        if ('refusal' in done) return step.finish(done)
        const mutated = mutatedBy(done, before)
        if (done.isDone) {
          this.#host.count('writes', 1)
          step.finish({ value: done.value, dots: mutated.dots, removed: mutated.removed })
        } else this.#submit(step, mutated)
        this.#broadcast(done.deltas)
      },
    }
  }

  #waitsBehind(step: Step<unknown>): boolean {
    const waiting = step.stream && this.#behind.get(step.stream)
    waiting?.push(step)
    return waiting !== undefined
  }

  /** The writes that have waited behind one of their stream come next. */
  #resume(stream: object | undefined): void {
    const steps = stream && this.#behind.get(stream)
    if (steps === undefined) return
    this.#behind.delete(stream!)
    this.#host.submitFirst(steps.map((step) => this.#work(step)))
  }

  #writePlain(change: Change, mutations: LocalMutation[]): Attempt<LocalResult[]> {
    const { hash, settings } = this.#host.options
    const writer = this.#writerFor(change)
    const { wall } = this.#host.now()
    const applied = applyWrite(change, mutations, writer, wall, hash, settings.limits)
    if ('code' in applied) return { refusal: applied }
    return { isDone: true, value: applied.results, deltas: applied.deltas, removed: [] }
  }

  #attempt<T>(change: Change, command: Command<T>, isWhole: boolean): Attempt<T> {
    const { hash, settings } = this.#host.options
    const { wall } = this.#host.now()
    const host = {
      change,
      writer: this.#writerFor(change),
      wall,
      clockInDoubt: this.#host.clockInDoubt(),
      latest: Math.max(wall, this.#host.committedAt()),
      hash,
      limits: settings.limits,
      isWhole,
    }
    return attempt(host, command)
  }

  /**
   * Another process may have used dots of this actor. However they arrived, they are noticed before the next dot is used
   * (R14).
   */
  #writerFor(change: Change): Writer {
    const writer = this.#writer
    if (writer !== undefined && change.head(writer.actor) > writer.head) {
      this.retire('another process wrote under it')
    }
    this.mayHaveWritten = true
    return (this.#writer ??= this.#mintWriter())
  }

  #mintWriter(): Writer {
    const { random, peerHash } = this.#host.options
    const id = new Uint8Array(16)
    id.set(random.bytes(ACTOR_SALT_BYTES))
    id.set(peerHash, ACTOR_SALT_BYTES)
    const actor = toBinary(id)
    invariant(this.#host.replica.context.get(actor).length === 0, 'R7', 'an actor restarts')
    return { actor, head: 0 }
  }

  #broadcast(deltas: readonly Delta[]): void {
    const { context } = this.#host.replica
    const committed = deltas.every(({ dot }) => context.covers(dot.actor, dot.counter))
    invariant(committed, 'R6', 'a mutation leaves before it is durable')
    this.#host.broadcast(deltas)
  }
}

function continues(done: Attempt<unknown>): boolean {
  return 'isDone' in done && !done.isDone
}

function mutatedBy(
  { deltas, removed }: { deltas: readonly Delta[]; removed: Dot[] },
  before: Mutated | undefined,
): Mutated {
  const dots = deltas.map(({ dot }) => dot)
  if (before === undefined) return { dots, removed }
  for (const dot of dots) before.dots.push(dot)
  for (const dot of removed) before.removed.push(dot)
  return before
}

function bytesOf({ key, value }: LocalMutation): number {
  return MUTATION_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}
