/** Sends batches to the target. It waits during an outage, and finds the size of batch that the target can take. */
import { setTimeout as sleep } from 'node:timers/promises'

import { Backoff, BACKOFF_MS } from './backoff.ts'
import type { BackoffOptions } from './backoff.ts'
import { BatchSize } from './batch-size.ts'
import { formatKeyAndMapName } from './outbox.ts'
import { TargetError } from './target.ts'
import type { Target, Value } from './target.ts'

/**
 * Refusals of one batch after which its size is blamed: a limit of requests would have let it pass by then, and a smaller batch
 * would only slow that down. Without `Retry-After`, the backoff must outlast a window of a minute.
 */
const REFUSALS_MAX = { withRetryAfter: 2, without: 10 }

export class Sender {
  readonly #target: Target
  readonly #isOnce: boolean
  readonly #backoff: Backoff
  readonly #size: BatchSize
  /** Since the last success. With `once`, they tell when to give up. */
  #waitedMs = 0
  #overloadsAlone = 0

  constructor(target: Target, options: BackoffOptions & { once: boolean; batchSize: number }) {
    this.#target = target
    this.#isOnce = options.once
    this.#backoff = new Backoff(`delivery to ${target.name}`, options)
    this.#size = new BatchSize(options.batchSize)
  }

  /** The most values for the next `send`. */
  get limit(): number {
    return this.#size.limit
  }

  /** Returns the error if the target works, and these values may be the cause. With `once`, throws at an outage. */
  async send(values: readonly Value[]): Promise<'delivered' | 'too large' | TargetError> {
    for (let refusals = 1; ; refusals++) {
      const error = await this.#trySend(values)
      if (error === undefined) return this.#onDelivered(values.length)
      const { kind, retryAfterMs } = error
      const mayProbe = values.length > 0 && kind !== 'outage' && retryAfterMs === undefined
      const probe = mayProbe ? await this.#trySend([]) : error
      // A target that rejects the empty batch as such is working too.
      const works = mayProbe && (probe === undefined || probe.kind === 'rejected')
      if (works && (kind === 'rejected' || kind === 'unknown')) return error
      if (works && kind === 'overload' && values.length === 1)
        return this.#onOverloadAlone(values[0]!, error)
      const refusalsMax = REFUSALS_MAX[retryAfterMs === undefined ? 'without' : 'withRetryAfter']
      // After an overload the probe proves nothing: the target may still be busy with the batch.
      const isTooLarge =
        values.length > 1 &&
        (works || kind === 'overload' || (kind === 'throttled' && refusals >= refusalsMax))
      if (isTooLarge) this.#size.onTooLarge(values.length)
      if (this.#isOnce) await this.#waitOnce(error, works && isTooLarge)
      else {
        const size = isTooLarge ? ` (the next batch has at most ${this.limit})` : ''
        this.#backoff.report(error.summary, error.message + size)
        await this.#backoff.wait(probe?.retryAfterMs)
      }
      if (isTooLarge) return 'too large'
    }
  }

  /** The target takes an empty batch, but no value. With `once`, throws. */
  reportNothingPasses(example: Value, { message }: TargetError): void {
    const text = `no value gets through. The last was ${formatKeyAndMapName(example)}: ${message}`
    if (this.#isOnce) throw new TargetError('outage', text)
    this.#backoff.report('no value', text)
  }

  #onDelivered(length: number): 'delivered' {
    this.#size.onDelivered(length)
    this.#backoff.onSuccess()
    this.#waitedMs = this.#overloadsAlone = 0
    return 'delivered'
  }

  /** The value is set aside, in case it is the cause. The backoff is for the case that it is not. */
  async #onOverloadAlone(value: Value, error: TargetError): Promise<TargetError> {
    if (!this.#isOnce) {
      this.reportNothingPasses(value, error)
      await this.#backoff.wait()
    } else if (++this.#overloadsAlone > 1) throw error
    return error
  }

  /** A run from cron waits for no outage, and only briefly for a rate limit. */
  async #waitOnce(error: TargetError, hasShrunk: boolean): Promise<void> {
    if (hasShrunk) return
    if (error.retryAfterMs === undefined) throw error
    this.#waitedMs += Math.max(error.retryAfterMs, 1000)
    if (this.#waitedMs > BACKOFF_MS.most) throw error
    await sleep(error.retryAfterMs)
  }

  async #trySend(values: readonly Value[]): Promise<TargetError | undefined> {
    try {
      await this.#target.send(values)
      return undefined
    } catch (error) {
      if (error instanceof TargetError && error.kind !== 'fatal') return error
      throw error
    }
  }
}
