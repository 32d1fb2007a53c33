/**
 * Merges the keys that a session receives from its peer. Tracks what has changed, and which
 * differences remain.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../items/item.ts'
import type { RepairChannel } from './repair-channel.ts'
import { applyKeyState } from './apply-key-state.ts'
import type { RemovalChecks } from './apply-key-state.ts'
import type { KeyState } from './key-state.ts'
import type { PeerView } from './peer-view.ts'
import type { RepairCandidates } from './ranges/range-reconciliation.ts'

const REMEMBERED_KEY_OVERHEAD_BYTES = 48

export class RepairProgress {
  readonly #channel: RepairChannel
  readonly #peerView: PeerView
  /** The size limit of items that gossip carries inline. */
  readonly #inlineBytes: number
  readonly #heldBackCountAtStart: number
  readonly #changedKeys = new Set<string>()
  #changedKeyBytes = 0
  /**
   * The keys and dots that may differ between the replicas. The session will query the peer about
   * each.
   */
  readonly candidates: RepairCandidates = { keys: new Set(), dots: [], partial: false }
  /** Whether the peer had changes that this replica lacked, either new items or removals. */
  receivedChanges = false
  /** Whether an item has arrived that was too large for gossip. */
  receivedLargeItem = false
  /**
   * Whether the mass-deletion guard kept some of the peer's removals from being applied here. Later
   * sessions will find those removals again.
   */
  hasHeldBackRemovals = false
  /**
   * Whether some items have expired by the peer's clock, but not by this replica's. Later sessions
   * will find the same difference again.
   */
  #hasItemsExpiredAtPeer = false
  /** Whether the session leaves a difference between the replicas for a later session to repair. */
  hasUnresolvedDifference = false
  /** Whether an item of the peer was skipped for lack of memory. */
  hasSkippedItems = false

  constructor(channel: RepairChannel, peerView: PeerView, inlineBytes: number) {
    this.#channel = channel
    this.#peerView = peerView
    this.#inlineBytes = inlineBytes
    this.#heldBackCountAtStart = channel.host.quarantinedItemCount()
  }

  /** How many items were added or removed. */
  get changedItemCount(): number {
    const { itemsReceived, itemsRemoved } = this.#channel.result
    return itemsReceived + itemsRemoved
  }

  /**
   * Whether the session found removals, but all of them must wait, so that another session soon
   * would be pointless. A removal must wait in two cases:
   * - The mass-deletion guard had already quarantined the removal before this session.
   * - The item has expired by the peer's clock, but not yet by the local clock.
   */
  get foundOnlyDeferredRemovals(): boolean {
    const hasNewHeldBack = this.#channel.host.quarantinedItemCount() > this.#heldBackCountAtStart
    const isRepeated = this.hasHeldBackRemovals || this.#hasItemsExpiredAtPeer
    return isRepeated && this.#channel.result.itemsRemoved === 0 && !hasNewHeldBack
  }

  /**
   * Merges the peer's version of one key. Returns the dots of the peer's items that are still
   * missing here.
   *
   * `checks` decides which local items the peer has removed. Wrap it with `addDotPlausibilityCheck`
   * first, so that a corrupt causal context from the peer cannot remove valid items.
   */
  mergePeerKeyState(change: Change, state: KeyState, checks: RemovalChecks): Dot[] {
    const merged = applyKeyState(change, state, checks)
    const { result, now, host, conflicts } = this.#channel
    conflicts.push(...merged.conflicts)
    if (merged.hasHeldBackRemovals) this.hasHeldBackRemovals = true
    if (merged.needsPeerQuery) this.candidates.keys.add(state.key)
    if (merged.expiredAtPeer.length > 0) {
      this.#hasItemsExpiredAtPeer = true
      // If an item has expired on the peer but is still visible here, the replicas differ.
      if (merged.expiredAtPeer.some(({ expiry }) => expiry > now.wall))
        this.hasUnresolvedDifference = true
    }
    result.itemsReceived += merged.itemsAdded + merged.itemsReplaced
    result.itemsRemoved += merged.itemsRemoved
    if (merged.itemsAdded + merged.itemsRemoved > 0) this.#countChangedKey(state.key)
    const inlineBytes = this.#inlineBytes
    if (merged.itemsAdded > 0 && state.items.some((item) => item.envelopeBytes > inlineBytes)) {
      this.receivedLargeItem = true
    }
    if (merged.itemsSkipped > 0) this.hasSkippedItems = true
    if (state.itemsRefused > 0) {
      this.hasUnresolvedDifference = true
      host.countRejectedItems(state.itemsRefused)
    } else if (
      merged.itemsSkipped === 0 &&
      this.excludeDotsSkippedForMemory(merged.missingDots).length > 0
    )
      this.candidates.keys.add(state.key)
    return merged.missingDots
  }

  /** Filters out the dots whose items were skipped for lack of memory (R19 skip-when-full). */
  excludeDotsSkippedForMemory(dots: Dot[]): Dot[] {
    const { skipped } = this.#channel.host.replica.memory
    if (skipped.isEmpty) return dots
    const wanted = dots.filter((dot) => !skipped.has(dot))
    this.hasSkippedItems ||= wanted.length < dots.length
    return wanted
  }

  /** Counts the items removed because the peer listed them as superseded (O5 superseded-log). */
  recordSupersededItems(items: readonly Item[]): void {
    const { result } = this.#channel
    for (const { key } of items) this.#countChangedKey(key)
    result.itemsRemoved += items.length
  }

  #countChangedKey(key: string): void {
    if (this.#changedKeys.has(key)) return
    const { host, result } = this.#channel
    result.keysChanged++
    this.#changedKeyBytes += REMEMBERED_KEY_OVERHEAD_BYTES + key.length
    if (this.#changedKeyBytes <= host.replica.memory.plan.sessionKeys) this.#changedKeys.add(key)
  }

  /**
   * Wraps `checks` so that no item is removed if the peer reports an implausibly high dot counter
   * for any actor (R15 far-range).
   */
  addDotPlausibilityCheck(change: Change, checks: RemovalChecks): RemovalChecks {
    const isPlausible = (): boolean => {
      if (this.#peerView.isContextPlausible(change)) return true
      this.hasUnresolvedDifference = true
      return false
    }
    const isDead = (item: Item, state: KeyState): boolean =>
      checks.isDead(item, state) && isPlausible()
    return { ...checks, isDead, isPeerCorrupt: this.#peerView.isContextCorrupt && !isPlausible() }
  }
}
