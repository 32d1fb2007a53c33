/** Group commit: the queue of work, and the one commit in progress. */
import type { Change } from './map/change.ts'
import type { Work } from './work.ts'

/** One commit takes at most this much, so that no batch blocks the event loop or the disk for long. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024
const BATCH_WORKS_MAX = 4096

export class Commits {
  readonly #waiting: Work[] = []
  #underWay: { change: Change; works: Work[] } | undefined
  /** Why the store has failed. Nobody knows then what is on the disk, so nothing more is accepted. */
  failure: string | undefined
  /** How long the latest commit took, from its beginning until the engine heard of its end. */
  latestMs = 0

  /** Nothing waits for the store. */
  get idle(): boolean {
    return this.#underWay === undefined && this.#waiting.length === 0
  }

  get mayBegin(): boolean {
    return this.#underWay === undefined && this.#waiting.length > 0
  }

  /** What is being committed. */
  get change(): Change | undefined {
    return this.#underWay?.change
  }

  submit(work: Work): void {
    if (this.failure === undefined) this.#waiting.push(work)
    else work.done(false)
  }

  /** Before all that waits. */
  submitFirst(works: readonly Work[]): void {
    if (this.failure === undefined) this.#waiting.unshift(...works)
    else for (const work of works) work.done(false)
  }

  /** Puts as much as fits into an empty change, then what `last` adds to that. Returns whether a caller waits until it is on disk. */
  begin(change: Change, last: () => Work | undefined = () => undefined): boolean {
    const works = this.#take()
    for (const work of works) work.run(change)
    const added = last()
    added?.run(change)
    if (added !== undefined) works.push(added)
    this.#underWay = { change, works }
    return works.some((work) => work.durable)
  }

  #take(): Work[] {
    let bytes = 0
    let count = 0
    while (count < this.#waiting.length && count < BATCH_WORKS_MAX && bytes < BATCH_BYTES_MAX) {
      bytes += this.#waiting[count++]!.bytes
    }
    return this.#waiting.splice(0, count)
  }

  end(committed: boolean): void {
    const works = this.#underWay?.works ?? []
    this.#underWay?.change.replica.memory.requests.commitEnded()
    this.#underWay = undefined
    for (const work of works) work.done(committed)
  }

  /** After a failure. */
  refuseWaiting(): void {
    for (const work of this.#waiting.splice(0)) work.done(false)
  }
}
