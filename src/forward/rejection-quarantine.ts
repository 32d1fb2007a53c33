/**
 * Isolates the values that a target rejects, by bisection: first among maps, then within a map.
 *
 * A target can take an empty batch and no value, as with a broken trigger. So a value that fails alone is **undecided**, unless
 * the target blames its data, or has taken other values between two of its failures, or no other value has failed.
 *
 * Nothing here is the only copy. A value that is dropped is **deferred**: it stays in its map, and
 * the next scan of the outbox offers it again. Times are milliseconds of a monotonic clock.
 */
import { BACKOFF_MS } from './backoff.ts'
import { groupByMap } from './outbox.ts'
import { sizeInBytes } from './target.ts'
import type { TargetError, Value } from './target.ts'

/** Rejections in a row after which a queue is bisected no further in this scan. One bad value of a batch takes 11. */
const REJECTIONS_MAX = 32
/** After a rejection, the values of a map are kept out of shared batches for this long. */
const SUSPECT_MS = 60_000
const RETRY_MS_MAX = 300_000
/** Limits for all queues together. Suspect maps and retries get half, so that a shared batch finds room. */
const QUEUED = { values: 20_000, bytes: 32 * 2 ** 20 }
/** Rejected values that are remembered. Further ones are deferred. */
const REMEMBERED_MAX = 100_000
/** Undecided values that are held for a retry after the next success. Further ones wait for a scan. */
const HELD = { values: 1000, bytes: 8 * 2 ** 20 }
/** Overloads also come and go by themselves, so a value must cause this many between successes of others. */
const OVERLOADS_TO_REJECT = 3
/** The queue of batches with several maps. Map names are not empty, and have no spaces. */
const SHARED = ''
const retryQueueName = (map: string): string => `${map} retry`

/** Values that are sent together. */
export interface SubBatch {
  values: Value[]
  /** Whether each of them has failed alone before. */
  isRetry: boolean
  /** The count of successes when a batch with these values first failed. */
  successesAtFailure?: number
}

interface FailedValue {
  isRejected: boolean
  /** The count of successes at its last failure. */
  successesAtFailure: number
  /** Its failures that followed both an earlier one and a success of other values. */
  strikes: number
  retryAt: number
  backoffMs: number
  /** The number of the last scan that found the value. */
  lastSeenScan: number
}

export class RejectionQuarantine {
  /** When the next scan is needed; Infinity if nothing is deferred or rejected. */
  rescanAt = Infinity
  readonly #retryMs: number
  /** The queues take turns. Each is a stack, so the bisection reaches single values within its limit. */
  readonly #queues = new Map<string, SubBatch[]>()
  readonly #queuedIds = new Set<string>()
  #queuedBytes = 0
  readonly #rejectionsByQueue = new Map<string, number>()
  readonly #suspectUntil = new Map<string, number>()
  readonly #failed = new Map<string, FailedValue>()
  readonly #held = new Map<string, Value>()
  /** Batches that the target has taken. */
  #successes = 0
  /** Up to two of the values that have failed since the last success, and are not rejected. */
  readonly #failingIds = new Set<string>()
  #lastUndecided: { value: Value; error: TargetError } | undefined
  #scanNumber = 0
  #hasDeferred = false

  /** @param retryMs the first backoff of a rejected value, and the least time between two scans */
  constructor(retryMs: number) {
    this.#retryMs = retryMs
  }

  get hasQueuedBatches(): boolean {
    return this.#queues.size > 0
  }

  /** Whether a value of this scan has failed, or was left for the next. */
  get hasKeptValues(): boolean {
    return this.#hasDeferred || this.#failed.size > 0
  }

