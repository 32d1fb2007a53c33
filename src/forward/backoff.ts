/** Exponential backoff. It reports each new cause of a failure, and the recovery. */
import { setTimeout as sleep } from 'node:timers/promises'

import { formatTimeSpan } from '../text/quantities.ts'
import { backoffMs } from '../core/base/backoff.ts'

export const BACKOFF_MS = { first: 250, most: 15_000 }

export interface BackoffOptions {
  say(text: string): void
  signal?: AbortSignal
}

export class Backoff {
  readonly #subject: string
  readonly #options: BackoffOptions
  #failure: { cause: string; since: number } | undefined
  #waits = 0

  constructor(subject: string, options: BackoffOptions) {
    this.#subject = subject
    this.#options = options
  }

  /** @param text is logged if the cause is new. It may have parts that differ each time. */
  report(cause: string, text = cause): void {
    this.#options.signal?.throwIfAborted()
    if (cause !== this.#failure?.cause)
      this.#options.say(`${this.#subject} failed, retrying: ${text}`)
    this.#failure = { cause, since: this.#failure?.since ?? performance.now() }
  }

  async wait(leastMs = 0): Promise<void> {
    const delayMs = backoffMs(BACKOFF_MS.first, this.#waits++, BACKOFF_MS.most)
    await sleep(Math.max(delayMs, leastMs), undefined, { signal: this.#options.signal })
  }

  onSuccess(): void {
    this.#waits = 0
    if (this.#failure === undefined) return
    const outage = formatTimeSpan(performance.now() - this.#failure.since)
    this.#options.say(`${this.#subject} works again after ${outage}`)
    this.#failure = undefined
  }
}
