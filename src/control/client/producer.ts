/** Appends values in batches, and retries a batch until it is stored exactly once. */
import { randomBytes } from 'node:crypto'
import { HearsayError } from '../../errors.ts'
import { producerDeduplicationKey } from '../format/append.ts'
import type { Appended, Position } from '../format/append.ts'
import { WRITE_BLOCK_BYTES } from '../format/limits.ts'
import type { ControlClient } from './client.ts'
import { isGatewayError, isRateLimited, ProxyError } from './proxy-error.ts'
import { hasCode } from './retries.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { pause } from '../../util/pause.ts'

export const BATCH_VALUES = 1_000
const BACKOFF_MS = { least: 50, most: 1_000 }

export const WHEN_FULL = ['wait', 'drop-oldest', 'fail'] as const
export type WhenFull = (typeof WHEN_FULL)[number]

export type ProducerClient = Pick<ControlClient, 'append' | 'delete'>

export interface ProducerOptions {
  ttlMs?: number | undefined
  fixed?: boolean | undefined
  whenFull: WhenFull
  /** How long one outage of the daemon may last. */
  retryTimeoutMs: number
  /** Ends a wait with its reason. */
  signal?: AbortSignal | undefined
  /** Called before each wait, with the error that causes it. */
  onWait?: ((cause: HearsayError) => void) | undefined
  /** Called when `total` has grown. */
  onStored?: () => void | Promise<void>
  /** With it, a value that is too large is skipped. */
  onTooLarge?: (error: HearsayError) => void
}

/** The position after the first `count` values. */
type PositionAfter = (count: number) => Position | undefined

export class Producer {
  /** Of all acknowledged batches. */
  readonly total: Appended = { stored: 0, dropped: 0 }
  /** How many values after the acknowledged ones were sent without an answer, and may be stored. */
  inDoubt = 0
  #id = randomBytes(12).toString('base64url')
  /** Whether the receipt is part of a position, and so outlives this producer. */
  #hasPosition = false
  readonly #client: ProducerClient
  readonly #prefix: Uint8Array
  readonly #options: ProducerOptions
  #sequence = 1
  /** Whether a request that timed out may still arrive. Only the receipt stops it from being stored again. */
  #hasStrayRequest = false
  /** The lengths of the attempts at the current batch that got no answer. */
  readonly #unanswered = new Set<number>()
  /** Halved when a batch is refused for its size, and doubled after a success. */
  #batchValues = BATCH_VALUES

  constructor(client: ProducerClient, prefix: Uint8Array, options: ProducerOptions) {
    this.#client = client
    this.#prefix = prefix
    this.#options = options
  }

  /** Continues after the stored batch `sequence` of the producer `id`. Each later batch needs a position. */
  resume(id: string, sequence: number): void {
    this.#id = id
    this.#sequence = sequence + 1
    this.#hasPosition = true
    this.#unanswered.clear()
    this.inDoubt = 0
  }

  /** The number of the next batch. */
  get sequence(): number {
    return this.#sequence
  }

  /** Stores a position without values. */
  async sendPosition(position: Position): Promise<void> {
    await this.#account(await this.#storeNextBatch([], () => position))
  }

  /** Tells the daemon that the producer of a position works, although it has nothing to store. It writes nothing. */
  async sendHeartbeat(): Promise<void> {
    try {
      await this.#client.append(this.#prefix, [], { producer: this.#id, sequence: this.#sequence })
    } catch (error) {
      if (!isTransient(error)) throw error
    }
  }

