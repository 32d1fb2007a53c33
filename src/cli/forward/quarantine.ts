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
const retryLane = (map: string): string => `${map} retry`

/** Values that are sent together. */
export interface Part {
  values: Value[]
  /** Whether each of them was rejected alone before. */
  isRetry: boolean
}

interface Rejected {
  retryAt: number
  backoffMs: number
  /** The number of the last scan that found the value. */
  pass: number
}

export class Quarantine {
  /** When the next scan is needed; Infinity if nothing is deferred or rejected. */
  nextPassAt = Infinity
  readonly #retryMs: number
  /** The queues take turns. Each is a stack, so the bisection reaches single values within its limit. */
  readonly #lanes = new Map<string, Part[]>()
  readonly #queuedIds = new Set<string>()
  #queuedBytes = 0
  readonly #rejectionsByLane = new Map<string, number>()
  readonly #suspectUntil = new Map<string, number>()
  readonly #rejected = new Map<string, Rejected>()
  #pass = 0

  /** @param retryMs the first backoff of a rejected value, and the least time between two scans */
  constructor(retryMs: number) {
    this.#retryMs = retryMs
  }

  get hasQueuedParts(): boolean {
    return this.#lanes.size > 0
  }

  get rejectedCount(): number {
    return this.#rejected.size
  }

  beginPass(): void {
    this.#pass++
    this.nextPassAt = Infinity
    this.#rejectionsByLane.clear()
  }

  /** Forgets the rejected values that this scan did not find, because somebody has deleted them. */
  onCaughtUp(): void {
    for (const [id, { pass }] of this.#rejected) if (pass < this.#pass) this.#rejected.delete(id)
  }

  /** Returns the values that may share a batch. The others are queued or deferred. */
  admit(values: readonly Value[], now: number): Value[] {
    const [shared, suspects, retries]: [Value[], Value[], Value[]] = [[], [], []]
    for (const value of values) {
      const rejected = this.#rejected.get(value.id)
      if (rejected !== undefined) rejected.pass = this.#pass
      if (this.#queuedIds.has(value.id)) this.scheduleNextPass(now)
      else if (rejected !== undefined && rejected.retryAt > now)
        this.scheduleNextPass(now, rejected.retryAt)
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
  scheduleNextPass(now: number, at = now): void {
    this.nextPassAt = Math.min(this.nextPassAt, Math.max(at, now + this.#retryMs))
  }

  next(): Part | undefined {
    const [first] = this.#lanes
    if (first === undefined) return undefined
    const [lane, parts] = first
    const part = parts.pop()!
    this.#lanes.delete(lane)
    if (parts.length > 0) this.#lanes.set(lane, parts)
    for (const value of part.values) {
      this.#queuedIds.delete(value.id)
      this.#queuedBytes -= sizeInBytes(value)
    }
    return part
  }

  onDelivered(part: Part): void {
    this.#rejectionsByLane.delete(laneOf(part))
    if (part.isRetry) for (const { id } of part.values) this.#rejected.delete(id)
  }

  /** Queues both halves. Returns the value of a one-value batch at its first rejection. */
  onRejected(part: Part, now: number): Value | undefined {
    const { values, isRetry } = part
    const lane = laneOf(part)
    const rejections = lane === SHARED ? 0 : (this.#rejectionsByLane.get(lane) ?? 0) + 1
    this.#rejectionsByLane.set(lane, rejections)
    if (lane !== SHARED && !isRetry) this.#suspectUntil.set(lane, now + SUSPECT_MS)
    if (values.length === 1) return this.#recordRejection(values[0]!, now)
    if (rejections > REJECTIONS_MAX || !this.#hasRoom(1)) this.scheduleNextPass(now)
    else for (const half of splitInHalves(values)) this.#push({ values: half, isRetry })
    return undefined
  }

  #recordRejection(value: Value, now: number): Value | undefined {
    const known = this.#rejected.get(value.id)
    const backoffMs = Math.min(known ? 2 * known.backoffMs : this.#retryMs, RETRY_MS_MAX)
    this.scheduleNextPass(now, now + backoffMs)
    if (known === undefined && this.#rejected.size >= REMEMBERED_MAX) return undefined
    this.#rejected.set(value.id, { retryAt: now + backoffMs, backoffMs, pass: this.#pass })
    return known === undefined ? value : undefined
  }

  #enqueueIfRoom(part: Part, now: number): void {
    if (this.#hasRoom(0.5)) this.#push(part)
    else this.scheduleNextPass(now)
  }

  #hasRoom(share: number): boolean {
    return this.#queuedIds.size < share * QUEUED.values && this.#queuedBytes < share * QUEUED.bytes
  }

  #push(part: Part): void {
    const lane = laneOf(part)
    this.#lanes.set(lane, [...(this.#lanes.get(lane) ?? []), part])
    for (const value of part.values) {
      this.#queuedIds.add(value.id)
      this.#queuedBytes += sizeInBytes(value)
    }
  }
}

function laneOf({ values, isRetry }: Part): string {
  const { map } = values[0]!
  if (isRetry) return retryLane(map)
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
