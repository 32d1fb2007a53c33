/**
 * Guards against mass deletion by a peer that has lost records without noticing
 * (R13 removal-guard).
 *
 * If a peer has an item's dot in its causal context but lacks the item, the item counts as removed.
 * So one damaged replica that lost all its items could empty the fleet. To prevent that, only a
 * limited number of keys may lose items in this way per sliding hour, for all peers together. The
 * limit does not apply if the peer shows what removed the item:
 * - a delete in the peer's removal log, or
 * - a later value of the same key. A daemon that was offline sees very many such overwrites.
 *
 * Sometimes a pull or a delta brings only the dot of a mutation, which may have deleted or
 * overwritten any item. Each such dot earns one *credit*, and an unproven removal spends one before
 * it counts against the limit. The credit is stored with the watermarks, and expires after an hour
 * in order. A peer that has merely lost records brings no dots, and so no credit.
 *
 * Above the limit, removals are *quarantined*. The items stay until
 * - two peers vouch for their removal, or
 * - an operator approves it, or
 * - `removalHold` has passed. They are then removed, with an alarm, because otherwise the replicas
 *   could never converge.
 *
 * A peer vouches for a removal only in these cases:
 * - the peer stored the item, and saw the mutation that removed it;
 * - the peer had other proof of the removal, or an operator's approval;
 * - two other peers have vouched for the removal.
 *
 * In all other cases the peer has only another peer's word, and that other peer may be damaged.
 * Such a removal is marked as second-hand (`second-hand-removals.ts`).
 *
 * Safety: with one damaged replica, no two peers vouch for a removal that never happened. The proof
 * is by induction over the time at which each replica began to vouch. A replica that vouches is the
 * damaged replica, or knows a mutation that removed the item, or relies on two peers that vouched
 * earlier. At most one of those two is damaged.
 *
 * Liveness: the writer of a real removal vouches for it, and so does every daemon that received its
 * delta. This survives restarts, because the second-hand marks are persisted. If only one peer can
 * still vouch, the removal waits for an operator or for the timeout.
 *
 * A quarantined removal is not lost: the two replicas still differ, so the next comparison reports
 * the removal again. But if very many keys differ, each comparison covers only some of them, and
 * two peers might never report the same key. So each remaining peer is asked once about exactly the
 * quarantined keys.
 *
 * If an operator refuses the removals, the items are rewritten under new dots, which no daemon has
 * removed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { UnprovenRemoval } from '../anti-entropy/repair-host.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../items/item.ts'
import { isSameItem, ItemMap } from '../items/item-identity.ts'
import type { Replica } from '../map/replica.ts'

const MINUTE_MS = 60_000
const WINDOW_MINUTES = 60
/**
 * The hourly limit on removals is at least this fraction of all keys, even if `removalsMax` is
 * lower. The limit is for all peers together, and counts only keys that a peer reports as gone
 * without naming the delete or overwrite.
 */
const KEYS_FRACTION = 0.01
/**
 * The number of items in quarantine is limited by memory, within these bounds. While the quarantine
 * is full, further suspect removals are ignored. No removal is lost, because anti-entropy reports it
 * again.
 */
const QUARANTINED_ITEMS = { least: 4_096, most: 65_536 }
const QUARANTINED_ITEM_BYTES = 512
/**
 * How long an operator's approval of a mass removal stays valid. Anti-entropy may need several
 * sessions to find all removed keys, and the approval must cover them all.
 */
const APPROVAL_MS = 60 * MINUTE_MS

export interface RemovalGuardSettings {
  /**
   * How many keys per hour peers may remove without evidence of a delete. The effective limit is
   * the larger of this number and 1% of all keys.
   */
  removalsMax: number
  /** How long a suspect removal stays quarantined before it is applied anyway, in milliseconds. */
  removalHold: number
}

/** A key whose items a peer reports as removed. The items stay until the removal is confirmed. */
export interface QuarantinedKey {
  key: string
  /** The first peer that reported the removal. */
  peer: string
  /** When the removal was first reported, in monotonic milliseconds. */
  since: number
  items: readonly Item[]
}

export interface ReportedRemoval extends UnprovenRemoval {
  peer: string
}

interface QuarantineEntry {
  /** The position of this entry in the order of quarantining. Later entries have higher numbers. */
  sequenceNumber: number
  /** The first peer that reported the removal. */
  peer: string
  /** When the removal was first reported, in monotonic milliseconds. */
  since: number
  /** The first peer that reported first-hand knowledge of the removal. */
  voucher: string | undefined
}

