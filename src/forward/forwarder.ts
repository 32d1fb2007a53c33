/**
 * The loop of `hearsay forward`: deliver, then delete. It stores no position, so it may be killed at
 * any moment, and may run on several daemons at once. One batch is in flight at a time.
 */
import { setTimeout as sleep } from 'node:timers/promises'

import { hasCode } from '../control/client/retries.ts'
import { HearsayError } from '../errors.ts'
import { formatErrorLine } from '../terminal/exit.ts'
import { Backoff, BACKOFF_MS } from './backoff.ts'
import { BATCH, formatKeyAndMapName } from './outbox.ts'
import type { Outbox, OutboxScan } from './outbox.ts'
import { RejectionQuarantine } from './rejection-quarantine.ts'
import type { SubBatch } from './rejection-quarantine.ts'
import { Sender } from './sender.ts'
import type { Target, Value } from './target.ts'

const RETRY_MS = 5000
/** The time for quarantined values between two batches, which bounds what they cost other maps. */
const QUARANTINE_SLICE_MS = 250
/** The watch of a frozen daemon looks like that of an empty outbox, so the daemon is pinged after this time without a batch. */
const PING_MS = 5000

export interface ForwarderOptions {
  /** Ends after the values that are there, and throws at an outage. */
  once: boolean
  say(text: string): void
  /** Ends `run` after the batch in flight. */
  signal?: AbortSignal
  /** The first backoff of a rejected value. */
  retryMs?: number
  /** The most values in a batch. */
  batchSize?: number
}

export interface Progress {
  delivered: number
  /** Values that the target has rejected alone, and that are still in their maps. */
  rejected: number
  /** Time since nothing was waiting. */
  backlogMs: number
}

export class Forwarder {
  readonly #outbox: Outbox
  readonly #target: Target
  readonly #options: ForwarderOptions
  readonly #quarantine: RejectionQuarantine
  readonly #daemonBackoff: Backoff
  readonly #sender: Sender
  /** Maps whose deletes have failed in this scan. More of their values would only be duplicates. */
  readonly #pausedMaps = new Set<string>()
  /** The last reported error of each map, until a delete succeeds there. */
  readonly #deleteErrors = new Map<string, string>()
  #delivered = 0
  #backlogSince: number | undefined = performance.now()

  constructor(outbox: Outbox, target: Target, options: ForwarderOptions) {
    this.#outbox = outbox
    this.#target = target
    this.#options = options
    this.#quarantine = new RejectionQuarantine(options.retryMs ?? RETRY_MS)
    this.#daemonBackoff = new Backoff('the watch', options)
    this.#sender = new Sender(target, { batchSize: BATCH.values, ...options })
  }

