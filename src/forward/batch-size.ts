/** How many values the target gets at a time. It shrinks fast, because a failure can cost a whole timeout, and grows slowly. */
const SHRINK_FACTOR = 4
/** Full batches in a row after which the size doubles. */
const SUCCESSES_TO_GROW = 3

export class BatchSize {
  limit: number
  readonly #most: number
  #successes = 0

  constructor(most: number) {
    this.limit = this.#most = most
  }

  onTooLarge(length: number): void {
    this.limit = Math.ceil(length / SHRINK_FACTOR)
    this.#successes = 0
  }

  onDelivered(length: number): void {
    if (length < this.limit || ++this.#successes < SUCCESSES_TO_GROW) return
    this.limit = Math.min(2 * this.limit, this.#most)
    this.#successes = 0
  }
}
