/**
 * Purges expired items. An item is hidden as soon as it expires. It is purged only after its expiry
 * plus the allowed clock skew plus a grace period (a minute for a fixed TTL), and never while the
 * clock is in doubt (R12 deferred-purge). A purge is not replicated and has no dot, because every
 * replica applies the same rule. Digests exclude expired items, so replicas that purge at different
 * times still compare equal.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { gcIntervalMs } from '../contract/pacing.ts'
import type { CoreSettings } from '../contract/settings.ts'
import { collectExpiredKeysBetween } from '../map/change-log/missed-changes.ts'
import type { Item } from '../items/item.ts'
import { rangeBoundAtTime, itemToBound, compareBounds } from '../items/range-bound.ts'
import type { RangeBound } from '../items/range-bound.ts'
import type { Replica } from '../map/replica.ts'

/** Maximum items per purge pass. A pass blocks the event loop for a few milliseconds. */
const ITEMS_PER_PASS = 250
/**
 * The pause before the next purge pass if a pass reached `ITEMS_PER_PASS`, in milliseconds. It is
 * short, so that purging keeps up with the maximum write rate: over 20,000 items per second.
 */
const PAUSE_MS = 5
/** The position before all items that have an expiry. `RangeBound` explains partition 1. */
const EXPIRY_INDEX_START = rangeBoundAtTime(1, 0)
/**
 * The longest grace period (`expiry.grace`) for items with a fixed TTL (E18 fixed-ttl). Do not
 * lower it: a digest rounds the time down to the minute, so it includes an item for up to 60 s
 * after its expiry. Purging the item within that time would make digests differ.
 */
const FIXED_TTL_GRACE_MS = 60_000

interface Dependencies {
  /**
   * Whether an expired item must not be purged yet. In data format 1, a key's TTL is a separate
   * item that hides the key's data once expired. That item must stay until the data is deleted, or
   * the data would reappear (`writes/compaction-scheduler.ts`).
   */
  mustKeepItem(item: Item, dueAt: number): boolean
  onKeysChanged(keys: Set<string>): void
  /**
   * Whether purges must be logged, so that they can be undone. True while no peer has confirmed the
   * local clock: a clock that runs ahead purges items too early, and they must then be fetched from
   * peers again (E19 tentative-removal).
   */
  arePurgesTentative(): boolean
}

