/**
 * Limits the work of one command in one commit, so that a large command does not block the daemon.
 *
 * A large command calls `yieldIfFull` at each point where it may be interrupted. If the command
 * yields, its mutations so far are committed, and it is called again in the next commit. Each such
 * call is a *step*. An atomic write, such as MULTI, never yields: it is rejected if it is too
 * large.
 *
 * A client's command that is small enough for MULTI is also atomic outside MULTI.
 */
import type { Change } from '../../map/change.ts'
import type { WriteLimits } from '../../memory/write-rejection.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import type { WriteMemoryBudget } from './transaction-memory.ts'
import type { Mutation } from './transaction-view.ts'
import { RefusedWrite } from './refusals.ts'

/** A multi-commit command makes about this many mutations in each commit. */
export const STEP_MUTATIONS_MAX = 1_000
/** A multi-commit command continues in the next commit once its new items reach this many bytes. */
const STEP_BYTES_MAX = 4 * 1024 * 1024
/**
 * How much work a very large command may do in one step, that is, in one commit. The core cannot
 * read a clock, so it counts work instead of measuring time. One unit is the cost of removing one
 * element. The limit equals about 8 ms, or several times that during a V8 garbage collection.
 *
 * A lower limit would waste CPU time: each commit has a fixed cost of about 200 units.
 */
const SHORT_STEP_WORK = 750
const ATOMIC_MUTATIONS_MAX = 10_000
/** How many elements a large command reads at a time. */
export const ELEMENTS_PER_PAGE = 256

/** What `runStep` returns for a command that continues in the next commit. */
export const UNFINISHED = Symbol('unfinished')

/**
 * Thrown to interrupt a command until the next commit. `runStep` catches it, so the functions in
 * between need not handle the interruption.
 */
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

export class CommitWorkLimit {
  /** Whether the write must fit in one commit. If it is too large for that, it is refused. */
  readonly isAtomic: boolean
  /** A command with at most this many mutations runs in one commit, if memory allows. */
  readonly singleCommitMutationsMax: number
  readonly #change: Change
  readonly #mutations: readonly Mutation[]
  readonly #budget: WriteMemoryBudget
  #exemptMutationCount = 0
  #work = 0
  #useShortSteps = false
  #maySplit = false

  constructor(
    change: Change,
    mutations: readonly Mutation[],
    budget: WriteMemoryBudget,
    { isWhole, limits }: { isWhole: boolean; limits: WriteLimits },
  ) {
    this.#change = change
    this.#mutations = mutations
    this.#budget = budget
    this.isAtomic = isWhole
    this.singleCommitMutationsMax = limits.wholeMutations ?? ATOMIC_MUTATIONS_MAX
  }

  /**
   * Whether the command should continue in the next commit. Also true if the commit is large, and
   * too little request memory is left to add a value of `nextBytes` to it.
   */
  isFull(nextBytes = 0): boolean {
    if (this.isAtomic) return false
    if (this.#useShortSteps && this.#work >= SHORT_STEP_WORK) return true
    const { length } = this.#mutations
    if (length < STEP_MUTATIONS_MAX && this.#budget.itemBytes < STEP_BYTES_MAX) return false
    if (this.#maySplit || length > this.singleCommitMutationsMax + this.#exemptMutationCount)
      return true
    return !this.#budget.hasHeadroom(nextBytes)
  }

  /** Interrupts the command until the next commit, if it has done its share of work in this one. */
  yieldIfFull(): void {
    if (this.isFull()) throw new Yield()
  }

  /**
   * Interrupts a long scan until the next commit, so that other clients get their turn. Forces the
   * current commit even if it is empty: otherwise the scan would resume at once.
   */
  yieldNow(): void {
    if (this.isAtomic) return
    this.#change.forceCommit()
    throw new Yield()
  }

  /**
   * Lets even a small command yield when the commit is full. Background work simply continues in
   * the next commit. A client's command must stay atomic: if it yields, the caller must roll it
   * back and rerun it in the next commit.
   */
  allowMultipleCommits(): void {
    this.#maySplit = true
  }

  /**
   * If the command is too large for one commit, lets it span several commits, and returns true.
   * Each of these commits is kept short, so that other clients do not wait long.
   */
  allowMultipleCommitsIfLarge(expectedMutationCount: number): boolean {
    if (expectedMutationCount <= this.singleCommitMutationsMax) return false
    this.#useShortSteps = this.#maySplit = true
    return true
  }

  /** Raises the limit of an atomic write by one mutation. */
  allowExtraMutation(): void {
    this.#exemptMutationCount++
  }

  /**
   * Accounts for a mutation that was just added, and rejects an atomic write that now has too many.
   * The weights are measured CPU costs, relative to removing one element.
   */
  recordMutation({ name, item, gone }: Mutation): void {
    if (
      this.isAtomic &&
      this.#mutations.length > ATOMIC_MUTATIONS_MAX + this.#exemptMutationCount
    ) {
      const message = `a transaction, script or batch changes at most ${ATOMIC_MUTATIONS_MAX} strings, fields, members and elements: split it, or send a large delete or trim on its own`
      throw new RefusedWrite('WRITE_TOO_LARGE', message)
    }
    if (item !== undefined) this.#work += item.hasCounts ? 5 : 3
    // Deleting a string with a TTL costs more, because its key incarnation is removed with it.
    else this.#work += gone[0]!.incarnation !== undefined && parseSubkey(name) === undefined ? 3 : 1
  }
}

/** Takes up to `count` values from an iterator without closing it. */
export function take<T>(from: Iterator<T>, count: number): T[] {
  const taken: T[] = []
  while (taken.length < count) {
    const next = from.next()
    if (next.done === true) break
    taken.push(next.value)
  }
  return taken
}
