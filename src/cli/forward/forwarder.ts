/**
 * The loop of `hearsay forward`: deliver, then delete. It stores no position, so it may be killed at
 * any moment, and may run on several daemons at once. One batch is in flight at a time.
 */
import { setTimeout as sleep } from 'node:timers/promises'

import { hasCode } from '../../control/client/retries.ts'
import { HearsayError } from '../../errors.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { formatErrorLine } from '../exit.ts'
import { formatKeyAndMapName } from './outbox.ts'
import type { Outbox, OutboxScan } from './outbox.ts'
import { RejectionQuarantine } from './rejection-quarantine.ts'
import type { SubBatch } from './rejection-quarantine.ts'
import { TargetError } from './target.ts'
import type { Target, Value } from './target.ts'

const BACKOFF_MS = { first: 250, most: 15_000 }
const RETRY_MS = 5000
/** The time for quarantined values between two batches, which bounds what they cost other maps. */
const QUARANTINE_SLICE_MS = 250

export interface ForwarderOptions {
  /** Ends after the values that are there, and throws at an outage. */
  once: boolean
  say(text: string): void
  /** Ends `run` after the batch in flight. */
  signal?: AbortSignal
  /** The first backoff of a rejected value. */
  retryMs?: number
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
  readonly #targetBackoff: Backoff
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
    this.#targetBackoff = new Backoff(`delivery to ${target.name}`, options)
  }

  get progress(): Progress {
    const backlogMs = this.#backlogSince === undefined ? 0 : performance.now() - this.#backlogSince
    return { delivered: this.#delivered, rejected: this.#quarantine.rejectedCount, backlogMs }
  }

  /** Returns whether every value was delivered and deleted. Throws TargetError, HearsayError. */
  async run(): Promise<boolean> {
    const { once, signal } = this.#options
    if (this.#target.probesAtStart === true) await this.#send([])
    for (;;) {
      signal?.throwIfAborted()
      try {
        await this.#runOutboxScan()
        if (once) return this.#quarantine.rescanAt === Infinity
      } catch (error) {
        // Without the right to delete, the same values would be delivered for ever.
        if (!(error instanceof HearsayError) || error.code === 'READ_ONLY') throw error
        this.#backlogSince ??= performance.now()
        // An overflow is the normal end of a watch that has waited for the target.
        if (error.code === 'WATCH_OVERFLOW') await sleep(BACKOFF_MS.first)
        else if (once) throw error
        else await this.#daemonBackoff.waitAfterFailure(formatErrorLine(error))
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
      const idleUntil = isCaughtUp ? quarantine.rescanAt : Infinity
      const batch = await scan.nextBatch(quarantine.hasQueuedBatches ? 0 : idleUntil)
      if (batch !== undefined) {
        this.#daemonBackoff.onSuccess()
        this.#backlogSince ??= performance.now()
        const values = quarantine.filterValuesSafeToBatch(batch.values, performance.now())
        await this.#forward({ values, isRetry: false })
        if (batch.isCaughtUp && !isCaughtUp) quarantine.forgetDeletedValues()
        ;({ isCaughtUp, isFull } = batch)
      }
      if (isCaughtUp && this.#options.once) return this.#retryQuarantinedBatches(Infinity)
      await this.#retryQuarantinedBatches(QUARANTINE_SLICE_MS)
      const hasLeftovers = quarantine.hasQueuedBatches || quarantine.rescanAt < Infinity
      if (isCaughtUp && !hasLeftovers && !isFull) this.#backlogSince = undefined
    }
  }

  async #retryQuarantinedBatches(timeBudgetMs: number): Promise<void> {
    const until = performance.now() + timeBudgetMs
    while (this.#quarantine.hasQueuedBatches && performance.now() < until)
      await this.#forward(this.#quarantine.dequeueBatch()!)
  }

  async #forward({ values: all, isRetry }: SubBatch): Promise<void> {
    const values = all.filter(({ map }) => !this.#pausedMaps.has(map))
    if (values.length === 0) return
    const rejection = await this.#send(values)
    if (rejection === undefined) {
      this.#delivered += values.length
      this.#quarantine.onBatchDelivered({ values, isRetry })
      return this.#acknowledge(values)
    }
    const alone = this.#quarantine.bisectRejectedBatch({ values, isRetry }, performance.now())
    if (alone !== undefined)
      this.#options.say(
        `${formatKeyAndMapName(alone)} was rejected, and stays there: ${rejection.message}`,
      )
  }

  /** Retries during an outage. Returns the error if the target rejects these values. */
  async #send(values: readonly Value[]): Promise<TargetError | undefined> {
    for (;;) {
      const error = await this.#trySend(values)
      if (
        error === undefined ||
        (values.length > 0 && (await this.#probeWhetherTargetRejectedBatch(error)))
      ) {
        this.#targetBackoff.onSuccess()
        return error
      }
      if (this.#options.once) throw error
      await this.#targetBackoff.waitAfterFailure(error.message)
    }
  }

  async #probeWhetherTargetRejectedBatch({ kind }: TargetError): Promise<boolean> {
    if (kind !== 'unknown') return kind === 'rejected'
    // A target that rejects the empty batch as such is working too.
    const probe = await this.#trySend([])
    return probe === undefined || probe.kind === 'rejected'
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

/** Exponential backoff. It reports each new cause of a failure, and the recovery. */
class Backoff {
  readonly #subject: string
  readonly #options: ForwarderOptions
  #failure: { cause: string; since: number; delayMs: number } | undefined

  constructor(subject: string, options: ForwarderOptions) {
    this.#subject = subject
    this.#options = options
  }

  async waitAfterFailure(cause: string): Promise<void> {
    const { signal } = this.#options
    signal?.throwIfAborted()
    const last = this.#failure
    if (cause !== last?.cause) this.#options.say(`${this.#subject} failed, retrying: ${cause}`)
    const delayMs = last ? Math.min(2 * last.delayMs, BACKOFF_MS.most) : BACKOFF_MS.first
    this.#failure = { cause, since: last?.since ?? performance.now(), delayMs }
    await sleep(delayMs, undefined, { signal })
  }

  onSuccess(): void {
    if (this.#failure === undefined) return
    const outage = formatTimeSpan(performance.now() - this.#failure.since)
    this.#options.say(`${this.#subject} works again after ${outage}`)
    this.#failure = undefined
  }
}
