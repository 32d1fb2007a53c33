/**
 * Schedules background compaction (`compaction.ts`). Two kinds of scan look for items to rewrite:
 *
 * - The periodic scan visits all items that have an expiry, about once an hour and soon after
 *   startup. It finds the tombstones of counter resets, whose effect must be made permanent before
 *   they expire.
 * - A key scan visits the elements of one key, soon after another daemon has changed the key's TTL.
 *   Those elements may still have the old expiry, which can be seconds away.
 *
 * Periodic scans are jittered, so that daemons do not all make the same writes at once.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { isSubkey, userKeyOf, parseSubkey, sumByTag } from '../keys/subkeys.ts'
import type { Command } from '../write/transaction.ts'
import { keyTtlOf } from '../keys/ttl-subkey.ts'
import { visibleKeyType, createCommittedView } from '../read/reading.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import { compactInternalKey } from './compaction.ts'
import { subkeysAfter } from '../keys/subkey-items.ts'
import {
  expiredTtlStillHidesData,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
} from '../format1/index.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../map/item.ts'
import { boundAt, itemToBound } from '../../map/replica.ts'
import type { Bound, Replica } from '../../map/replica.ts'
import type { Now } from '../../now.ts'
import type { Random } from '../../settings.ts'
import type { Part } from '../../life-cycle.ts'

const SCAN_INTERVAL_MS = 60 * 60_000
/** Items per scan step, and the pause between steps. */
const SCAN_ITEMS = 2_000
const SCAN_PAUSE_MS = 20
const TTL_WAIT_MS = 2_000
const DATE_EVERY_MS = 60_000
/**
 * Limits on the queue of counters whose increments have no timestamp yet, because the local clock
 * is not trusted. Further counters are not queued, which merely delays their compaction.
 */
const UNDATED_MAX = 65_536
const UNDATED_BYTES_MAX = 2 * 1024 * 1024

interface CompactorHost {
  replica: Replica
  random: Random
  /** The actor id suffix that identifies this daemon. */
  peer: string
  submit(command: Command<unknown>): void
}

/** The cursor of a scan over one key's elements, which looks for items to compact. */
interface TtlCheck {
  key: string
  /** The last internal key visited; the scan resumes after it. */
  last: string | undefined
  /** Monotonic time of the next step. */
  at: number
}

export class Compactor implements Part {
  readonly #host: CompactorHost
  /**
   * Monotonic time of the periodic scan's next step; undefined while the map has only plain
   * strings.
   */
  #scanAt: number | undefined
  /** The cursor of the periodic scan in progress. */
  #scanCursor: Bound | undefined
  /**
   * A FIFO queue of keys whose TTL a peer changed or that became empty, with the monotonic time at
   * which to scan each.
   */
  readonly #ttlChecks = new Map<string, number>()
  #currentCheck: TtlCheck | undefined
  readonly #pendingSweeps = new Set<string>()
  /** Counters that this daemon incremented before its clock was trusted; undefined once it is. */
  #undated: Set<string> | undefined = new Set()
  #undatedBytes = 0
  #dateAt: number

  constructor(host: CompactorHost, { mono }: Now) {
    this.#host = host
    this.#dateAt = mono
    // A key's TTL may have been extended just before the restart. Scan soon, so that its elements
    // get the new expiry before the old one passes.
    if (host.replica.hasKinds) this.#scanAt = mono + this.#addJitter(TTL_WAIT_MS)
  }

  nextWakeupAt(): number {
    const [next = Infinity] = this.#ttlChecks.values()
    const dateAt = this.#undated === undefined || this.#undated.size === 0 ? Infinity : this.#dateAt
    return Math.min(this.#scanAt ?? Infinity, this.#currentCheck?.at ?? next, dateAt)
  }

  onCommitted(change: Change, { mono }: Now): void {
    if (!change.subkeys.hasKinds) return
    this.#scanAt ??= mono + this.#addJitter(SCAN_INTERVAL_MS)
    for (const { key: name } of change.removed) {
      if (isSubkey(name)) this.#checkIfOnlyTtlIsLeft(userKeyOf(name), mono)
    }
    for (const item of change.added) {
      const name = item.key
      if (this.#isOwn(item)) {
        if (item.hasCounts) this.#trackUndatedIncrement(name)
        continue
      }
      const subkey = isSubkey(name) ? parseSubkey(name) : undefined
      if (subkey?.tag === 't') this.#enqueueTtlCheck(subkey.key, mono)
    }
  }

  /**
   * Queues a scan of a key's elements. An already queued key keeps its due time, so that it does
   * not delay the keys behind it.
   */
  #enqueueTtlCheck(key: string, mono: number): void {
    if (!this.#ttlChecks.has(key)) this.#ttlChecks.set(key, mono + TTL_WAIT_MS)
  }

  /**
   * Queues a scan of a key that has no elements left but still has a TTL, so that the TTL can be
   * removed. Only data format 1 stores a TTL in this way, as a subkey beside the elements.
   */
  #checkIfOnlyTtlIsLeft(key: string, mono: number): void {
    const counts = this.#host.replica.subkeyCounts.of(key)
    if (counts !== undefined && counts.t > 0 && sumByTag(counts) === 0)
      this.#enqueueTtlCheck(key, mono)
  }