  get progress(): Progress {
    const backlogMs = this.#backlogSince === undefined ? 0 : performance.now() - this.#backlogSince
    return { delivered: this.#delivered, rejected: this.#quarantine.rejectedCount, backlogMs }
  }

  /** Returns whether every value was delivered and deleted. Throws TargetError, HearsayError. */
  async run(): Promise<boolean> {
    const { once, signal } = this.#options
    if (this.#target.probesAtStart === true) await this.#sender.send([])
    for (;;) {
      signal?.throwIfAborted()
      try {
        await this.#runOutboxScan()
        if (once) return !this.#quarantine.hasKeptValues
      } catch (error) {
        // Without the right to delete, the same values would be delivered for ever.
        if (!(error instanceof HearsayError) || error.code === 'READ_ONLY') throw error
        this.#backlogSince ??= performance.now()
        // An overflow is the normal end of a watch that has waited for the target.
        if (error.code === 'WATCH_OVERFLOW') await sleep(BACKOFF_MS.first)
        else if (once) throw error
        else {
          this.#daemonBackoff.report(formatErrorLine(error))
          await this.#daemonBackoff.wait()
        }
      }
    }
  }

  async #runOutboxScan(): Promise<void> {
    const scan = await this.#outbox.startScan()
    const close = (): void => scan.close()
    this.#options.signal?.addEventListener('abort', close)
    this.#quarantine.onOutboxScanStart()
    this.#pausedMaps.clear()
    try {
      await this.#forwardScannedBatches(scan)
    } finally {
      this.#options.signal?.removeEventListener('abort', close)
      close()
    }
  }

  /** Returns when the next scan is due. A scan always reaches the last key, so that none starves. */
  async #forwardScannedBatches(scan: OutboxScan): Promise<void> {
    const quarantine = this.#quarantine
    let isCaughtUp = false
    let isFull = false
    while (!isCaughtUp || performance.now() < quarantine.rescanAt) {
      this.#options.signal?.throwIfAborted()
      const pingAt = performance.now() + PING_MS
      const idleUntil = Math.min(pingAt, isCaughtUp ? quarantine.rescanAt : Infinity)
      const batch = await scan.nextBatch(quarantine.hasQueuedBatches ? 0 : idleUntil)
      if (batch === undefined && performance.now() >= pingAt) {
        this.#backlogSince ??= performance.now()
        await this.#outbox.ping()
      } else if (batch !== undefined) {
        this.#daemonBackoff.onSuccess()
        this.#backlogSince ??= performance.now()
        const values = quarantine.filterValuesSafeToBatch(batch.values, performance.now())
        await this.#forward({ values, isRetry: false })
        if (batch.isCaughtUp && !isCaughtUp) quarantine.forgetDeletedValues()
        ;({ isCaughtUp, isFull } = batch)
      }
      const isLast = isCaughtUp && this.#options.once
      await this.#retryQuarantinedBatches(isLast ? Infinity : QUARANTINE_SLICE_MS)
      const failure = isCaughtUp ? quarantine.unexplainedFailure : undefined
      if (failure !== undefined) this.#sender.reportNothingPasses(failure.value, failure.error)
      if (isLast) return
      const hasLeftovers = quarantine.hasQueuedBatches || quarantine.rescanAt < Infinity
      if (isCaughtUp && !hasLeftovers && !isFull) this.#backlogSince = undefined
    }
  }

  async #retryQuarantinedBatches(timeBudgetMs: number): Promise<void> {
    const until = performance.now() + timeBudgetMs
    while (this.#quarantine.hasQueuedBatches && performance.now() < until)
      await this.#forward(this.#quarantine.dequeueBatch()!)
  }

  async #forward(batch: SubBatch): Promise<void> {
    for (let rest = batch.values; ;) {
      this.#options.signal?.throwIfAborted()
      rest = rest.filter(({ map }) => !this.#pausedMaps.has(map))
      if (rest.length === 0) return
      const values = rest.slice(0, this.#sender.limit)
      const outcome = await this.#sender.send(values)
      if (outcome === 'too large') continue
      rest = rest.slice(values.length)
      if (outcome === 'delivered') {
        this.#delivered += values.length
        this.#quarantine.onBatchDelivered({ ...batch, values }, performance.now())
        await this.#acknowledge(values)
        continue
      }
      const bad = this.#quarantine.onBatchFailed({ ...batch, values }, outcome, performance.now())
      if (bad !== undefined)
        this.#options.say(
          `${formatKeyAndMapName(bad)} was rejected, and stays there: ${outcome.message}`,
        )
    }
  }

  /** A map that fails is paused alone. If the daemon has failed, the watch ends too. */
  async #acknowledge(values: readonly Value[]): Promise<void> {
    const failures = await this.#outbox.acknowledge(values)
    for (const { map } of values) if (!failures.has(map)) this.#deleteErrors.delete(map)
    for (const [map, error] of failures) {
      if (hasCode(error, 'READ_ONLY', 'NO_DAEMON', 'STOPPING', 'DAEMON_FAILED')) throw error
      this.#pausedMaps.add(map)
      this.#quarantine.scheduleOutboxRescan(performance.now())
      if (this.#deleteErrors.get(map) === error.code) continue
      this.#deleteErrors.set(map, error.code)
      this.#options.say(`delivered values stay in the map ${map}: ${formatErrorLine(error)}`)
    }
  }
}
