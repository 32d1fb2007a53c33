/**
 * Local writes: how many may wait, in which order they run, whose dots they get, and what is sent when they are durable (R6).
 *
 * Every write is a command in a write transaction (`data-types/write/transaction.ts`).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { toBinary, toHex } from './dots/bytes.ts'
import type { Writer } from './dots/writer.ts'
import type { CommandOutcome, CoreEffect, WriteOutcome } from './events.ts'
import type { Delta } from './map/delta.ts'
import { invariant } from './invariant.ts'
import { attempt } from './data-types/write/attempt.ts'
import type { Attempt } from './data-types/write/attempt.ts'
import { Operations } from './data-types/write/operations.ts'
import type { LocalMutation } from './data-types/write/put-delete.ts'
import type { Command, Mutated, WriteRequest } from './data-types/write/transaction.ts'
import type { Change } from './map/change.ts'
import type { Replica } from './map/replica.ts'
import type { Now } from './now.ts'
import type { EngineOptions } from './settings.ts'
import { barrier, MUTATION_OVERHEAD_BYTES } from './work.ts'
import type { Work } from './work.ts'
import { WriteLocks } from './write-locks.ts'
import type { Dot } from './dots/dot.ts'

/**
 * An actor id has 8 random bytes and 8 bytes that name the peer. The random ones come first: the first byte decides the
 * bucket of an actor, and the many runs of a few peers must be distributed over all buckets.
 */
const ACTOR_SALT_BYTES = 8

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

/** A command from its arrival until its answer. */
interface Write extends WriteRequest {
  /** What it has done in its commits so far. */
  mutated: Mutated | undefined
  finish(outcome: CommandOutcome): void
}

export class LocalWrites {
  readonly #host: LocalWritesHost
  readonly #fixedPrefixes: readonly string[]
  #writer: Writer | undefined
  /** In this run, under any actor. */
  mayHaveWritten = false
  /** For the waiting mutations. */
  #bytes = 0
  /** Writes of clients that wait for memory, or for an exclusive command, in their order. */
  readonly #held: Write[] = []
  #isExclusive = false
  /** Writes that wait for a commit, or are in one. */
  #submitted = 0
  readonly #locks = new WriteLocks<Write>()

  constructor(host: LocalWritesHost) {
    this.#host = host
    const { fixedPrefixes = [] } = host.options.settings.expiry
    this.#fixedPrefixes = fixedPrefixes.map((one) => toBinary(new TextEncoder().encode(one)))
  }

  get writer(): Writer | undefined {
    return this.#writer
  }

  /** Of the writes that wait, for memory or for the disk. */
  get queuedBytes(): number {
    return this.#bytes
  }

  /** One command, or several that are applied atomically (`isWhole`). */
  command(id: number, request: WriteRequest): void {
    this.#accept(request, (outcome) => this.#host.emit({ type: 'commanded', id, outcome }))
  }

  /** Puts and deletes as data, for programs that bring their own shell. */
  write(id: number, mutations: readonly LocalMutation[], stream?: object): void {
    const answer = (outcome: WriteOutcome): void =>
      this.#host.emit({ type: 'written', id, outcome })
    const operations = new Operations(mutations)
    const refusal = operations.refusal(this.#host.options.settings.limits)
    if (refusal !== undefined) return answer({ ok: false, refusal })
    this.#accept(operations.request(stream), (done) =>
      answer(done.ok ? { ok: true, results: operations.results(done) } : done),
    )
  }

