/**
 * Schedules background compaction (`compaction.ts`). Two kinds of scan look for items to rewrite:
 *
 * - The periodic scan visits all items that have an expiry, about once an hour and soon after
 *   startup. It finds the tombstones of counter resets. Before such a tombstone expires, the reset
 *   must be copied into the counter's items, or the cancelled increments would count again.
 * - A key scan visits the elements of one key, soon after another daemon has changed the key's TTL.
 *   In data format 1, each element has its own expiry, derived from the key's TTL. If the TTL was
 *   extended, the elements must be rewritten before their old expiry, which can be seconds away.
 *
 * Periodic scans are jittered, so that daemons do not all make the same writes at once.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import {
  shouldCleanUpExpiredKeyTtl,
  removeOrphanTtl,
  cleanUpExpiredKeyTtl,
} from '../data-types/old-ttl/removal.ts'
import { iterateKeyAndSubkeys } from '../data-types/keys/subkey-items.ts'
import { isSubkey, userKeyOf, parseSubkey, sumOverTypes } from '../data-types/keys/subkeys.ts'
import { keyTtlOf } from '../data-types/old-ttl/reading.ts'
import { visibleKeyType, createCommittedView } from '../data-types/read/reading.ts'
import { compactInternalKey, EXTENSION_LEAD_MS } from '../data-types/write/compaction.ts'
import type { Command } from '../data-types/write/transaction.ts'
import { peerHashOfActor } from '../dots/dot.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../items/item.ts'
import { rangeBoundAtTime, itemToBound } from '../items/range-bound.ts'
import type { RangeBound } from '../items/range-bound.ts'
import type { LocalWrites } from './local-writes.ts'

const SCAN_INTERVAL_MS = 60 * 60_000
const WAITING_SCAN_INTERVAL_MS = EXTENSION_LEAD_MS / 2
/** Items per scan step, and the pause between steps. */
const SCAN_ITEMS = 2_000
const SCAN_PAUSE_MS = 20
const SCAN_DELAY_MS = 2_000
const TIMESTAMP_RETRY_MS = 60_000
/**
 * Limits on `#countersToTimestamp`. A counter that does not fit is left out, which merely delays
 * its compaction.
 */
const TIMESTAMP_QUEUE_KEYS_MAX = 65_536
const TIMESTAMP_QUEUE_BYTES_MAX = 2 * 1024 * 1024

/** The cursor of a scan over one key's elements, which looks for items to compact. */
interface KeyScan {
  key: string
  /** The last internal key visited; the scan resumes after it. */
  lastVisited: string | undefined
  /** Monotonic time of the next step. */
  dueAt: number
}

export class CompactionScheduler {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  /**
   * Monotonic time of the periodic scan's next step. Undefined while the map has only plain
   * strings, which need no compaction.
   */
  #periodicScanAt: number | undefined
  /** The cursor of the periodic scan in progress. */
  #periodicScanCursor: RangeBound | undefined
  /** Whether a scan has run while extensions had to wait. Another then follows the wait. */
  #hasScannedInVain = false
  /**
   * A FIFO queue of keys to scan for outdated expiries or a leftover TTL, each with its monotonic
   * due time. A key is queued when a peer changes its TTL, or when it loses its last element.
   */
  readonly #keyScanQueue = new Map<string, number>()
  #currentKeyScan: KeyScan | undefined
  readonly #keysBeingCleanedUp = new Set<string>()
  /**
   * The internal keys of the counters that this daemon has incremented since startup. Until the
   * clock is trusted, increments lack the timestamp by which compaction tells their age. Then the
   * timestamps are added, and this field becomes undefined.
   */
  #countersToTimestamp: Set<string> | undefined = new Set()
  #countersToTimestampBytes = 0
  #nextTimestampingAt: number

  constructor(engine: EngineContext, writes: LocalWrites) {
    const { mono } = engine.now()
    this.#engine = engine
    this.#writes = writes
    this.#nextTimestampingAt = mono
    // In data format 1, extending a key's TTL requires a rewrite of its elements. The restart may
    // have interrupted that, so scan soon to finish it before the elements expire.
    if (engine.replica.hasKinds) this.#periodicScanAt = mono + this.#addJitter(SCAN_DELAY_MS)
  }

  nextWakeupAt(): number {
    const [keyScanAt = Infinity] = this.#keyScanQueue.values()
    const timestampingAt =
      this.#countersToTimestamp === undefined || this.#countersToTimestamp.size === 0
        ? Infinity
        : this.#nextTimestampingAt
    return Math.min(
      this.#periodicScanAt ?? Infinity,
      this.#currentKeyScan?.dueAt ?? keyScanAt,
      timestampingAt,
    )
  }