  afterEvents(now: Now): void {
    // Fast path: this method runs on every event.
    if (now.mono < this.nextWakeupAt()) return
    const names = this.#checkTtls(now)
    if (names.length > 0) this.#host.submit(makeCompactCommand(names))
    this.#timestampUndatedIncrements(now)
    if (this.#scanAt === undefined || now.mono < this.#scanAt) return
    const others = this.#scanStep(now)
    if (others.length > 0) this.#host.submit(makeCompactCommand(others))
    this.#scanAt =
      now.mono +
      (this.#scanCursor === undefined ? this.#addJitter(SCAN_INTERVAL_MS) : SCAN_PAUSE_MS)
  }

  /**
   * Visits the next batch of elements of the queued keys, and returns the internal keys that may
   * need compaction. Also schedules the removal of a TTL subkey that an empty key has left behind.
   */
  #checkTtls({ mono, wall }: Now): string[] {
    const names: string[] = []
    const view = createCommittedView(this.#host.replica)
    let left = SCAN_ITEMS
    for (;;) {
      const checked = (this.#currentCheck ??= this.#dequeueTtlCheck(mono))
      if (checked === undefined || checked.at > mono) return names
      for (const name of subkeysAfter(view, checked.key, checked.last)) {
        if (left-- === 0) {
          checked.at = mono + SCAN_PAUSE_MS
          return names
        }
        const items = view.siblings(name)
        if (items.some((item) => item.hasCounts || this.#isOwn(item))) names.push(name)
        checked.last = name
      }
      this.#currentCheck = undefined
      const { key } = checked
      if (this.#hasOnlyTtl(key, wall)) this.#host.submit((txn) => removeOrphanTtl(txn, key))
    }
  }

  /**
   * Whether concurrent removals have emptied the key, and left a TTL subkey that has no deadline.
   */
  #hasOnlyTtl(key: string, wall: number): boolean {
    const view = createCommittedView(this.#host.replica)
    return keyTtlOf(view, key)?.until === 0 && visibleKeyType(view, key, wall) === undefined
  }

  #dequeueTtlCheck(mono: number): TtlCheck | undefined {
    for (const [key, at] of this.#ttlChecks) {
      if (at > mono) break
      this.#ttlChecks.delete(key)
      return { key, last: undefined, at }
    }
    return undefined
  }

  #trackUndatedIncrement(name: string): void {
    const undated = this.#undated
    if (undated === undefined || undated.has(name)) return
    if (undated.size >= UNDATED_MAX || this.#undatedBytes >= UNDATED_BYTES_MAX) return
    undated.add(name)
    this.#undatedBytes += name.length
  }

  /**
   * Increments get no timestamp while the local clock may be wrong. Once the clock is trusted, this
   * adds the missing timestamps, without which compaction cannot tell that increments are old
   * (K6 delayed-compaction).
   */
  #timestampUndatedIncrements({ mono }: Now): void {
    if (this.#undated === undefined || this.#undated.size === 0 || mono < this.#dateAt) return
    this.#dateAt = mono + this.#addJitter(DATE_EVERY_MS)
    let compact: Command<void> | undefined
    this.#host.submit((txn) => {
      if (compact === undefined && (txn.clockInDoubt || this.#undated === undefined)) return
      compact ??= makeCompactCommand([...(this.#undated ?? [])])
      this.#undated = undefined
      compact(txn)
    })
  }

  #isOwn({ actor }: Item): boolean {
    return peerHashOfActor(actor) === this.#host.peer
  }

  /**
   * Visits the next batch of items in expiry order, and returns the internal keys that may need
   * compaction.
   */
  #scanStep({ wall }: Now): string[] {
    const names = new Set<string>()
    let left = SCAN_ITEMS
    for (const item of this.#host.replica.fromBound(
      this.#scanCursor ?? boundAt(1, Math.floor(wall)),
    )) {
      if (left-- === 0) {
        this.#scanCursor = itemToBound(item)
        return [...names]
      }
      if (item.hasCounts || this.#expiresBeforeKey(item)) names.add(item.key)
    }
    this.#scanCursor = undefined
    return [...names]
  }

  /** Whether this daemon wrote the item, and the item would expire before its key does. */
  #expiresBeforeKey(item: Item): boolean {
    if (!this.#isOwn(item) || parseSubkey(item.key)?.tag === 't') return false
    const keyTtl = keyTtlOf(createCommittedView(this.#host.replica), userKeyOf(item.key))
    return keyTtl !== undefined && (keyTtl.until === 0 || item.expiry < keyTtl.until)
  }

  /**
   * Whether purging an expired item would make old values of its key visible again. That can happen
   * in data format 1, where a key's TTL is an item of its own. If so, schedules a write that
   * replaces the TTL item or deletes those values.
   */
  keeps(item: Item, { wall }: Now): boolean {
    const subkey = isSubkey(item.key) ? parseSubkey(item.key) : undefined
    if (subkey?.tag !== 't') return false
    const { key } = subkey
    if (!expiredTtlStillHidesData(createCommittedView(this.#host.replica), key, item, wall))
      return false
    if (!this.#pendingSweeps.has(key)) {
      this.#pendingSweeps.add(key)
      this.#host.submit((txn) => {
        cleanUpExpiredKeyTtl(txn, key, item)
        this.#pendingSweeps.delete(key)
      })
    }
    return true
  }

  #addJitter(ms: number): number {
    return ms * (0.5 + this.#host.random.float())
  }
}

function makeCompactCommand(names: readonly string[]): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < names.length; at++) {
      txn.step.yieldIfFull()
      compactInternalKey(txn, names[at]!)
    }
  }
}
