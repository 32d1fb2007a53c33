/**
 * Guards against mass deletion by a peer that has lost records without noticing
 * (R13 removal-guard).
 *
 * A peer that has a dot in its causal context but no item for it reports the item as removed. One
 * damaged replica that did so for every item would empty the fleet. So removals with no evidence
 * but a context are rate-limited: the keys that would lose items are counted over a sliding hour,
 * for all peers together. Two kinds of removal are exempt:
 * - those that the peer's removal log lists;
 * - overwrites, where the peer has a later value of the same key. A daemon sees very many of these
 *   if it was offline, or receives only every second value of a key.
 *
 * A pull or a delta may also report a mutation's dot without saying what the mutation did. Such an
 * *unexplained* mutation may have deleted or overwritten an item. So the limit rises by one for
 * each of them in the last hour, or in an unfinished catch-up, even across a restart. A peer that
 * has merely lost records reports no such mutations.
 *
 * Above the limit, removals are *held back*. The items stay until
 * - two peers vouch for their removal, or
 * - an operator approves it, or
 * - `removalHold` has passed. They are then removed, with an alarm, because otherwise the replicas
 *   could never converge.
 *
 * A peer vouches only for first-hand knowledge: it held the item and saw the mutation that removed
 * it, or had proof of the removal, or had two vouchers. A peer that never held the item, or removed
 * it within the limit, has learnt of the removal from another peer, which may be damaged. It marks
 * the removal as hearsay (`hearsay-dots.ts`), and does not count as a witness.
 *
 * Safety: with one damaged replica, no two peers vouch for a removal that never happened. The proof
 * is by induction over the time at which each replica began to vouch. A voucher is the damaged
 * replica, or knows a mutation that removed the item, or had two earlier vouchers, of which at most
 * one is damaged.
 *
 * Liveness: the writer of a real removal vouches for it, and so does every daemon that received its
 * delta. This survives restarts, because the hearsay marks are persisted. If only one voucher is
 * left, the removal waits for an operator or for the timeout.
 *
 * A held-back removal is not lost: the two replicas still differ, so the next comparison reports it
 * again, and the guard decides again. If very many keys differ, a comparison covers only some of
 * them, and a comparison with another peer would cover others. So every other peer is asked once
 * about exactly the held-back keys. If an operator refuses the removals, the items are rewritten
 * under new dots, which no daemon has removed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import * as intervals from '../dots/intervals.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'

const MINUTE_MS = 60_000
const WINDOW_MINUTES = 60
/**
 * The hourly limit on keys that lose items to unverified removals, as a fraction of all keys. The
 * larger of this limit and `removalsMax` applies.
 */
const KEYS_FRACTION = 0.01
/**
 * The limit of tracked held-back items, at about 200 bytes each. Further items are not removed
 * either, and are decided when there is room.
 */
const HELD_BACK_MAX = 65_536
/**
 * How long an approval stays valid, so that it also covers the removals of the next comparisons.
 */
const APPROVAL_MS = 60 * MINUTE_MS

export interface RemovalGuardSettings {
  /** How many keys may lose items per hour without proof; 1 % of all keys if that is more. */
  removalsMax: number
  /** How long a suspect removal is held back before it is applied anyway, in milliseconds. */
  removalHold: number
}

export interface HeldBackKey {
  key: string
  /** The first peer that reported the removal. */
  peer: string
  /** Monotonic milliseconds. */
  since: number
  items: readonly Item[]
}

/** A peer's unproven report that these items of one key are removed. */
export interface RemovalClaim {
  peer: string
  items: readonly Item[]
  /** Whether the peer knows of the item's removal first-hand. */
  vouched(item: Item): boolean
}

interface HeldBackItem {
  /** A sequence number, in the order in which items were held back. */
  number: number
  /** The first peer that reported the removal, and when (monotonic). */
  peer: string
  since: number
  /** The first peer that reported first-hand knowledge of the removal. */
  voucher: string | undefined
}

