/**
 * Expiry. An item is hidden at the moment when it expires. It is purged only at its expiry + the allowed skew of clocks + a
 * grace (a minute for a fixed TTL), and not while the clock is in doubt (R12). A purge takes no dot: every replica purges by the same rule. Digests
 * leave expired items out, so replicas that purge at different moments do not differ.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { boundAt, boundOf, compareBounds } from './replica.ts'
import type { Bound, Replica } from './replica.ts'
import type { Item } from './item.ts'
import type { Now } from '../now.ts'
import type { CoreSettings } from '../settings.ts'
import type { Work } from '../work.ts'

/** Items that one pass purges. This takes some milliseconds, in which nothing else is done. */
const PURGED_MAX = 250
/**
 * Pause after a pass that left something, milliseconds. Together this is more than 20,000 items a second, as many as can be
 * written in that time. Otherwise expired items would pile up.
 */
const PAUSE_MS = 5
/** The place before every item that expires. */
const FIRST = boundAt(1, 0)
/** The grace of a fixed TTL (E18). Digests compare what expires after the current minute. */
const FIXED_GRACE_MS = 60_000
/** Expiries that one step reports to watchers. */
const EXPIRIES_PER_STEP = 10_000

interface PurgeHost {
  mono(): number
  submit(work: Work): void
  /** Whether the item must stay for now, because it hides others (`data-types/compaction/compactor.ts`). */
  keeps(item: Item): boolean
  changed(keys: Set<string>): void
  /** Whether a removal by this clock is tentative (E19). */
  isTentative(): boolean
  /** The wall-clock time by which items are due. */
  purgeTime(now: Now): number
}

export class Purge {
  readonly #replica: Replica
  readonly #settings: CoreSettings['expiry']
  /** Watchers know the expiry of every item before this place, and of no other. */
  #notifiedBefore: Bound
  #nextPurgeAt: number
  /**
   * Where the next pass begins. A pass continues after the one before, also after items that must stay. So a round reaches
   * every item once and ends, and those that stay are asked for again after the usual interval.
   */
  #purgeFrom = FIRST
  /** The time between two purges while there is room, and the monotonic time of the latest. */
  readonly #everyMs: () => number
  #purgedAt = -Infinity

  constructor(
    replica: Replica,
    settings: CoreSettings['expiry'],
    now: Now,
    everyMs = (): number => 0,
  ) {
    this.#everyMs = everyMs
    this.#replica = replica
    this.#settings = settings
    this.#notifiedBefore = afterExpiry(now.wall)
    this.#nextPurgeAt = now.mono + settings.purgeInterval
  }

  /** Monotonic time when the next item expires or the next purge is due. */
  deadline(now: Now): number {
    if (this.#clockWentBack(now)) return now.mono
    // An idle named map needs no timer: there may be a thousand of them.
    if (!this.#replica.expires)
      return this.#replica.memory.isConfined ? Infinity : this.#nextPurgeAt
    const [next] = this.#replica.fromBound(this.#notifiedBefore)
    const expiresIn = next === undefined ? Infinity : Math.max(next.expiry - now.wall, 0)
    return Math.min(now.mono + expiresIn, this.#nextPurgeAt)
  }

  /** The position of watchers: see `expirySince`. */
  get notifiedBefore(): Bound {
    return this.#notifiedBefore
  }

  /** Watchers know of all expiries up to this moment, wall-clock milliseconds. */
  get notifiedUntil(): number {
    return this.#notifiedBefore.ms - 1
  }

  run(now: Now, clockInDoubt: boolean, host: PurgeHost): void {
    const until = afterExpiry(now.wall)
    // This runs with every event, and many happen in one millisecond.
    if (!this.#replica.expires) this.#notifiedBefore = until
    else if (compareBounds(this.#notifiedBefore, until) !== 0) {
      const { keys, before } = expirySince(this.#replica, this.#notifiedBefore, until)
      this.#notifiedBefore = before
      if (keys.size > 0) host.changed(keys)
    }
    if (now.mono < this.#nextPurgeAt) return
    this.#nextPurgeAt = now.mono + this.#settings.purgeInterval
    if (clockInDoubt) return
    if (this.#mayWait(now.mono)) return
    this.#purgedAt = now.mono
    const wall = host.purgeTime(now)
    const purgeable = this.#dueBefore(wall - this.#keptMs(this.#replica.hasFixed))
    this.#purgeFrom = FIRST
    const last = purgeable.at(-1)
    if (last === undefined) return
    const next = { ...boundOf(last), counter: last.counter + 1 }
    const isDue = ({ expiry, isFixed }: Item): boolean => expiry + this.#keptMs(isFixed) < wall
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

  /** A map with leaves saves commits while it is less than half full (N5). */
  #mayWait(mono: number): boolean {
    const { bytes, memory } = this.#replica
    const everyMs = this.#everyMs()
    if (everyMs <= this.#settings.purgeInterval || this.#purgeFrom !== FIRST) return false
    return mono < this.#purgedAt + everyMs && bytes < memory.capacity / 2
  }

  /** How long an item stays after its expiry. */
  #keptMs(isFixed: boolean): number {
    const { skew, grace } = this.#settings
    return skew + (isFixed ? Math.min(grace, FIXED_GRACE_MS) : grace)
  }

  /** Whether an expiry was reported that has not happened, because the clock was set back since. */
  #clockWentBack(now: Now): boolean {
    return compareBounds(this.#notifiedBefore, afterExpiry(now.wall)) > 0
  }

  #dueBefore(wall: number): Item[] {
    const due: Item[] = []
    for (const item of this.#replica.fromBound(this.#purgeFrom)) {
      if (item.expiry >= wall || due.length >= PURGED_MAX) break
      due.push(item)
    }
    return due
  }
}

/**
 * Watchers know the expiry of every item before the place `notified`, and of no other. They must be brought up to `until`.
 * Returns a limited number of keys, and the place up to which they bring the watchers: keys with an item that has expired,
 * or, if the clock was set back, with one that is there again, the last to expire first.
 */
export function expirySince(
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
    return { keys, before: from > first ? boundOf(replica.atRank(from)!) : until }
  }
  for (const item of replica.fromBound(notified)) {
    if (item.expiry > until.ms) break
    const bound = boundOf(item)
    if (compareBounds(bound, until) >= 0) break
    keys.add(item.key)
    // Continue with the next item, not the next millisecond: any number of items may expire at one moment.
    if (keys.size >= EXPIRIES_PER_STEP)
      return { keys, before: { ...bound, counter: item.counter + 1 } }
  }
  return { keys, before: until }
}

/** The place after everything that has expired at `wall`. */
function afterExpiry(wall: number): Bound {
  return boundAt(1, Math.floor(wall) + 1)
}
