/**
 * The guard against a peer that lost records without knowing it (R13).
 *
 * If a peer has a dot in its context but no item for it, it says "removed". A single damaged replica that says so about
 * everything would empty the fleet. So removals that nothing except a context shows are counted: the keys that would lose
 * items, within a sliding hour and for all peers together. Two kinds are not counted: removals that a peer's removal log
 * proves, and a value if the peer shows a later one of the same key. A daemon that was away finds very many of those, and
 * so does one that hears of only one value of a key in two.
 *
 * A pull or a delta may also report a mutation without its effect. Each of these may have removed something, by itself or
 * because it replaced it. So the limit is higher by the number of such mutations that the replica has missed in the
 * hour, or in a catch-up that has not ended, also before a restart. A peer that lost records reports none.
 *
 * Above the limit the items are *held back*. They stay until
 * - two peers vouch for their removal, or
 * - an operator approves, or
 * - they have been held back for `removalHold`. Then they are removed, with an alarm. Otherwise the replicas could never
 *   agree.
 *
 * A peer vouches for what it knows by itself: it had the item and saw the mutation that removed it, or had proof of it, or
 * had two such peers. A peer that lacked an item, or removed it within the limit, has only heard of the removal from
 * another one. That one may be damaged, so the peer says "by hearsay" (`hearsay-dots.ts`), and is no witness. By induction over
 * the time when each replica came to vouch for a dot: a replica that vouches is the damaged one itself, or knows a mutation
 * that removed the item, or had two vouchers, of whom at most one is damaged. So if one replica is damaged, no two peers
 * vouch for a removal that never happened. A real removal has as vouchers its writer and every daemon that its delta
 * reached, also after restarts, because hearsay is stored. If only one of them is left, the removal waits for an operator
 * or for its time.
 *
 * A removal that is held back is not applied, and the peer does not forget it: the two still differ, so the next comparison
 * brings it again, and the guard decides again. If very many keys differ, a comparison names only some of them, and that
 * with another peer would name others. So every other peer is asked once about these items by name. To refuse, an
 * operator lets the items be written again, with new dots that no daemon has removed.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import * as intervals from '../dots/intervals.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'

const MINUTE_MS = 60_000
const WINDOW_MINUTES = 60
/** Share of all keys that may be emptied in an hour, if it is more than the configured number. */
const KEYS_PART = 0.01
/** Items that are remembered as held back, some 200 bytes each. Further ones stay as well, and are decided when there is room. */
const HELD_BACK_MAX = 65_536
/** For how long an approval is valid, so that removals that come again in the next comparisons are applied, too. */
const APPROVAL_MS = 60 * MINUTE_MS

export interface RemovalGuardSettings {
  /** How many keys may be emptied in an hour, if that is more than a hundredth of all. */
  removalsMax: number
  /** Milliseconds. */
  removalHold: number
}

export interface HeldBackKey {
  key: string
  /** The first peer that said that they are removed. */
  peer: string
  /** Monotonic milliseconds. */
  since: number
  items: readonly Item[]
}

/** A peer says that these items of one key are removed, and shows no proof. */
export interface Claim {
  peer: string
  items: readonly Item[]
  /** Whether the peer knows that by itself. */
  vouched(item: Item): boolean
}

interface HeldBackItem {
  /** Ascending: in the order in which the items came to be held back. */
  number: number
  /** The first peer that said that it is removed, and when (monotonic). */
  peer: string
  since: number
  /** The first peer that vouched for it. */
  voucher: string | undefined
}

/** `confirmed`: two peers or an operator say so. `fits`: the limit allows it on the word of any peer. */
export type Verdict = 'confirmed' | 'fits' | 'overdue' | 'hold'