/**
 * The decision on a removal that a peer reports without evidence of a delete.
 * - `confirmed`: apply it, because two peers vouch for it, or an operator has approved it.
 * - `fits`: apply it, because the hourly limit on such removals is not reached.
 * - `overdue`: apply it with an alarm, because its quarantine has timed out.
 * - `hold`: keep the items, and quarantine the removal.
 */
export type RemovalVerdict = 'confirmed' | 'fits' | 'overdue' | 'hold'

export class RemovalGuard {
  readonly #replica: Replica
  readonly #settings: RemovalGuardSettings
  readonly #quarantine = new ItemMap<QuarantineEntry>()
  /** The items of `#quarantine` by key. The key that was quarantined earliest is first. */
  readonly #quarantinedByKey = new Map<string, Item[]>()
  /**
   * The number of keys that count against the hourly removal limit, because their removal was
   * applied unconfirmed. A ring buffer with one slot per minute.
   */
  readonly #removedKeyCounts = new Float64Array(WINDOW_MINUTES)
  /** The credit earned in each minute of the same window. Older credit has expired. */
  readonly #earnedCredits = new Float64Array(WINDOW_MINUTES)
  #minute = 0
  #currentSlot = 0
  #lastSequenceNumber = 0
  /**
   * Each peer is asked only once to confirm a quarantined removal. This maps a peer id to the
   * `sequenceNumber` of the latest quarantined item that the peer was asked about.
   */
  readonly #askedUpTo = new Map<string, number>()
  #approvedUntil = -Infinity

  constructor(replica: Replica, settings: RemovalGuardSettings, mono: number) {
    this.#replica = replica
    this.#settings = settings
    this.onCreditEarned(replica.watermarks.state.removalCredit, mono)
  }

  /** Up to `limit` keys whose removal is quarantined, oldest first. */
  listQuarantinedKeys(limit = Infinity): QuarantinedKey[] {
    const keys: QuarantinedKey[] = []
    for (const [key, items] of this.#quarantinedByKey) {
      if (keys.length >= limit) break
      const { peer, since } = this.#quarantine.get(items[0]!)!
      keys.push({ key, peer, since, items })
    }
    return keys
  }

  get quarantinedKeyCount(): number {
    return this.#quarantinedByKey.size
  }

  get quarantinedItemCount(): number {
    return this.#quarantine.size
  }

