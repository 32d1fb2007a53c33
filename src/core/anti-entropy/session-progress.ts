/**
 * Merges the keys that a session receives from its peer. Tracks what has changed, and which
 * differences remain.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import type { SessionChannel } from './session-channel.ts'
import { applyKeyState } from './apply-key-state.ts'
import type { RemovalChecks } from './apply-key-state.ts'
import type { KeyState } from './key-state.ts'
import type { PeerView } from './peer-view.ts'
import type { Candidates } from './ranges/ranges.ts'

export class SessionProgress {
  readonly #channel: SessionChannel
  readonly #view: PeerView
  /** The size limit of items that gossip carries inline. */
  readonly #inlineBytes: number
  readonly #heldBackBefore: number
  readonly #keys = new Set<string>()
  /**
   * The keys and dots that may differ between the replicas. The session will query the peer about
   * each.
   */
  readonly candidates: Candidates = { keys: new Set(), dots: [], partial: false }
  /** Whether the peer had items or removed dots that were missing here. */
  receivedChanges = false
  /** Whether an item has arrived that was too large for gossip. */
  receivedLargeItem = false
  /** Whether the mass-deletion guard held back removals, which the peer will then report again. */
  hasHeldBackRemovals = false
  /**
   * Whether some items have expired by the peer's clock, but not by this replica's. Later sessions
   * will find the same difference again.
   */
  #leftToExpire = false
  /** Whether the session leaves a difference between the replicas for a later session to repair. */
  isUndecided = false
  /** Whether an item of the peer was skipped for lack of memory. */
  hasSkipped = false

  constructor(channel: SessionChannel, view: PeerView, inlineBytes: number) {
    this.#channel = channel
    this.#view = view
    this.#inlineBytes = inlineBytes
    this.#heldBackBefore = channel.host.itemsHeldBack()
  }

  /** How many items were added or removed. */
  get changedItemCount(): number {
    const { itemsReceived, itemsRemoved } = this.#channel.receipt
    return itemsReceived + itemsRemoved
  }

  /**
   * Whether the session removed nothing, and found only removals that the mass-deletion guard had
   * already blocked or that await local expiry. A retry would then change nothing.
   */
  get foundOnlyHeldBackRemovals(): boolean {
    const isMore = this.#channel.host.itemsHeldBack() > this.#heldBackBefore
    const isRepeated = this.hasHeldBackRemovals || this.#leftToExpire
    return isRepeated && this.#channel.receipt.itemsRemoved === 0 && !isMore
  }

  /**
   * Merges the peer's version of one key. Returns the dots that the peer stores for the key, but
   * whose items were not added. `checks` must come from `guardAgainstBogusCounters`.
   */
  applyKey(change: Change, state: KeyState, judge: RemovalChecks): Dot[] {
    const applied = applyKeyState(change, state, judge)
    const { receipt, now, host, conflicts } = this.#channel
    conflicts.push(...applied.conflicts)
    if (applied.heldBack) this.hasHeldBackRemovals = true
    if (applied.toAsk) this.candidates.keys.add(state.key)
    if (applied.leftToExpire.length > 0) {
      this.#leftToExpire = true
      // The replicas disagree while an item is still visible here and has expired there.
      if (applied.leftToExpire.some(({ expiry }) => expiry > now.wall)) this.isUndecided = true
    }
    receipt.itemsReceived += applied.itemsAdded
    receipt.itemsRemoved += applied.itemsRemoved
    if (applied.itemsAdded + applied.itemsRemoved > 0) this.#keys.add(state.key)
    receipt.keysChanged = this.#keys.size
    const inlineBytes = this.#inlineBytes
    if (applied.itemsAdded > 0 && state.items.some((item) => item.envelopeBytes > inlineBytes)) {
      this.receivedLargeItem = true
    }
    if (applied.itemsLeftOut > 0) this.hasSkipped = true
    if (state.itemsRefused > 0) {
      this.isUndecided = true
      host.itemsRefused(state.itemsRefused)
    } else if (
      applied.itemsLeftOut === 0 &&
      this.excludeDotsSkippedForMemory(applied.missing).length > 0
    )
      this.candidates.keys.add(state.key)
    return applied.missing
  }

  /** Filters out the dots whose items were skipped for lack of memory (R19 skip-when-full). */
  excludeDotsSkippedForMemory(dots: Dot[]): Dot[] {
    const { skipped } = this.#channel.host.replica.memory
    if (skipped.isEmpty) return dots
    const wanted = dots.filter((dot) => !skipped.has(dot))
    this.hasSkipped ||= wanted.length < dots.length
    return wanted
  }

  /** Counts the items that were removed because the peer's change log lists them as superseded. */
  countRemoved(items: readonly Item[]): void {
    const { receipt } = this.#channel
    for (const { key } of items) this.#keys.add(key)
    receipt.itemsRemoved += items.length
    receipt.keysChanged = this.#keys.size
  }

  /**
   * Wraps `checks` so that no item is removed if the peer reports an implausibly high counter for
   * the item's actor (R15 far-range).
   */
  withPlausibilityCheck(change: Change, judge: RemovalChecks): RemovalChecks {
    const isDead = (dot: Dot): boolean => {
      if (!judge.isDead(dot)) return false
      const isPlausible = this.#view.isHeadPlausible(change, dot.actor)
      if (!isPlausible) this.isUndecided = true
      return isPlausible
    }
    return { ...judge, isDead }
  }
}