  get rejectedCount(): number {
    return [...this.#failed.values()].filter(({ isRejected }) => isRejected).length
  }

  /** A failure that looks like an outage: all that could be tried has been tried, and nothing has passed since. */
  get unexplainedFailure(): { value: Value; error: TargetError } | undefined {
    return this.hasQueuedBatches ? undefined : this.#lastUndecided
  }

  onOutboxScanStart(): void {
    this.#scanNumber++
    this.rescanAt = Infinity
    this.#hasDeferred = false
    this.#rejectionsByQueue.clear()
  }

  /** Forgets the rejected values that this scan did not find, because somebody has deleted them. */
  forgetDeletedValues(): void {
    for (const [id, { lastSeenScan }] of this.#failed)
      if (lastSeenScan < this.#scanNumber) this.#forget(id)
  }

  /** Returns the values that may share a batch. The others are queued or deferred. */
  filterValuesSafeToBatch(values: readonly Value[], now: number): Value[] {
    const [shared, suspects, retries]: [Value[], Value[], Value[]] = [[], [], []]
    for (const value of values) {
      const failed = this.#failed.get(value.id)
      if (failed !== undefined) failed.lastSeenScan = this.#scanNumber
      if (this.#queuedIds.has(value.id)) this.scheduleOutboxRescan(now)
      else if (failed !== undefined && failed.retryAt > now)
        this.scheduleOutboxRescan(now, failed.retryAt)
      else if (failed !== undefined) retries.push(value)
      else if ((this.#suspectUntil.get(value.map) ?? 0) > now) suspects.push(value)
      else shared.push(value)
    }
    for (const some of groupByMap(suspects).values())
      this.#enqueueIfRoom({ values: some, isRetry: false }, now)
    for (const some of groupByMap(retries).values())
      this.#enqueueIfRoom({ values: some, isRetry: true }, now)
    return shared
  }

  /** Requests another scan, not before `earliestAt`. */
  scheduleOutboxRescan(now: number, earliestAt = now): void {
    this.#hasDeferred = true
    this.rescanAt = Math.min(this.rescanAt, Math.max(earliestAt, now + this.#retryMs))
  }

  dequeueBatch(): SubBatch | undefined {
    const [first] = this.#queues
    if (first === undefined) return undefined
    const [queueName, batches] = first
    const batch = batches.pop()!
    this.#queues.delete(queueName)
    if (batches.length > 0) this.#queues.set(queueName, batches)
    for (const value of batch.values) {
      this.#queuedIds.delete(value.id)
      this.#queuedBytes -= sizeInBytes(value)
    }
    return batch
  }

  onBatchDelivered(batch: SubBatch, now: number): void {
    this.#rejectionsByQueue.delete(queueNameOf(batch))
    this.#successes++
    this.#failingIds.clear()
    this.#lastUndecided = undefined
    for (const { id } of batch.values) this.#forget(id)
    const held = [...this.#held.values()].filter(({ id }) => !this.#queuedIds.has(id))
    this.#held.clear()
    for (const values of groupByMap(held).values())
      this.#enqueueIfRoom({ values, isRetry: true }, now)
  }

  /** Queues both halves. Returns the value of a one-value batch when it first counts as rejected. */
  onBatchFailed(batch: SubBatch, error: TargetError, now: number): Value | undefined {
    const { values, isRetry, successesAtFailure = this.#successes } = batch
    const queueName = queueNameOf(batch)
    const rejections = queueName === SHARED ? 0 : (this.#rejectionsByQueue.get(queueName) ?? 0) + 1
    this.#rejectionsByQueue.set(queueName, rejections)
    if (queueName !== SHARED && !isRetry) this.#suspectUntil.set(queueName, now + SUSPECT_MS)
    for (const { id } of values)
      if (this.#failingIds.size < 2 && this.#failed.get(id)?.isRejected !== true)
        this.#failingIds.add(id)
    if (values.length === 1) return this.#judge(values[0]!, error, successesAtFailure, now)
    if (rejections > REJECTIONS_MAX || !this.#isQueueUsageBelow(1)) this.scheduleOutboxRescan(now)
    else
      for (const half of splitInHalves(values))
        this.#enqueueBatch({ values: half, isRetry, successesAtFailure })
    return undefined
  }

  #judge(
    value: Value,
    error: TargetError,
    successesAtFailure: number,
    now: number,
  ): Value | undefined {
    const known = this.#failed.get(value.id)
    const haveOthersPassed = this.#successes > (known?.successesAtFailure ?? successesAtFailure)
    const strikes = (known?.strikes ?? 0) + Number(haveOthersPassed)
    const isOnlyFailure = error.kind === 'unknown' && this.#failingIds.size === 1
    const isRejected =
      known?.isRejected === true ||
      error.kind === 'rejected' ||
      strikes >= (error.kind === 'overload' ? OVERLOADS_TO_REJECT : 1) ||
      (isOnlyFailure && known !== undefined)
    // While nothing passes it may be an outage after all, whose end must not wait for a long backoff.
    const mostMs = isRejected && haveOthersPassed ? RETRY_MS_MAX : BACKOFF_MS.most
    const backoffMs = known?.isRejected
      ? Math.max(known.backoffMs, Math.min(2 * known.backoffMs, mostMs))
      : Math.min(this.#retryMs, RETRY_MS_MAX)
    this.rescanAt = Math.min(this.rescanAt, now + backoffMs)
    if (known === undefined && this.#failed.size >= REMEMBERED_MAX) return undefined
    this.#failed.set(value.id, {
      isRejected,
      successesAtFailure: this.#successes,
      strikes,
      retryAt: now + backoffMs,
      backoffMs,
      lastSeenScan: this.#scanNumber,
    })
    if (isRejected) {
      this.#clearDoubt(value.id)
      return known?.isRejected === true ? undefined : value
    }
    // An outage may have ended between the failure and the probe, so one failure is not enough.
    if (isOnlyFailure) this.#enqueueBatch({ values: [value], isRetry: true })
    else this.#hold(value)
    this.#lastUndecided = { value, error }
    return undefined
  }

  #hold(value: Value): void {
    const bytes = [...this.#held.values()].reduce((sum, one) => sum + sizeInBytes(one), 0)
    if (this.#held.size < HELD.values && bytes < HELD.bytes) this.#held.set(value.id, value)
  }

  #forget(id: string): void {
    this.#failed.delete(id)
    this.#clearDoubt(id)
  }

  #clearDoubt(id: string): void {
    this.#held.delete(id)
    if (this.#lastUndecided?.value.id === id) this.#lastUndecided = undefined
  }

  #enqueueIfRoom(batch: SubBatch, now: number): void {
    if (this.#isQueueUsageBelow(0.5)) this.#enqueueBatch(batch)
    else this.scheduleOutboxRescan(now)
  }

  #isQueueUsageBelow(fractionOfLimit: number): boolean {
    return (
      this.#queuedIds.size < fractionOfLimit * QUEUED.values &&
      this.#queuedBytes < fractionOfLimit * QUEUED.bytes
    )
  }

  #enqueueBatch(batch: SubBatch): void {
    const queueName = queueNameOf(batch)
    this.#queues.set(queueName, [...(this.#queues.get(queueName) ?? []), batch])
    for (const value of batch.values) {
      this.#queuedIds.add(value.id)
      this.#queuedBytes += sizeInBytes(value)
    }
  }
}

function queueNameOf({ values, isRetry }: SubBatch): string {
  const { map } = values[0]!
  if (isRetry) return retryQueueName(map)
  return values.every((value) => value.map === map) ? map : SHARED
}

/** In random order: a new process remembers nothing, and would stop at the same bad values each time. */
function splitInHalves(values: Value[]): Value[][] {
  const maps = [...groupByMap(values).values()]
  const groups = maps.length > 1 ? maps : values.map((value) => [value])
  const middle = groups.length >> 1
  const halves = [groups.slice(0, middle).flat(), groups.slice(middle).flat()]
  return Math.random() < 0.5 ? halves : halves.toReversed()
}