  get #quarantinedItemsMax(): number {
    const fitting = this.#replica.memory.plan.log / QUARANTINED_ITEM_BYTES
    return Math.min(Math.max(fitting, QUARANTINED_ITEMS.least), QUARANTINED_ITEMS.most)
  }

  /** Stops tracking items that were removed, for whatever reason. */
  onItemsRemoved(items: Iterable<Item>): void {
    if (this.#quarantine.size === 0) return
    for (const item of items) this.#removeFromQuarantine(item)
  }

  /**
   * Discards the quarantined removals that `peer` reported. Call it when the peer and this replica
   * have identical items: the peer then has the quarantined items too, so its reports are obsolete.
   */
  discardRemovalsReportedBy(peer: string): void {
    for (const [item, entry] of this.#quarantine)
      if (entry.peer === peer) this.#removeFromQuarantine(item)
  }

  #addToQuarantine(item: Item, entry: QuarantineEntry): void {
    this.#quarantine.set(item, entry)
    this.#quarantinedByKey.set(item.key, [...(this.#quarantinedByKey.get(item.key) ?? []), item])
  }

  #removeFromQuarantine(item: Item): void {
    if (!this.#quarantine.delete(item)) return
    const rest = this.#quarantinedByKey.get(item.key)!.filter((other) => !isSameItem(other, item))
    if (rest.length === 0) this.#quarantinedByKey.delete(item.key)
    else this.#quarantinedByKey.set(item.key, rest)
  }

  /** Starts the hour of the credit that a commit has earned. */
  onCreditEarned(credit: number, mono: number): void {
    this.#earnedCredits[this.#advanceWindow(mono)]! += Math.max(0, credit)
  }

  /**
   * Takes the expired credit off a commit that begins. In order, no dot is still to come that would
   * repay a negative credit, so that ends too.
   */
  expireCredit({ watermarks }: Change, mono: number): void {
    this.#advanceWindow(mono)
    const credit = watermarks.removalCredit
    if (credit > 0) watermarks.removalCredit = Math.min(credit, sum(this.#earnedCredits))
    else if (this.#replica.watermarks.isOrderGuaranteed) watermarks.removalCredit = 0
  }

  /**
   * Returns the keys whose quarantined removal this peer should be asked to confirm, and marks them
   * as asked. Skips removals that the peer has already vouched for or been asked about.
   */
  takeKeysNeedingConfirmation(peer: string): Set<string> {
    const keys = new Set<string>()
    if (this.#quarantine.size === 0) {
      this.#askedUpTo.clear()
      return keys
    }
    const askedUpTo = this.#askedUpTo.get(peer) ?? 0
    if (askedUpTo === this.#lastSequenceNumber) return keys
    for (const [{ key }, { sequenceNumber, voucher }] of this.#quarantine) {
      if (sequenceNumber > askedUpTo && voucher !== peer) keys.add(key)
    }
    this.#askedUpTo.set(peer, this.#lastSequenceNumber)
    return keys
  }

  postponeTimeouts(ms: number): void {
    for (const entry of this.#quarantine.values()) entry.since += ms
  }

  evaluateReportedRemoval(report: ReportedRemoval, mono: number): RemovalVerdict {
    const { items } = report
    const verdicts = items.map((item) => this.#judgeItemRemoval(report, item, mono))
    const isUnconfirmed = verdicts.includes('hold')
    if (isUnconfirmed && mono >= this.#approvedUntil && !this.#tryConsumeRemovalQuota(report, mono))
      return 'hold'
    for (const item of items) this.#removeFromQuarantine(item)
    if (mono < this.#approvedUntil) return 'confirmed'
    if (isUnconfirmed) return 'fits'
    return verdicts.includes('overdue') ? 'overdue' : 'confirmed'
  }

  #judgeItemRemoval(report: ReportedRemoval, item: Item, mono: number): RemovalVerdict {
    const { peer } = report
    const entry = this.#quarantine.get(item)
    const voucher = report.isFirstHand(item) ? peer : undefined
    if (entry === undefined) {
      if (this.#quarantine.size < this.#quarantinedItemsMax) {
        this.#addToQuarantine(item, {
          sequenceNumber: ++this.#lastSequenceNumber,
          peer,
          since: mono,
          voucher,
        })
      }
      return 'hold'
    }
    if (entry.voucher !== undefined && voucher !== undefined && entry.voucher !== voucher) {
      return 'confirmed'
    }
    entry.voucher ??= voucher
    return mono - entry.since >= this.#settings.removalHold ? 'overdue' : 'hold'
  }

  /**
   * Approves the quarantined removals, and all further removals for the next hour. Returns the
   * items to remove, by key.
   */
  approveQuarantinedRemovals(mono: number): QuarantinedKey[] {
    this.#approvedUntil = mono + APPROVAL_MS
    return this.#drainQuarantine()
  }

  /**
   * Refuses the quarantined removals, and returns their items. The caller must rewrite the items
   * under new dots, because peers would keep reporting the old dots as removed.
   */
  refuseQuarantinedRemovals(): QuarantinedKey[] {
    this.#approvedUntil = -Infinity
    return this.#drainQuarantine()
  }

  #drainQuarantine(): QuarantinedKey[] {
    const keys = this.listQuarantinedKeys()
    this.#quarantine.clear()
    this.#quarantinedByKey.clear()
    return keys
  }

  /**
   * Spends a credit, or counts one more key against the hourly limit. Returns false if neither is
   * possible.
   */
  #tryConsumeRemovalQuota({ change, possibleDeletes }: ReportedRemoval, mono: number): boolean {
    if (change.watermarks.removalCredit + possibleDeletes > 0) {
      change.watermarks.removalCredit--
      return true
    }
    const slot = this.#advanceWindow(mono)
    const removedKeyCount = sum(this.#removedKeyCounts)
    const fractionLimit = Math.floor((this.#replica.keys + removedKeyCount) * KEYS_FRACTION)
    if (removedKeyCount >= Math.max(this.#settings.removalsMax, fractionLimit)) return false
    this.#removedKeyCounts[slot]!++
    return true
  }

  /**
   * Advances the one-hour sliding window, and returns the current slot.
   *
   * The window stands still during a catch-up, which may take more than an hour from the dots of
   * missed deletes to their removals.
   */
  #advanceWindow(mono: number): number {
    const minute = Math.floor(mono / MINUTE_MS)
    const isCatchingUp = this.#replica.watermarks.verdict === 'catching-up'
    const passed = isCatchingUp ? 0 : Math.min(minute - this.#minute, WINDOW_MINUTES)
    for (let i = 0; i < passed; i++) {
      this.#currentSlot = (this.#currentSlot + 1) % WINDOW_MINUTES
      this.#removedKeyCounts[this.#currentSlot] = this.#earnedCredits[this.#currentSlot] = 0
    }
    this.#minute = minute
    return this.#currentSlot
  }
}

function sum(counts: Float64Array): number {
  return counts.reduce((all, count) => all + count, 0)
}
