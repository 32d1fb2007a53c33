/**
 * How much one command may do in one commit, so that a large one does not block the daemon.
 *
 * A command that can be large calls `yieldIfFull` wherever it may be interrupted. Its mutations so far are then committed, and it is
 * called again for its next step. An atomic write never yields: it is refused if it is too large.
 *
 * A client's command yields only where an atomic write would be refused. So what is whole inside
 * MULTI is whole outside of it.
 */
import type { Change } from '../../map/change.ts'
import type { WriteLimits } from '../../map/refusal.ts'
import { parseCell } from '../cells/cells.ts'
import type { WriteBudget } from './budget.ts'
import type { Mutation } from './overlay.ts'
import { RefusedWrite } from './refusals.ts'

/** A step that may be split is full at this many mutations, or bytes of new items. */
export const STEP_MUTATIONS_MAX = 1_000
const STEP_BYTES_MAX = 4 * 1024 * 1024
/**
 * The work of a short step: some 8 ms. The core has no clock, so work is counted in removals of a part. While V8 marks the heap, a
 * step takes several times as long. Shorter steps cost CPU time: a commit with its message takes as long as 200 removals.
 */
const SHORT_STEP_WORK = 750
const ATOMIC_MUTATIONS_MAX = 10_000
/** How many parts a large command reads at a time. */
export const PAGE_PARTS = 256

/** The result of a command that continues in the next commit. */
export const UNFINISHED = Symbol('unfinished')

/** Unwinds a command from a yield to `runStep`, so that the functions between them need not know of steps. */
export class Yield extends Error {}

/** Runs a command until it ends or yields. */
export function runStep<Txn, T>(command: (txn: Txn) => T, txn: Txn): T | typeof UNFINISHED {
  try {
    return command(txn)
  } catch (error) {
    if (error instanceof Yield) return UNFINISHED
    throw error
  }
}

export class StepLimit {
  /** Whether the write must fit in one commit. If it is too large for that, it is refused. */
  readonly isAtomic: boolean
  /** A command with no more mutations than this is one commit, if memory allows. */
  readonly wholeMax: number
  readonly #change: Change
  readonly #mutations: readonly Mutation[]
  readonly #budget: WriteBudget
  #uncounted = 0
  #work = 0
  #isShort = false
  #maySplit = false

  constructor(
    change: Change,
    mutations: readonly Mutation[],
    budget: WriteBudget,
    { isWhole, limits }: { isWhole: boolean; limits: WriteLimits },
  ) {
    this.#change = change
    this.#mutations = mutations
    this.#budget = budget
    this.isAtomic = isWhole
    this.wholeMax = limits.wholeMutations ?? ATOMIC_MUTATIONS_MAX
  }

  /** `nextBytes`: the size of the value that the command would write next. */
  isFull(nextBytes = 0): boolean {
    if (this.isAtomic) return false
    if (this.#isShort && this.#work >= SHORT_STEP_WORK) return true
    const { length } = this.#mutations
    if (length < STEP_MUTATIONS_MAX && this.#budget.itemBytes < STEP_BYTES_MAX) return false
    if (this.#maySplit || length > this.wholeMax + this.#uncounted) return true
    return !this.#budget.hasHeadroom(nextBytes)
  }

  yieldIfFull(): void {
    if (this.isFull()) throw new Yield()
  }

  /** For a command that has read much. It continues after a commit, even an empty one, so that other clients get their turn. */
  yieldNow(): void {
    if (this.isAtomic) return
    this.#change.forceCommit()
    throw new Yield()
  }

  /** For work of which no client sees a part: it is internal, or is rolled back if it yields. */
  allowSplit(): void {
    this.#maySplit = true
  }

  /**
   * Announces that a command makes at least so many mutations in all. Returns whether that is too
   * many for one commit. Its steps are then short, so that other clients wait less for each.
   */
  expect(mutations: number): boolean {
    if (mutations <= this.wholeMax) return false
    this.#isShort = this.#maySplit = true
    return true
  }

  /** Raises the limit of an atomic write by one mutation. */
  allowOneMore(): void {
    this.#uncounted++
  }

  /** Counts the latest mutation. The weights are measured. */
  count({ name, item, gone }: Mutation): void {
    if (this.isAtomic && this.#mutations.length > ATOMIC_MUTATIONS_MAX + this.#uncounted) {
      const message = `a transaction, script or batch changes at most ${ATOMIC_MUTATIONS_MAX} strings, fields, members and elements: split it, or send a large delete or trim on its own`
      throw new RefusedWrite('WRITE_TOO_LARGE', message)
    }
    if (item !== undefined) this.#work += item.hasCounts ? 5 : 3
    // A string with a TTL has a generation of its own, which ends with it.
    else this.#work += gone[0]!.generation !== undefined && parseCell(name) === undefined ? 3 : 1
  }
}

/** The next page of what a large command reads. The rest can still be read. */
export function take<T>(from: Iterator<T>, count: number): T[] {
  const taken: T[] = []
  while (taken.length < count) {
    const next = from.next()
    if (next.done === true) break
    taken.push(next.value)
  }
  return taken
}