export class ExpiryPurger {
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #replica: Replica
  readonly #settings: CoreSettings['expiry']
  /**
   * A cursor into the items, sorted by expiry time. Watchers have been told that the items before
   * the cursor have expired, but not yet the items after it.
   */
  #notifiedBefore: RangeBound
  #nextPurgeAt: number
  /**
   * Where the next purge pass resumes its scan. It also moves past items that cannot be purged yet,
   * or every pass would stall on the same items. The next scan from the start retries them.
   */
  #purgeCursor = EXPIRY_INDEX_START
  /** Monotonic time of the latest purge. */
  #purgedAt = -Infinity

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
    this.#replica = engine.replica
    this.#settings = engine.settings.expiry
    const now = engine.now()
    this.#notifiedBefore = expiryIndexPositionAfter(now.wall)
    this.#nextPurgeAt = now.mono + this.#settings.purgeInterval
  }

  /** Monotonic time when the next item expires or the next purge is due. */
  nextWakeupAt(now: Now): number {
    if (this.#hasClockGoneBack(now)) return now.mono
    // If no item has an expiry, no wakeup is needed. The default map keeps its purge timer anyway.
    // Named maps (those with `hasHardLimits`) do not, because a daemon may have a thousand of them.
    if (!this.#replica.expires)
      return this.#replica.memory.hasHardLimits ? Infinity : this.#nextPurgeAt
    const [next] = this.#replica.fromBound(this.#notifiedBefore)
    const expiresIn = next === undefined ? Infinity : Math.max(next.expiry - now.wall, 0)
    return Math.min(now.mono + expiresIn, this.#nextPurgeAt)
  }

  /** The position in expiry order up to which watchers have been notified of expiries. */
  get expiryNotificationCursor(): RangeBound {
    return this.#notifiedBefore
  }

  /** Watchers have been notified of all expiries up to this time, in wall-clock milliseconds. */
  get expiriesNotifiedUntil(): number {
    return this.#notifiedBefore.ms - 1
  }

  afterEvents(now: Now): void {
    const until = expiryIndexPositionAfter(now.wall)
    // Notify watchers of newly expired items. This runs on every event, so skip the scan if no item
    // has an expiry, or if the cursor is already at the current millisecond (`until`).
    if (!this.#replica.expires) this.#notifiedBefore = until
    else if (compareBounds(this.#notifiedBefore, until) !== 0) {
      const { keys, before } = collectExpiredKeysBetween(this.#replica, this.#notifiedBefore, until)
      this.#notifiedBefore = before
      if (keys.size > 0) this.#deps.onKeysChanged(keys)
    }
    if (now.mono < this.#nextPurgeAt) return
    this.#nextPurgeAt = now.mono + this.#settings.purgeInterval
    if (this.#engine.isClockInDoubt()) return
    if (this.#mayDeferPurge(now.mono)) return
    this.#purgedAt = now.mono
    const wall = this.#engine.clock.wallTimeForPurging(now)
    const purgeable = this.#listExpiredBefore(
      wall - this.#retentionAfterExpiryMs(this.#replica.hasFixed),
    )
    this.#purgeCursor = EXPIRY_INDEX_START
    const last = purgeable.at(-1)
    if (last === undefined) return
    const next = { ...itemToBound(last), counter: last.counter + 1 }
    const due = purgeable.filter((item) => {
      const dueAt = item.expiry + this.#retentionAfterExpiryMs(item.isFixed)
      return dueAt < wall && !this.#deps.mustKeepItem(item, dueAt)
    })
    const isTentative = this.#deps.arePurgesTentative()
    this.#engine.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        const stillStored = due.filter((item) => change.isStored(item))
        for (const item of stillStored) change.purgeExpiredItem(item)
        if (isTentative) change.tentative.logPurgedDots(stillStored, last.expiry)
      },
      done: (committed) => {
        if (!committed || purgeable.length < ITEMS_PER_PASS) return
        this.#nextPurgeAt = this.#engine.now().mono + PAUSE_MS
        this.#purgeCursor = next
      },
    })
  }

  /**
   * Whether to skip this purge. A daemon may serve a thousand maps to leaves, so to save commits,
   * such a map is purged only every `relaxedIntervalMs` until it is half full (N5 leaf-pacing).
   */
  #mayDeferPurge(mono: number): boolean {
    const { bytes, memory } = this.#replica
    const intervalMs = gcIntervalMs(this.#engine.options)
    if (intervalMs <= this.#settings.purgeInterval || this.#purgeCursor !== EXPIRY_INDEX_START)
      return false
    return mono < this.#purgedAt + intervalMs && bytes < memory.forecastCapacity / 2
  }

  /** How long an item is retained after its expiry. */
  #retentionAfterExpiryMs(hasFixedTtl: boolean): number {
    const { skew, grace } = this.#settings
    return skew + (hasFixedTtl ? Math.min(grace, FIXED_TTL_GRACE_MS) : grace)
  }

  /** Whether the clock was set back, so that expiries already reported are in the future again. */
  #hasClockGoneBack(now: Now): boolean {
    return compareBounds(this.#notifiedBefore, expiryIndexPositionAfter(now.wall)) > 0
  }

  #listExpiredBefore(wall: number): Item[] {
    const due: Item[] = []
    for (const item of this.#replica.fromBound(this.#purgeCursor)) {
      if (item.expiry >= wall || due.length >= ITEMS_PER_PASS) break
      due.push(item)
    }
    return due
  }
}

/** In the index by expiry time, the position just after all items that have expired at `wall`. */
function expiryIndexPositionAfter(wall: number): RangeBound {
  return rangeBoundAtTime(1, Math.floor(wall) + 1)
}
