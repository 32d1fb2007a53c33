/** Group commit: the queue of work, and the one commit in progress. */
import type { Change } from './map/change.ts'
import type { Work } from './work.ts'

/** The limits of one batch, so that no commit blocks the event loop or the disk for long. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024
const BATCH_WORKS_MAX = 4096

export class CommitQueue {
  readonly #waiting: Work[] = []
  #current: { change: Change; works: Work[] } | undefined
  /**
   * The error of a failed commit. The state of the disk is then unknown, so new work is rejected.
   */
  failure: string | undefined

  /** Whether the queue is empty and no commit is in progress. */
  get idle(): boolean {
    return this.#current === undefined && this.#waiting.length === 0
  }

  get mayBegin(): boolean {
    return this.#current === undefined && this.#waiting.length > 0
  }

  /** What the commit in progress will change in the replica; undefined between commits. */
  get change(): Change | undefined {
    return this.#current?.change
  }

  /** Whether the commit in progress needs an fsync before its `done` callbacks run. */
  get needsSync(): boolean {
    return this.#current?.works.some((work) => work.needsSync) === true
  }

  /** Queues work for a later commit. */
  submit(work: Work): void {
    if (this.failure === undefined) this.#waiting.push(work)
    else work.done(false)
  }

  /** Inserts work at the front of the queue. */
  submitFirst(works: readonly Work[]): void {
    if (this.failure === undefined) this.#waiting.unshift(...works)
    else for (const work of works) work.done(false)
  }

  /**
   * Begins a commit: runs one batch of queued work on the empty `change`, and then the work that
   * `getFinalWork` returns. Returns whether the commit needs an fsync.
   */
  begin(change: Change, last: () => Work | undefined = () => undefined): boolean {
    const works = this.#takeBatch()
    for (const work of works) work.run(change)
    const added = last()
    added?.run(change)
    if (added !== undefined) works.push(added)
    this.#current = { change, works }
    return this.needsSync
  }

  #takeBatch(): Work[] {
    let bytes = 0
    let count = 0
    while (count < this.#waiting.length && count < BATCH_WORKS_MAX && bytes < BATCH_BYTES_MAX) {
      bytes += this.#waiting[count++]!.bytes
    }
    return this.#waiting.splice(0, count)
  }

  /** Ends the commit in progress, and calls the `done` callback of each work in its batch. */
  end(committed: boolean): void {
    const works = this.#current?.works ?? []
    this.#current?.change.replica.memory.requests.commitEnded()
    this.#current = undefined
    for (const work of works) work.done(committed)
  }

  /** Fails all queued work, after the store has failed. */
  failWaiting(): void {
    for (const work of this.#waiting.splice(0)) work.done(false)
  }
}