/**
 * - `confirmed`: two peers vouch for the removal, or an operator has approved it.
 * - `fits`: the removal is within the limit, so one peer's report suffices.
 */
export type Verdict = 'confirmed' | 'fits' | 'overdue' | 'hold'

export class RemovalGuard {
  readonly #replica: Replica
  readonly #settings: RemovalGuardSettings
  readonly #heldBack = new Map<Item, HeldBackItem>()
  /** The items of `#heldBack` by key. The key that has been held back for longest is first. */
  readonly #byKey = new Map<string, Item[]>()
  /** How many keys lost items to unverified removals, in a ring buffer with one slot per minute. */
  readonly #emptied = new Int32Array(WINDOW_MINUTES)
  /**
   * How many mutations are known only by their dot, not by what they removed. A ring buffer like
   * `#emptied`.
   */
  readonly #unexplained = new Int32Array(WINDOW_MINUTES)
  #minute = 0
  #index = 0
  #numbers = 0
  /**
   * By peer id, the highest sequence number of the held-back items that the peer was asked about.
   */
  readonly #askedUpTo = new Map<string, number>()
  #approvedUntil = -Infinity

  constructor(replica: Replica, settings: RemovalGuardSettings, mono: number) {
    this.#replica = replica
    this.#settings = settings
    this.countUnexplainedMutations(unexplainedMutationsAtStartup(replica), mono)
  }

  /** Up to `most` keys with held-back items, oldest first. */
  heldBackKeys(most = Infinity): HeldBackKey[] {
    const keys: HeldBackKey[] = []
    for (const [key, items] of this.#byKey) {
      if (keys.length >= most) break
      const { peer, since } = this.#heldBack.get(items[0]!)!
      keys.push({ key, peer, since, items })
    }
    return keys
  }

  /** The number of keys with held-back items. */
  get keys(): number {
    return this.#byKey.size
  }

  /** The number of held-back items. */
  get size(): number {
    return this.#heldBack.size
  }