  /** Resolves when all values are on disk. Calls must not overlap. `onSkipped` gets the index of a value that is too large. */
  async send(
    values: readonly Uint8Array[],
    positionAfter?: PositionAfter,
    onSkipped?: (index: number) => void,
  ): Promise<void> {
    const { onTooLarge } = this.#options
    for (let at = 0; at < values.length;) {
      let answer: Appended
      try {
        answer = await this.#storeNextBatch(values.slice(at, at + BATCH_VALUES), (count) =>
          positionAfter?.(at + count),
        )
      } catch (error) {
        if (onTooLarge === undefined || !hasCode(error, 'VALUE_TOO_LARGE')) throw error
        onTooLarge(error as HearsayError)
        onSkipped?.(at)
        this.#unanswered.clear()
        at++
        continue
      }
      at += answer.stored
      await this.#account(answer)
    }
  }

  async #account(answer: Appended): Promise<void> {
    const { stored, dropped } = this.total
    Object.assign(this.total, answer, {
      stored: stored + answer.stored,
      dropped: dropped + answer.dropped,
    })
    await this.#options.onStored?.()
  }

  /** Deletes the receipt. If that fails, later receipts displace it. */
  async close(): Promise<void> {
    if (this.#hasPosition || this.#sequence === 1 || this.inDoubt > 0 || this.#hasStrayRequest)
      return
    await this.#client.delete(producerDeduplicationKey(this.#id)).catch(() => undefined)
  }

  /** Stores the first values, at least one. A VALUE_TOO_LARGE error is about the first. */
  async #storeNextBatch(
    values: readonly Uint8Array[],
    positionAfter: PositionAfter,
  ): Promise<Appended> {
    const { whenFull, retryTimeoutMs, signal, onWait } = this.#options
    let downSince: number | undefined
    for (let waits = 0; ;) {
      signal?.throwIfAborted()
      const batch = sliceFirstBatch(values, this.#batchValues)
      try {
        return await this.#request(batch, positionAfter(batch.length))
      } catch (error) {
        if (hasCode(error, 'BAD_REQUEST')) {
          // An attempt of another length may have arrived late. Only its own retry is recognised.
          this.#unanswered.delete(batch.length)
          const [length] = this.#unanswered
          if (length === undefined) throw error
          this.#batchValues = length
          continue
        }
        const isTooMuch = hasCode(error, 'MEMORY_FULL', 'VALUE_TOO_LARGE', 'WRITE_TOO_LARGE')
        if (isTooMuch) {
          // The daemon has found no receipt, so no earlier attempt was stored.
          this.inDoubt = 0
          downSince = undefined
          this.#batchValues = Math.ceil(batch.length / 2) || 1
          if (batch.length > 1) continue
          if (!hasCode(error, 'MEMORY_FULL') || whenFull === 'fail') throw error
        } else {
          downSince ??= performance.now()
          if (!isTransient(error) || performance.now() - downSince >= retryTimeoutMs) throw error
        }
        onWait?.(error as HearsayError)
      }
      await pause(backoffMs(BACKOFF_MS.least, waits++, BACKOFF_MS.most), signal)
    }
  }

  async #request(batch: readonly Uint8Array[], position: Position | undefined): Promise<Appended> {
    const { ttlMs, fixed, whenFull } = this.#options
    const before = this.inDoubt
    this.inDoubt = Math.max(before, batch.length)
    try {
      const answer = await this.#client.append(this.#prefix, batch, {
        ttlMs,
        fixed,
        dropOldest: whenFull === 'drop-oldest',
        producer: this.#id,
        sequence: this.#sequence,
        position,
      })
      this.#sequence++
      this.#unanswered.clear()
      this.inDoubt = 0
      this.#batchValues = Math.min(2 * this.#batchValues, BATCH_VALUES)
      return answer
    } catch (error) {
      if (hasCode(error, 'DAEMON_FAILED', 'TIMEOUT', 'STORE_FAILED'))
        this.#unanswered.add(batch.length)
      else this.inDoubt = before
      if (hasCode(error, 'TIMEOUT') || isGatewayError(error)) this.#hasStrayRequest = true
      throw error
    }
  }
}

function sliceFirstBatch(values: readonly Uint8Array[], countMax: number): readonly Uint8Array[] {
  let bytes = 0
  const end = values.findIndex(
    (value, at) => ((bytes += value.length) > WRITE_BLOCK_BYTES && at > 0) || at === countMax,
  )
  return end === -1 ? values : values.slice(0, end)
}

/** Whether a retry may succeed without anybody's help. */
export function isTransient(error: unknown): boolean {
  if (error instanceof ProxyError) return isGatewayError(error) || isRateLimited(error)
  return hasCode(
    error,
    'NO_DAEMON',
    'STOPPING',
    'DAEMON_FAILED',
    'TIMEOUT',
    'OVERLOADED',
    'STORE_FAILED',
  )
}