  /** Writes that the engine makes by itself. `done` gets undefined if they were refused. */
  internalWrite<T>(command: Command<T>, done?: (value: T | undefined) => void): void {
    if (this.#host.storeFailed() === undefined) this.#submit(ownWrite(command, done))
  }

  /** The same for the commit that is being made. */
  workOf(command: Command<unknown>): Work {
    return this.#work(ownWrite(command))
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
    for (const write of this.#held.splice(0)) {
      this.#bytes -= write.bytes
      this.#submit(write)
    }
  }

  #accept(
    { run, bytes: size, isWhole, stream, keys }: WriteRequest,
    finish: Write['finish'],
  ): void {
    const bytes = size + MUTATION_OVERHEAD_BYTES
    const refusal = this.#refuse(bytes)
    if (refusal !== undefined) return finish({ ok: false, refusal })
    const write = { run, bytes, isWhole, stream, keys, mutated: undefined, finish }
    const waits =
      this.#isExclusive || this.#held.length > 0 || this.#host.waitsForMemory(this.#bytes + bytes)
    if (!waits) return this.#submit(write)
    this.#bytes += bytes
    this.#held.push(write)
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

  #submit(write: Write): void {
    this.#host.submit(this.#work(write))
  }

  /** The part of a write in one commit. */
  #work(write: Write): Work {
    let part: Attempt<unknown> | undefined
    let isBlocked = false
    this.#bytes += write.bytes
    this.#submitted++
    return {
      bytes: write.bytes,
      durable: true,
      run: (change) => {
        isBlocked = this.#locks.waits(write)
        if (isBlocked) return
        part = this.#attempt(change, write)
        if ('isDone' in part && !part.isDone) this.#locks.acquire(write)
      },
      done: (committed) => {
        this.#bytes -= write.bytes
        this.#submitted--
        if (!isBlocked) this.#afterCommit(write, committed ? part : undefined)
      },
    }
  }

  /** `part` is absent if the commit has failed. */
  #afterCommit(write: Write, part: Attempt<unknown> | undefined): void {
    if (part === undefined || 'refusal' in part) {
      return this.#finish(write, { ok: false, refusal: part?.refusal ?? this.#storeFailed() })
    }
    const { dots, removed } = (write.mutated = mutatedBy(part, write.mutated))
    if (part.isDone) {
      this.#host.count('writes', 1)
      this.#finish(write, { ok: true, value: part.value, dots, removed })
    } else this.#submit(write)
    this.#broadcast(part.deltas)
  }

  #finish(write: Write, outcome: CommandOutcome): void {
    const waiting = this.#locks.release(write)
    if (waiting !== undefined) this.#host.submitFirst(waiting.map((next) => this.#work(next)))
    write.finish(outcome)
  }

  #attempt(change: Change, { run, isWhole }: Write): Attempt<unknown> {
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
      fixedPrefixes: this.#fixedPrefixes,
      isWhole,
    }
    const { lastDot } = change.watermarks
    const part = attempt(host, run)
    if ('deltas' in part && part.deltas.length > 0) placeWrite(change, part.deltas, lastDot)
    return part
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

/** Marks deltas as one write that follows `previous`, the daemon's dot before them (O1, O3). */
function placeWrite(change: Change, deltas: readonly Delta[], previous: Dot | undefined): void {
  const { dot } = deltas[0]!
  const span = { first: dot.counter, last: deltas.at(-1)!.dot.counter }
  for (const delta of deltas) delta.write = span
  if (previous?.actor !== dot.actor) deltas[0]!.follows = previous
  change.watermarks.applyOwnWrite(span, deltas)
}

function ownWrite<T>(run: Command<T>, done?: (value: T | undefined) => void): Write {
  // The value is what `run` has returned.
  const finish: Write['finish'] = (outcome) => done?.(outcome.ok ? (outcome.value as T) : undefined)
  return { run, bytes: 0, isWhole: false, mutated: undefined, finish }
}

function mutatedBy(
  { deltas, removed }: { deltas: readonly Delta[]; removed: Mutated['removed'] },
  before: Mutated | undefined,
): Mutated {
  const dots = deltas.map(({ dot }) => dot)
  if (before === undefined) return { dots, removed }
  for (const dot of dots) before.dots.push(dot)
  for (const dot of removed) before.removed.push(dot)
  return before
}
