/**
 * Isolates the values that a target rejects, by bisection: first among maps, then within a map.
 *
 * Nothing here is the only copy. A value that is dropped is **deferred**: it stays in its map, and
 * the next scan of the outbox offers it again. Times are milliseconds of a monotonic clock.
 */
import { groupByMap } from './outbox.ts'
import { sizeInBytes } from './target.ts'
import type { Value } from './target.ts'

/** Rejections in a row after which a queue is bisected no further in this scan. One bad value of a batch takes 11. */
const REJECTIONS_MAX = 32
/** After a rejection, the values of a map are kept out of shared batches for this long. */
const SUSPECT_MS = 60_000
const RETRY_MS_MAX = 300_000
/** Limits for all queues together. Suspect maps and retries get half, so that a shared batch finds room. */
const QUEUED = { values: 20_000, bytes: 32 * 2 ** 20 }
/** Rejected values that are remembered. Further ones are deferred. */
const REMEMBERED_MAX = 100_000
/** The queue of batches with several maps. Map names are not empty, and have no spaces. */
const SHARED = ''
const retryQueueName = (map: string): string => `${map} retry`

/** Values that are sent together. */
export interface SubBatch {
  values: Value[]
  /** Whether each of them was rejected alone before. */
  isRetry: boolean
}

interface RejectedValue {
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
  readonly #rejected = new Map<string, RejectedValue>()
  #scanNumber = 0

  /** @param retryMs the first backoff of a rejected value, and the least time between two scans */
  constructor(retryMs: number) {
    this.#retryMs = retryMs
  }

  get hasQueuedBatches(): boolean {
    return this.#queues.size > 0
  }

  get rejectedCount(): number {
    return this.#rejected.size
  }

  onOutboxScanStart(): void {
    this.#scanNumber++
    this.rescanAt = Infinity
    this.#rejectionsByQueue.clear()
  }

  /** Forgets the rejected values that this scan did not find, because somebody has deleted them. */
  forgetDeletedValues(): void {
    for (const [id, { lastSeenScan: pass }] of this.#rejected)
      if (pass < this.#scanNumber) this.#rejected.delete(id)
  }

  /** Returns the values that may share a batch. The others are queued or deferred. */
  filterValuesSafeToBatch(values: readonly Value[], now: number): Value[] {
    const [shared, suspects, retries]: [Value[], Value[], Value[]] = [[], [], []]
    for (const value of values) {
      const rejected = this.#rejected.get(value.id)
      if (rejected !== undefined) rejected.lastSeenScan = this.#scanNumber
      if (this.#queuedIds.has(value.id)) this.scheduleOutboxRescan(now)
      else if (rejected !== undefined && rejected.retryAt > now)
        this.scheduleOutboxRescan(now, rejected.retryAt)
      else if (rejected !== undefined) retries.push(value)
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

  onBatchDelivered(batch: SubBatch): void {
    this.#rejectionsByQueue.delete(queueNameOf(batch))
    if (batch.isRetry) for (const { id } of batch.values) this.#rejected.delete(id)
  }

  /** Queues both halves. Returns the value of a one-value batch at its first rejection. */
  bisectRejectedBatch(batch: SubBatch, now: number): Value | undefined {
    const { values, isRetry } = batch
    const queueName = queueNameOf(batch)
    const rejections = queueName === SHARED ? 0 : (this.#rejectionsByQueue.get(queueName) ?? 0) + 1
    this.#rejectionsByQueue.set(queueName, rejections)
    if (queueName !== SHARED && !isRetry) this.#suspectUntil.set(queueName, now + SUSPECT_MS)
    if (values.length === 1) return this.#recordRejection(values[0]!, now)
    if (rejections > REJECTIONS_MAX || !this.#isQueueUsageBelow(1)) this.scheduleOutboxRescan(now)
    else for (const half of splitInHalves(values)) this.#enqueueBatch({ values: half, isRetry })
    return undefined
  }

  #recordRejection(value: Value, now: number): Value | undefined {
    const known = this.#rejected.get(value.id)
    const backoffMs = Math.min(known ? 2 * known.backoffMs : this.#retryMs, RETRY_MS_MAX)
    this.scheduleOutboxRescan(now, now + backoffMs)
    if (known === undefined && this.#rejected.size >= REMEMBERED_MAX) return undefined
    this.#rejected.set(value.id, {
      retryAt: now + backoffMs,
      backoffMs,
      lastSeenScan: this.#scanNumber,
    })
    return known === undefined ? value : undefined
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