  /** Stops tracking items that were removed, for whatever reason. */
  onItemsRemoved(items: Iterable<Item>): void {
    if (this.#heldBack.size === 0) return
    for (const item of items) this.#drop(item)
  }

  /**
   * Discards the pending removals that a peer reported, now that it has the same items as this
   * replica.
   */
  discardRemovalsReportedBy(peer: string): void {
    for (const [item, claim] of this.#heldBack) if (claim.peer === peer) this.#drop(item)
  }

  #holdBack(item: Item, state: HeldBackItem): void {
    this.#heldBack.set(item, state)
    this.#byKey.set(item.key, [...(this.#byKey.get(item.key) ?? []), item])
  }

  #drop(item: Item): void {
    if (!this.#heldBack.delete(item)) return
    const rest = this.#byKey.get(item.key)!.filter((other) => other !== item)
    if (rest.length === 0) this.#byKey.delete(item.key)
    else this.#byKey.set(item.key, rest)
  }

  /**
   * Raises the removal limit by the number of mutations that are known only by their dot: each may
   * have removed an item. A negative count undoes this once their removals are known.
   */
  countUnexplainedMutations(mutations: number, mono: number): void {
    this.#unexplained[this.#advanceWindow(mono)]! += mutations
  }

  forgetUnexplainedMutations(): void {
    this.#unexplained.fill(0)
  }

  /**
   * Returns the keys with held-back removals to ask this peer about, and marks them as asked. Skips
   * removals that the peer has already confirmed first-hand or been asked about.
   */
  takeKeysToQuery(peer: string): Set<string> {
    const keys = new Set<string>()
    if (this.#heldBack.size === 0) {
      this.#askedUpTo.clear()
      return keys
    }
    const askedUpTo = this.#askedUpTo.get(peer) ?? 0
    if (askedUpTo === this.#numbers) return keys
    for (const [{ key }, { number, voucher }] of this.#heldBack) {
      if (number > askedUpTo && voucher !== peer) keys.add(key)
    }
    this.#askedUpTo.set(peer, this.#numbers)
    return keys
  }

  evaluateReportedRemoval(claim: RemovalClaim, mono: number): Verdict {
    const { items } = claim
    const verdicts = items.map((item) => this.#evaluateItem(claim, item, mono))
    const isHeldBack = verdicts.includes('hold')
    if (isHeldBack && mono >= this.#approvedUntil && !this.#tryConsumeRemovalQuota(mono))
      return 'hold'
    for (const item of items) this.#drop(item)
    if (mono < this.#approvedUntil) return 'confirmed'
    if (isHeldBack) return 'fits'
    return verdicts.includes('overdue') ? 'overdue' : 'confirmed'
  }

  #evaluateItem(claim: RemovalClaim, item: Item, mono: number): Verdict {
    const { peer } = claim
    const known = this.#heldBack.get(item)
    const voucher = claim.vouched(item) ? peer : undefined
    if (known === undefined) {
      if (this.#heldBack.size < HELD_BACK_MAX) {
        this.#holdBack(item, { number: ++this.#numbers, peer, since: mono, voucher })
      }
      return 'hold'
    }
    if (known.voucher !== undefined && voucher !== undefined && known.voucher !== voucher) {
      return 'confirmed'
    }
    known.voucher ??= voucher
    return mono - known.since >= this.#settings.removalHold ? 'overdue' : 'hold'
  }

  /** Approves the held-back removals, and all further ones for the next hour. Returns the items. */
  approve(mono: number): HeldBackKey[] {
    this.#approvedUntil = mono + APPROVAL_MS
    return this.#takeAll()
  }

  /** Refuses the held-back removals. Returns the items, so that they can be rewritten. */
  refuse(): HeldBackKey[] {
    this.#approvedUntil = -Infinity
    return this.#takeAll()
  }

  #takeAll(): HeldBackKey[] {
    const keys = this.heldBackKeys()
    this.#heldBack.clear()
    this.#byKey.clear()
    return keys
  }

  /**
   * Counts one more key against the hourly removal limit. Returns false if the limit is reached.
   */
  #tryConsumeRemovalQuota(mono: number): boolean {
    const slot = this.#advanceWindow(mono)
    const emptied = sum(this.#emptied)
    const part = Math.floor((this.#replica.keys + emptied) * KEYS_FRACTION)
    const most = Math.max(this.#settings.removalsMax, part) + Math.max(0, sum(this.#unexplained))
    if (emptied >= most) return false
    this.#emptied[slot]!++
    return true
  }

  /**
   * Advances the sliding window, and returns the current slot. The window is frozen during a
   * catch-up, so that the raised limit still applies when the removals arrive at its end.
   */
  #advanceWindow(mono: number): number {
    const minute = Math.floor(mono / MINUTE_MS)
    const isCatchingUp = this.#replica.watermarks.outOfOrder.length > 0
    const passed = isCatchingUp ? 0 : Math.min(minute - this.#minute, WINDOW_MINUTES)
    for (let i = 0; i < passed; i++) {
      this.#index = (this.#index + 1) % WINDOW_MINUTES
      this.#emptied[this.#index] = this.#unexplained[this.#index] = 0
    }
    this.#minute = minute
    return this.#index
  }
}

/**
 * Counts the mutations whose dots an earlier run received without learning what they removed. The
 * count is derived from the stored write-order watermarks.
 */
function unexplainedMutationsAtStartup(replica: Replica): number {
  let dots = 0
  for (const actor of replica.watermarks.outOfOrder) {
    const { applied, exposed } = replica.watermarks.of(actor)
    const seen = intervals.intersect(replica.context.get(actor), [applied + 1, exposed])
    dots += intervals.count(seen)
    for (const _ of replica.heldOf(new Map([[actor, seen]]))) dots--
  }
  return dots
}

function sum(counts: Int32Array): number {
  return counts.reduce((all, count) => all + count, 0)
}
