/** Warnings that clients cause. A client can cause thousands in a second, so each kind is logged once a minute. */
import type { Log } from '../log.ts'

const WINDOW_MS = 60_000
/** Kinds in one window. Further ones are dropped. */
const KINDS_MAX = 20

export class ThrottledLog {
  readonly #log: Pick<Log, 'warn'>
  /** For each kind that was logged in this window, how often it has happened since. */
  #repeats = new Map<string, number>()
  #earlier = new Map<string, number>()
  #windowEnd = -Infinity

  constructor(log: Pick<Log, 'warn'>) {
    this.#log = log
  }

  /** The field `suppressed` of a line counts those of its kind that the window before left out. */
  warn(kind: string, fields: object, message: string): void {
    const now = performance.now()
    if (now >= this.#windowEnd) {
      this.#earlier = this.#repeats
      this.#repeats = new Map()
      this.#windowEnd = now + WINDOW_MS
    }
    const repeats = this.#repeats.get(kind)
    if (repeats !== undefined) this.#repeats.set(kind, repeats + 1)
    else if (this.#repeats.size < KINDS_MAX) {
      this.#repeats.set(kind, 0)
      const suppressed = this.#earlier.get(kind) ?? 0
      this.#log.warn(suppressed === 0 ? fields : { ...fields, suppressed }, message)
    }
  }
}
