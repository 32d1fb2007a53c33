/**
 * Purges expired items. An item is hidden as soon as it expires. It is purged only after its expiry
 * plus the allowed clock skew plus a grace period (a minute for a fixed TTL), and never while the
 * clock is in doubt (R12 deferred-purge). A purge is not replicated and has no dot, because every
 * replica applies the same rule. Digests exclude expired items, so replicas that purge at different
 * times still compare equal.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { boundAt, itemToBound, compareBounds } from './replica.ts'
import type { Bound, Replica } from './replica.ts'
import type { Item } from './item.ts'
import type { Now } from '../now.ts'
import type { CoreSettings } from '../settings.ts'
import type { Work } from '../work.ts'
import type { Part } from '../life-cycle.ts'

/** Maximum items per purge pass. A pass blocks the event loop for a few milliseconds. */
const PURGED_MAX = 250
/**
 * Pause after a pass that reached `PURGED_MAX`, in milliseconds. This allows more than 20,000
 * purges a second, which keeps up with the maximum write rate, so expired items do not pile up.
 */
const PAUSE_MS = 5
/** In the replica's index by expiry time, the position just before the earliest item. */
const FIRST = boundAt(1, 0)
/**
 * The grace period before purging an item whose TTL can never be extended (E18 fixed-ttl). Digests
 * leave out expired items only by whole minutes, so an expired item must stay for a minute.
 */
const FIXED_GRACE_MS = 60_000
/** Maximum number of expired keys that one call of `advanceExpiryCursor` collects for watchers. */
const EXPIRIES_PER_STEP = 10_000

interface PurgeHost {
  mono(): number
  clockInDoubt(): boolean
  /** The purge interval while the map has free memory. */
  everyMs(): number
  submit(work: Work): void
  /**
   * Whether an expired item must not be purged yet. In data format 1, a key's TTL is a separate
   * item that hides the key's data once expired. That item must stay until the data is deleted, or
   * the data would reappear (`data-types/compaction/compactor.ts`).
   */
  keeps(item: Item): boolean
  changed(keys: Set<string>): void
  /**
   * Whether purges must be logged so that they can be revoked, because no peer has confirmed the
   * local clock (E19 tentative-removal).
   */
  isTentative(): boolean
  /** The wall-clock time against which expiries are compared. */
  purgeTime(now: Now): number
}

export class Purge implements Part {
  readonly #host: PurgeHost
  readonly #replica: Replica
  readonly #settings: CoreSettings['expiry']
  /** A position in expiry order. Watchers have been notified of exactly the expiries before it. */
  #notifiedBefore: Bound
  #nextPurgeAt: number
  /**
   * Where the next purge pass resumes its scan of expired items. The cursor also moves past items
   * that cannot be purged yet, so the scan terminates. They are retried after the purge interval.
   */
  #purgeFrom = FIRST
  /** Monotonic time of the latest purge. */
  #purgedAt = -Infinity

  constructor(replica: Replica, settings: CoreSettings['expiry'], now: Now, host: PurgeHost) {
    this.#host = host
    this.#replica = replica
    this.#settings = settings
    this.#notifiedBefore = boundAfterExpiry(now.wall)
    this.#nextPurgeAt = now.mono + settings.purgeInterval
  }

