/**
 * The writes of one client. They take effect in their order, even if one of them needs several commits.
 *
 * Those that arrive together share one write transaction, because a transaction for each would cost as much as the write itself.
 * If one of them is refused halfway, the transaction is rolled back, and each of them gets its own transaction.
 */
import { Again, RefusedWrite, Unfinished } from '../../core/data-types/index.ts'
import type { Command, WriteRequest, WriteTransaction } from '../../core/data-types/index.ts'
import { MUTATION_OVERHEAD_BYTES } from '../../core/work.ts'
import type { Dot } from '../../core/map/item.ts'
import { HearsayError } from '../../errors.ts'
import { failureInside, failureOf } from './failures.ts'
import type { Commands } from '../db/port.ts'
import type { Failure, Reply } from '../resp/reply.ts'

/** A command that sees what was written before it. */
export interface Pending {
  /** Memory of its words while it waits. */
  readonly bytes: number
  keys(): string[]
  run(txn: WriteTransaction): Reply
  /** Forgets what it has done, because that was not kept. */
  reset(): void
  answer(reply: Reply): void
}

const TOGETHER_MAX = 128

export class Writes {
  readonly #map: Commands
  readonly #done: (dots: readonly Dot[], removed: readonly Dot[]) => void
  #pending: Pending[] = []

  constructor(map: Commands, done: (dots: readonly Dot[], removed: readonly Dot[]) => void) {
    this.#map = map
    this.#done = done
  }

  /** Those of one turn are sent together. */
  add(one: Pending): void {
    const count = this.#pending.push(one)
    if (count === 1) queueMicrotask(() => this.#send())
    else if (count === TOGETHER_MAX) this.#send()
  }

  #send(): void {
    if (this.#pending.length === 0) return
    const together = new Together(this.#pending)
    this.#pending = []
    const options = { bytes: together.bytes, isWhole: false, keys: () => together.keys() }
    void this.#submit((txn) => together.run(txn), options).then((refusal) =>
      together.answer(refusal),
    )
  }

  /** Atomic. */
  async whole(run: Command<Reply>, bytes: number, keys: () => string[]): Promise<Reply> {
    this.#send()
    let reply: Reply = null
    const refusal = await this.#submit((txn) => (reply = run(txn)), { bytes, isWhole: true, keys })
    return refusal ?? reply
  }

  /** Never rejects for anything that a client can do: a refusal is an answer. */
  #submit(
    run: Command<unknown>,
    { bytes, isWhole, keys }: Omit<WriteRequest, 'run'>,
  ): Promise<Failure | undefined> {
    return this.#map.command(run, { bytes, isWhole, keys, stream: this }).then(
      ({ dots, removed }) => {
        this.#done(dots, removed)
        return undefined
      },
      (error: unknown) => {
        if (error instanceof HearsayError) return failureOf(error)
        throw error
      },
    )
  }
}

class Together {
  readonly #all: readonly Pending[]
  #replies: Reply[] = []
  /** Each gets its own transaction. */
  #isApart: boolean

  constructor(all: readonly Pending[]) {
    this.#all = all
    // Or a large command would do its first step twice.
    this.#isApart = all.length === 1
  }

  get bytes(): number {
    let bytes = (this.#all.length - 1) * MUTATION_OVERHEAD_BYTES
    for (const one of this.#all) bytes += one.bytes
    return bytes
  }

  keys(): string[] {
    return this.#all.flatMap((one) => one.keys())
  }

  run(txn: WriteTransaction): void {
    if (this.#isApart) return this.#runNext(txn)
    const { memory } = txn.committed
    const { writesRefused } = memory
    try {
      for (const one of this.#all) this.#replies.push(replyOf(one, txn))
      txn.checkMemory()
    } catch (error) {
      if (!(error instanceof Unfinished || error instanceof RefusedWrite)) throw error
      // No client gets this refusal. Each write counts when it is refused in its own transaction.
      memory.writesRefused = writesRefused
      for (const one of this.#all) one.reset()
      this.#replies = []
      this.#isApart = true
      throw new Again()
    }
  }

  #runNext(txn: WriteTransaction): void {
    const one = this.#all[this.#replies.length]
    if (one === undefined) return
    let reply: Reply | undefined
    try {
      reply = unlessUnfinished(() => replyOf(one, txn))
      txn.checkMemory()
    } catch (error) {
      if (!(error instanceof RefusedWrite)) throw error
      this.#replies.push(failureOf(error.refusal))
      throw new Again()
    }
    if (reply !== undefined) this.#replies.push(reply)
    if (this.#replies.length < this.#all.length) throw new Unfinished()
  }

  answer(refusal: Failure | undefined): void {
    for (const [at, one] of this.#all.entries()) one.answer(refusal ?? this.#replies[at]!)
  }
}

/** A command that refuses before it has changed anything gets its answer, and the others continue. */
function replyOf(one: Pending, txn: WriteTransaction): Reply {
  try {
    return one.run(txn)
  } catch (error) {
    const failure = failureInside(error)
    if (failure === undefined) throw error
    return failure
  }
}

function unlessUnfinished(run: () => Reply): Reply | undefined {
  try {
    return run()
  } catch (error) {
    if (error instanceof Unfinished) return undefined
    throw error
  }
}