  onCommitted(change: Change, { mono }: Now): void {
    if (!change.subkeys.hasNonStringItems) return
    this.#periodicScanAt ??= mono + this.#addJitter(SCAN_INTERVAL_MS)
    for (const { key: name } of change.removed) {
      if (isSubkey(name)) this.#enqueueScanIfKeyIsEmpty(userKeyOf(name), mono)
    }
    for (const item of change.added) {
      const name = item.key
      if (this.#isWrittenByThisDaemon(item)) {
        if (item.hasCounts) this.#trackCounterWithoutTimestamp(name)
        continue
      }
      const subkey = isSubkey(name) ? parseSubkey(name) : undefined
      if (subkey?.tag === 't') this.#enqueueKeyScan(subkey.key, mono)
    }
  }

  /**
   * Queues a scan of a key's elements. If the key is already queued, its due time stays unchanged,
   * because the FIFO queue must remain sorted by due time.
   */
  #enqueueKeyScan(key: string, mono: number): void {
    if (!this.#keyScanQueue.has(key)) this.#keyScanQueue.set(key, mono + SCAN_DELAY_MS)
  }

  /**
   * Queues a scan of a key that has no elements left but still has a TTL, so that the TTL can be
   * removed. Only data format 1 stores a TTL in this way, as a subkey beside the elements.
   */
  #enqueueScanIfKeyIsEmpty(key: string, mono: number): void {
    const counts = this.#engine.replica.subkeyCounts.of(key)
    if (counts !== undefined && counts.t > 0 && sumOverTypes(counts) === 0)
      this.#enqueueKeyScan(key, mono)
  }

  /** Whether extensions of data format 1 may wait for the end of a catch-up, or for a trusted clock (`compaction.ts`). */
  get #mayExtensionsWait(): boolean {
    const { hasFormat1Ttls, watermarks } = this.#engine.replica
    return hasFormat1Ttls && (!watermarks.isOrderGuaranteed || this.#engine.isClockInDoubt())
  }

  afterEvents(now: Now): void {
    const mayWait = this.#mayExtensionsWait
    if (mayWait && this.#periodicScanAt !== undefined)
      this.#periodicScanAt = Math.min(this.#periodicScanAt, now.mono + WAITING_SCAN_INTERVAL_MS)
    else if (this.#hasScannedInVain && this.#periodicScanCursor === undefined) {
      this.#periodicScanAt = now.mono
      this.#hasScannedInVain = false
    }
    // Fast path: this method runs on every event.
    if (now.mono < this.nextWakeupAt()) return
    this.#hasScannedInVain ||= mayWait
    const fromKeyScans = this.#findQueuedKeysToCompact(now)
    if (fromKeyScans.length > 0)
      this.#writes.submitMaintenanceWrite(makeCompactCommand(fromKeyScans))
    this.#backfillCounterTimestamps(now)
    if (this.#periodicScanAt === undefined || now.mono < this.#periodicScanAt) return
    const fromPeriodicScan = this.#findExpiringKeysToCompact(now)
    if (fromPeriodicScan.length > 0)
      this.#writes.submitMaintenanceWrite(makeCompactCommand(fromPeriodicScan))
    const intervalMs = mayWait ? WAITING_SCAN_INTERVAL_MS : SCAN_INTERVAL_MS
    this.#periodicScanAt =
      now.mono +
      (this.#periodicScanCursor === undefined ? this.#addJitter(intervalMs) : SCAN_PAUSE_MS)
  }

  /**
   * Visits the next batch of elements of the queued keys, and returns the internal keys that may
   * need compaction. Also schedules the removal of a TTL subkey that an empty key has left behind.
   */
  #findQueuedKeysToCompact({ mono, wall }: Now): string[] {
    const internalKeys: string[] = []
    const view = createCommittedView(this.#engine.replica)
    let left = SCAN_ITEMS
    for (;;) {
      const scan = (this.#currentKeyScan ??= this.#dequeueKeyScan(mono))
      if (scan === undefined || scan.dueAt > mono) return internalKeys
      for (const internalKey of iterateKeyAndSubkeys(view, scan.key, scan.lastVisited)) {
        if (left-- === 0) {
          scan.dueAt = mono + SCAN_PAUSE_MS
          return internalKeys
        }
        const items = view.siblings(internalKey)
        if (items.some((item) => item.hasCounts || this.#isWrittenByThisDaemon(item)))
          internalKeys.push(internalKey)
        scan.lastVisited = internalKey
      }
      this.#currentKeyScan = undefined
      const { key } = scan
      if (this.#isEmptyKeyWithLeftoverTtl(key, wall))
        this.#writes.submitMaintenanceWrite((txn) => removeOrphanTtl(txn, key))
    }
  }

  /**
   * Whether concurrent removals have emptied the key but left its TTL item (data format 1), and
   * that TTL says "never expire", as after PERSIST.
   */
  #isEmptyKeyWithLeftoverTtl(key: string, wall: number): boolean {
    const view = createCommittedView(this.#engine.replica)
    return keyTtlOf(view, key)?.until === 0 && visibleKeyType(view, key, wall) === undefined
  }

  #dequeueKeyScan(mono: number): KeyScan | undefined {
    for (const [key, dueAt] of this.#keyScanQueue) {
      if (dueAt > mono) break
      this.#keyScanQueue.delete(key)
      return { key, lastVisited: undefined, dueAt }
    }
    return undefined
  }

  #trackCounterWithoutTimestamp(internalKey: string): void {
    const queue = this.#countersToTimestamp
    if (queue === undefined || queue.has(internalKey)) return
    if (
      queue.size >= TIMESTAMP_QUEUE_KEYS_MAX ||
      this.#countersToTimestampBytes >= TIMESTAMP_QUEUE_BYTES_MAX
    )
      return
    queue.add(internalKey)
    this.#countersToTimestampBytes += internalKey.length
  }

  /**
   * Increments get no timestamp while the local clock may be wrong. Once the clock is trusted, this
   * adds the missing timestamps, without which compaction cannot tell that increments are old
   * (K6 delayed-compaction).
   */
  #backfillCounterTimestamps({ mono }: Now): void {
    if (
      this.#countersToTimestamp === undefined ||
      this.#countersToTimestamp.size === 0 ||
      mono < this.#nextTimestampingAt
    )
      return
    this.#nextTimestampingAt = mono + this.#addJitter(TIMESTAMP_RETRY_MS)
    let compact: Command<void> | undefined
    this.#writes.submitMaintenanceWrite((txn) => {
      if (compact === undefined && (txn.clockInDoubt || this.#countersToTimestamp === undefined))
        return
      compact ??= makeCompactCommand([...(this.#countersToTimestamp ?? [])])
      this.#countersToTimestamp = undefined
      compact(txn)
    })
  }

  #isWrittenByThisDaemon({ actor }: Item): boolean {
    return peerHashOfActor(actor) === this.#engine.peerHash
  }

  /**
   * Visits the next batch of items in expiry order, and returns the internal keys that may need
   * compaction.
   */
  #findExpiringKeysToCompact({ wall }: Now): string[] {
    const internalKeys = new Set<string>()
    let left = SCAN_ITEMS
    for (const item of this.#engine.replica.fromBound(
      this.#periodicScanCursor ?? rangeBoundAtTime(1, Math.floor(wall)),
    )) {
      if (left-- === 0) {
        this.#periodicScanCursor = itemToBound(item)
        return [...internalKeys]
      }
      if (item.hasCounts || this.#ownItemExpiresBeforeKey(item)) internalKeys.add(item.key)
    }
    this.#periodicScanCursor = undefined
    return [...internalKeys]
  }

  /**
   * Whether this daemon must extend the expiry of an item that it wrote. In data format 1 each item
   * has its own expiry, which can fall behind when the key's TTL is extended.
   */
  #ownItemExpiresBeforeKey(item: Item): boolean {
    if (!this.#isWrittenByThisDaemon(item) || parseSubkey(item.key)?.tag === 't') return false
    const keyTtl = keyTtlOf(createCommittedView(this.#engine.replica), userKeyOf(item.key))
    return keyTtl !== undefined && (keyTtl.until === 0 || item.expiry < keyTtl.until)
  }

  /**
   * In data format 1, an expired key's values are hidden by the item that stores its TTL. If
   * purging `item` would reveal them, returns true, and schedules `cleanUpExpiredKeyTtl` if that is safe.
   */
  shouldDeferPurge(item: Item, dueAt: number, { wall }: Now): boolean {
    const subkey = isSubkey(item.key) ? parseSubkey(item.key) : undefined
    if (subkey?.tag !== 't') return false
    const { key } = subkey
    if (
      !shouldCleanUpExpiredKeyTtl(createCommittedView(this.#engine.replica), key, item, wall, dueAt)
    )
      return false
    // The missing part of a write may be a later TTL of the key, and the deletes would reach every daemon.
    const { memory, watermarks } = this.#engine.replica
    if (memory.isSkippingItems || watermarks.outOfOrderActors.length > 0) return true
    if (!this.#keysBeingCleanedUp.has(key)) {
      this.#keysBeingCleanedUp.add(key)
      this.#writes.submitMaintenanceWrite((txn) => {
        cleanUpExpiredKeyTtl(txn, key, item, dueAt)
        this.#keysBeingCleanedUp.delete(key)
      })
    }
    return true
  }

  #addJitter(ms: number): number {
    return ms * (0.5 + this.#engine.options.random.float())
  }
}

function makeCompactCommand(internalKeys: readonly string[]): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < internalKeys.length; at++) {
      txn.step.yieldIfFull()
      compactInternalKey(txn, internalKeys[at]!)
    }
  }
}