  /** Monotonic time when the next item expires or the next purge is due. */
  nextWakeupAt(now: Now): number {
    if (this.#clockWentBack(now)) return now.mono
    // An idle named map needs no timer: there may be a thousand of them.
    if (!this.#replica.expires)
      return this.#replica.memory.isConfined ? Infinity : this.#nextPurgeAt
    const [next] = this.#replica.fromBound(this.#notifiedBefore)
    const expiresIn = next === undefined ? Infinity : Math.max(next.expiry - now.wall, 0)
    return Math.min(now.mono + expiresIn, this.#nextPurgeAt)
  }

  /** The position in expiry order up to which watchers have been notified of expiries. */
  get expiryCursor(): Bound {
    return this.#notifiedBefore
  }

  /** Watchers have been notified of all expiries up to this time, in wall-clock milliseconds. */
  get expiriesNotifiedUntil(): number {
    return this.#notifiedBefore.ms - 1
  }

  afterEvents(now: Now): void {
    const host = this.#host
    const until = boundAfterExpiry(now.wall)
    // Skip the scan within the same millisecond: this method runs on every event.
    if (!this.#replica.expires) this.#notifiedBefore = until
    else if (compareBounds(this.#notifiedBefore, until) !== 0) {
      const { keys, before } = advanceExpiryCursor(this.#replica, this.#notifiedBefore, until)
      this.#notifiedBefore = before
      if (keys.size > 0) host.changed(keys)
    }
    if (now.mono < this.#nextPurgeAt) return
    this.#nextPurgeAt = now.mono + this.#settings.purgeInterval
    if (host.clockInDoubt()) return
    if (this.#mayDeferPurge(now.mono)) return
    this.#purgedAt = now.mono
    const wall = host.purgeTime(now)
    const purgeable = this.#listExpiredBefore(wall - this.#retentionMs(this.#replica.hasFixed))
    this.#purgeFrom = FIRST
    const last = purgeable.at(-1)
    if (last === undefined) return
    const next = { ...itemToBound(last), counter: last.counter + 1 }
    const isDue = ({ expiry, isFixed }: Item): boolean => expiry + this.#retentionMs(isFixed) < wall
    const due = purgeable.filter((item) => isDue(item) && !host.keeps(item))
    const isTentative = host.isTentative()
    host.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        const held = due.filter((item) => change.held(item.actor, item.counter) === item)
        for (const item of held) change.purge(item)
        if (isTentative) change.tentative.add(held, last.expiry)
      },
      done: (committed) => {
        if (!committed || purgeable.length < PURGED_MAX) return
        this.#nextPurgeAt = host.mono() + PAUSE_MS
        this.#purgeFrom = next
      },
    })
  }

  /**
   * Whether the purge can be postponed. A daemon may serve a thousand maps to leaf devices. To save
   * commits, such a map is purged less often while it is under half full (N5 leaf-pacing).
   */
  #mayDeferPurge(mono: number): boolean {
    const { bytes, memory } = this.#replica
    const everyMs = this.#host.everyMs()
    if (everyMs <= this.#settings.purgeInterval || this.#purgeFrom !== FIRST) return false
    return mono < this.#purgedAt + everyMs && bytes < memory.capacity / 2
  }

  /** How long an item is retained after its expiry. */
  #retentionMs(isFixed: boolean): number {
    const { skew, grace } = this.#settings
    return skew + (isFixed ? Math.min(grace, FIXED_GRACE_MS) : grace)
  }

  /**
   * Whether the clock was set back to before the time up to which watchers were told of expiries.
   */
  #clockWentBack(now: Now): boolean {
    return compareBounds(this.#notifiedBefore, boundAfterExpiry(now.wall)) > 0
  }

  #listExpiredBefore(wall: number): Item[] {
    const due: Item[] = []
    for (const item of this.#replica.fromBound(this.#purgeFrom)) {
      if (item.expiry >= wall || due.length >= PURGED_MAX) break
      due.push(item)
    }
    return due
  }
}

/**
 * Moves the watchers' expiry cursor from `notified` towards `until`, by a limited number of keys.
 * Returns the keys with an item that expired in between, and the new cursor. If the clock was set
 * back, the cursor moves backwards, latest expiry first, and the keys are those whose items are
 * visible again.
 */
export function advanceExpiryCursor(
  replica: Replica,
  notified: Bound,
  until: Bound,
): { keys: Set<string>; before: Bound } {
  const keys = new Set<string>()
  if (compareBounds(notified, until) > 0) {
    const end = replica.rank(notified)
    const first = replica.rank(until)
    const from = Math.max(first, end - EXPIRIES_PER_STEP)
    for (let rank = from; rank < end; rank++) keys.add(replica.atRank(rank)!.key)
    return { keys, before: from > first ? itemToBound(replica.atRank(from)!) : until }
  }
  for (const item of replica.fromBound(notified)) {
    if (item.expiry > until.ms) break
    const bound = itemToBound(item)
    if (compareBounds(bound, until) >= 0) break
    keys.add(item.key)
    // Resume at the next item, not the next millisecond: any number of items can share an expiry.
    if (keys.size >= EXPIRIES_PER_STEP)
      return { keys, before: { ...bound, counter: item.counter + 1 } }
  }
  return { keys, before: until }
}

/** In the index by expiry time, the position just after all items that have expired at `wall`. */
function boundAfterExpiry(wall: number): Bound {
  return boundAt(1, Math.floor(wall) + 1)
}