export class RemovalGuard {
  readonly #replica: Replica
  readonly #settings: RemovalGuardSettings
  readonly #heldBack = new Map<Item, HeldBackItem>()
  /** The items of `#heldBack` by key. The key that has been held back for longest is first. */
  readonly #byKey = new Map<string, Item[]>()
  /** Keys that were emptied, as a ring buffer of minutes. */
  readonly #emptied = new Int32Array(WINDOW_MINUTES)
  /** Mutations that were reported without their effect, by minute. */
  readonly #unexplained = new Int32Array(WINDOW_MINUTES)
  #minute = 0
  #index = 0
  #numbers = 0
  /** The greatest number about which a peer was asked by name. */
  readonly #askedUpTo = new Map<string, number>()
  #approvedUntil = -Infinity

  constructor(replica: Replica, settings: RemovalGuardSettings, mono: number) {
    this.#replica = replica
    this.#settings = settings
    this.countUnexplainedMutations(unappliedDeadDots(replica), mono)
  }

  /** Keys with items that are held back, the longest held back first, at most this many. */
  heldBack(most = Infinity): HeldBackKey[] {
    const keys: HeldBackKey[] = []
    for (const [key, items] of this.#byKey) {
      if (keys.length >= most) break
      const { peer, since } = this.#heldBack.get(items[0]!)!
      keys.push({ key, peer, since, items })
    }
    return keys
  }

  /** Keys with items that are held back. */
  get keys(): number {
    return this.#byKey.size
  }

  /** Items that are held back. */
  get size(): number {
    return this.#heldBack.size
  }

  /** These items were removed, for any reason. */
  removed(items: Iterable<Item>): void {
    if (this.#heldBack.size === 0) return
    for (const item of items) this.#drop(item)
  }

  /** A peer holds the same items as this replica, so it no longer claims their removal. */
  withdraw(peer: string): void {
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

  /** This many mutations were reported without their effect. Negative when the effect of some has arrived after all. */
  countUnexplainedMutations(mutations: number, mono: number): void {
    this.#unexplained[this.#slot(mono)]! += mutations
  }

  forgetUnexplainedMutations(): void {
    this.#unexplained.fill(0)
  }

  /** Keys with items that are held back, for which this peer did not vouch, and about which it was not asked. From now on they count as asked. */
  toAsk(peer: string): Set<string> {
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

  judge(claim: Claim, mono: number): Verdict {
    const { items } = claim
    const verdicts = items.map((item) => this.#judgeOne(claim, item, mono))
    const isHeldBack = verdicts.includes('hold')
    if (isHeldBack && mono >= this.#approvedUntil && !this.#fits(mono)) return 'hold'
    for (const item of items) this.#drop(item)
    if (mono < this.#approvedUntil) return 'confirmed'
    if (isHeldBack) return 'fits'
    return verdicts.includes('overdue') ? 'overdue' : 'confirmed'
  }

  #judgeOne(claim: Claim, item: Item, mono: number): Verdict {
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

  /** The items may be removed, and peers are believed for the next hour. Returns the items. */
  approve(mono: number): HeldBackKey[] {
    this.#approvedUntil = mono + APPROVAL_MS
    return this.#take()
  }

  /** Returns the items, so that they can be written again. */
  refuse(): HeldBackKey[] {
    this.#approvedUntil = -Infinity
    return this.#take()
  }

  #take(): HeldBackKey[] {
    const keys = this.heldBack()
    this.#heldBack.clear()
    this.#byKey.clear()
    return keys
  }

  /** Counts one more key if the limit allows it. */
  #fits(mono: number): boolean {
    const slot = this.#slot(mono)
    const emptied = sum(this.#emptied)
    const part = Math.floor((this.#replica.keys + emptied) * KEYS_PART)
    const most = Math.max(this.#settings.removalsMax, part) + Math.max(0, sum(this.#unexplained))
    if (emptied >= most) return false
    this.#emptied[slot]!++
    return true
  }

  /** The index of this minute. The window stands still during a catch-up, whose removals come last. */
  #slot(mono: number): number {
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

/** The mutations that an earlier run has seen without their effect, by the stored watermarks. */
function unappliedDeadDots(replica: Replica): number {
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
