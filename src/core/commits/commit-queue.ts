/** Group commit: the queue of work, and the one commit in progress. */
import type { Change } from '../map/change.ts'
import type { CommitWork } from './work.ts'

/** The limits of one batch, so that no commit blocks the event loop or the disk for long. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024
const BATCH_WORKS_MAX = 4096
/** Gossip that has piled up waits for the next commit once this one changes so many items. */
const GOSSIP_ITEMS_MAX = 2048

export class CommitQueue {
  readonly #waiting: CommitWork[] = []
  #current: { change: Change; works: CommitWork[] } | undefined
  /**
   * The error of a failed commit. The state of the disk is then unknown, so new work is rejected.
   */
  storeFailure: string | undefined

  /** Whether the queue is empty and no commit is in progress. */
  get isIdle(): boolean {
    return this.#current === undefined && this.#waiting.length === 0
  }

  get mayBeginCommit(): boolean {
    return this.#current === undefined && this.#waiting.length > 0
  }

  /** What the commit in progress will change in the replica; undefined between commits. */
  get currentChange(): Change | undefined {
    return this.#current?.change
  }

  /** Whether the commit in progress needs an fsync before its `done` callbacks run. */
  get needsSync(): boolean {
    return this.#current?.works.some((work) => work.needsSync) === true
  }

  /** Queues work for a later commit. */
  submit(work: CommitWork): void {
    if (this.storeFailure === undefined) this.#waiting.push(work)
    else work.done(false)
  }

  /** Inserts work at the front of the queue. */
  submitFirst(works: readonly CommitWork[]): void {
    if (this.storeFailure === undefined) this.#waiting.unshift(...works)
    else for (const work of works) work.done(false)
  }

  /**
   * Begins a commit: runs one batch of queued work, which fills the empty `change`. Then calls
   * `getFinalWork`, so that the caller can inspect the result and add a fix-up to the same commit.
   * Returns whether the commit needs an fsync.
   */
  beginCommit(
    change: Change,
    getFinalWork: () => CommitWork | undefined = () => undefined,
  ): boolean {
    const works = this.#takeBatch()
    let count = 0
    for (const work of works) {
      const items = change.added.size + change.removed.size
      if (change.isFull || (!work.needsSync && items >= GOSSIP_ITEMS_MAX)) break
      work.run(change)
      count++
    }
    this.#waiting.unshift(...works.splice(count))
    const finalWork = getFinalWork()
    finalWork?.run(change)
    if (finalWork !== undefined) works.push(finalWork)
    this.#current = { change, works }
    return this.needsSync
  }

  #takeBatch(): CommitWork[] {
    let bytes = 0
    let count = 0
    while (count < this.#waiting.length && count < BATCH_WORKS_MAX && bytes < BATCH_BYTES_MAX) {
      bytes += this.#waiting[count++]!.bytes
    }
    return this.#waiting.splice(0, count)
  }

  /**
   * Ends the commit in progress, and calls the `done` callbacks of all the work that it included.
   */
  endCommit(committed: boolean): void {
    const works = this.#current?.works ?? []
    this.#current?.change.replica.memory.releaseCommitReservations()
    this.#current = undefined
    for (const work of works) work.done(committed)
  }

  /** Fails all queued work, after the store has failed. */
  failWaiting(): void {
    for (const work of this.#waiting.splice(0)) work.done(false)
  }
}
