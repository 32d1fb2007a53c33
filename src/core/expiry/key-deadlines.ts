/**
 * Tracks when keys expire, so that watchers are notified on time. Most deadlines come from the
 * replica's `KeyIncarnationIndex`. TTLs in the old data format 1 have a separate index in this
 * module.
 */
import type { Change } from '../map/change.ts'
import { RangeIndex } from '../items/range-index.ts'
import type { Cursor } from '../items/range-index.ts'
import type { Replica } from '../map/replica.ts'
import type { Now } from '../base/now.ts'
import { isSubkey, parseSubkey } from '../data-types/keys/subkeys.ts'
import { keyTtlOf } from '../data-types/old-ttl/reading.ts'
import { createCommittedView } from '../data-types/keys/map-view.ts'

/** Watchers are notified of expired keys in batches of about this size. */
const KEYS_PER_BATCH = 10_000

interface KeyDeadline {
  key: string
  /** Wall-clock milliseconds. */
  deadline: number
}

export class KeyDeadlines {
  readonly #replica: Replica
  readonly #notifyWatchers: (keys: ReadonlySet<string>) => void
  /**
   * The deadlines of the keys whose TTL is stored in the old data format 1. An expired key stays in
   * this Map until its items are deleted.
   */
  readonly #format1ByKey = new Map<string, KeyDeadline>()
  readonly #format1ByDeadline = new RangeIndex<KeyDeadline>({
    compare: (a, b) => a.deadline - b.deadline || (a.key === b.key ? 0 : a.key < b.key ? -1 : 1),
  })
  /**
   * Watchers have been notified of all expirations up to this wall-clock time, and no later ones.
   */
  #expiriesNotifiedUntil: number

  constructor(
    replica: Replica,
    { wall }: Now,
    notifyWatchers: (keys: ReadonlySet<string>) => void,
  ) {
    this.#notifyWatchers = notifyWatchers
    this.#replica = replica
    this.#expiriesNotifiedUntil = Math.floor(wall)
    for (const key of replica.subkeyCounts.userKeys()) this.#refreshFormat1Deadline(key)
  }

  /** The wall-clock time up to which watchers have been notified of expired keys. */
  get expiriesNotifiedUntil(): number {
    return this.#expiriesNotifiedUntil
  }

  /** Monotonic time when the next key expires. */
  nextWakeupAt({ wall, mono }: Now): number {
    if (Math.floor(wall) < this.#expiriesNotifiedUntil) return mono
    const nextFormat1 =
      this.#format1ByKey.size === 0
        ? undefined
        : this.#format1ExpiringAfter(this.#expiriesNotifiedUntil).nextItem()
    const { incarnations } = this.#replica
    const next = incarnations.hasDeadlinesOrGarbage
      ? incarnations.expiringAfter(this.#expiriesNotifiedUntil).nextItem()
      : undefined
    const first = Math.min(nextFormat1?.deadline ?? Infinity, next?.deadline ?? Infinity)
    return mono + Math.max(first - wall, 0)
  }

  onCommitted(change: Change): void {
    if (!change.subkeys.hasNonStringItems && this.#format1ByKey.size === 0) return
    for (const items of [change.added, change.removed]) {
      for (const { key: name } of items) {
        const subkey = isSubkey(name) ? parseSubkey(name) : undefined
        if (subkey?.tag === 't') this.#refreshFormat1Deadline(subkey.key)
      }
    }
  }

  /** Notifies watchers of the next batch of keys that have expired since the last call. */
  afterEvents({ wall }: Now): void {
    const now = Math.floor(wall)
    // Fast path: this runs on every event, often many times per millisecond.
    if (this.#format1ByKey.size === 0 && !this.#replica.incarnations.hasDeadlinesOrGarbage)
      this.#expiriesNotifiedUntil = now
    if (now === this.#expiriesNotifiedUntil) return
    const { keys, until } = this.keysExpiredBetween(this.#expiriesNotifiedUntil, now)
    this.#expiriesNotifiedUntil = until
    if (keys.size > 0) this.#notifyWatchers(keys)
  }

  /**
   * Returns the keys with a deadline after `since` and up to `until`, both wall-clock times. A
   * large result is cut short, but never between keys with the same deadline. The returned `until`
   * says how far the result reaches.
   *
   * If the clock was set back, `until` is before `since`. The result is then the keys with a
   * deadline between the two, which are no longer expired.
   */
  keysExpiredBetween(since: number, until: number): { keys: Set<string>; until: number } {
    const keys = new Set<string>()
    const from = Math.min(since, until)
    const reached = collectExpiredKeys(this.#format1ExpiringAfter(from), keys, since, until)
    return {
      keys,
      until: collectExpiredKeys(
        this.#replica.incarnations.expiringAfter(from),
        keys,
        since,
        reached,
      ),
    }
  }

  #format1ExpiringAfter(afterMs: number): Cursor<KeyDeadline> {
    return this.#format1ByDeadline.from(({ deadline }) => deadline - afterMs, { inclusive: false })
  }

  #refreshFormat1Deadline(key: string): void {
    const before = this.#format1ByKey.get(key)
    if (before !== undefined) {
      this.#format1ByKey.delete(key)
      this.#format1ByDeadline.delete(before)
    }
    const until = keyTtlOf(createCommittedView(this.#replica), key)?.until ?? 0
    if (until === 0) return
    const entry = { key, deadline: until }
    this.#format1ByKey.set(key, entry)
    this.#format1ByDeadline.insert(entry)
  }
}

/**
 * Collects into `keys` the keys with a deadline between `since` and `until`, up to the batch limit.
 * Returns the time up to which the collection is complete.
 */
function collectExpiredKeys(
  deadlines: Iterable<KeyDeadline>,
  keys: Set<string>,
  since: number,
  until: number,
): number {
  let last = since
  let count = 0
  for (const { key, deadline } of deadlines) {
    if (deadline > Math.max(since, until)) break
    if (since < until && count >= KEYS_PER_BATCH && deadline > last) return last
    keys.add(key)
    count++
    last = deadline
  }
  return until
}
