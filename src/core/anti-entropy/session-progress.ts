/**
 * What a session has taken from the peer, key by key, and what it left open.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Change } from '../map/change.ts'
import type { Dot, Item } from '../map/item.ts'
import type { SessionChannel } from './session-channel.ts'
import { applyKeyState } from './apply-key-state.ts'
import type { KeyStateJudge } from './apply-key-state.ts'
import type { KeyState } from './key-state.ts'
import type { PeerView } from './peer-view.ts'
import type { Candidates } from './ranges/ranges.ts'

export class SessionProgress {
  readonly #channel: SessionChannel
  readonly #view: PeerView
  /** Larger items are not sent by gossip. */
  readonly #inlineBytes: number
  readonly #heldBackBefore: number
  readonly #keys = new Set<string>()
  /** About these the peer must be asked. */
  readonly candidates: Candidates = { keys: new Set(), dots: [], partial: false }
  /** The peer had items or dead dots that were missing here. */
  brought = false
  /** An item that was too large for gossip has arrived. */
  large = false
  /** Removals were held back, so the peer will report them again. */
  heldBack = false
  /** The same for items that have expired by the peer's clock, but not by this replica's. */
  #leftToExpire = false
  /** Something that the peer named was not decided. */
  leftOpen = false

  constructor(channel: SessionChannel, view: PeerView, inlineBytes: number) {
    this.#channel = channel
    this.#view = view
    this.#inlineBytes = inlineBytes
    this.#heldBackBefore = channel.host.itemsHeldBack()
  }

  /** Items that have arrived or gone. */
  get changes(): number {
    const { itemsReceived, itemsRemoved } = this.#channel.receipt
    return itemsReceived + itemsRemoved
  }

  /** Another session now would have the same result. */
  get onlyHeldBack(): boolean {
    const isMore = this.#channel.host.itemsHeldBack() > this.#heldBackBefore
    const isRepeated = this.heldBack || this.#leftToExpire
    return isRepeated && this.#channel.receipt.itemsRemoved === 0 && !isMore
  }

  /** Returns the dots of the key whose items did not arrive. `judge` is one of `doubting`. */
  take(change: Change, state: KeyState, judge: KeyStateJudge): Dot[] {
    const applied = applyKeyState(change, state, judge)
    const { receipt, now, host, conflicts } = this.#channel
    conflicts.push(...applied.conflicts)
    if (applied.heldBack) this.heldBack = true
    if (applied.toAsk) this.candidates.keys.add(state.key)
    if (applied.leftToExpire.length > 0) {
      this.#leftToExpire = true
      // If readers still see an item here and not there, the two do not agree.
      if (applied.leftToExpire.some(({ expiry }) => expiry > now.wall)) this.leftOpen = true
    }
    receipt.itemsReceived += applied.itemsAdded
    receipt.itemsRemoved += applied.itemsRemoved
    if (applied.itemsAdded + applied.itemsRemoved > 0) this.#keys.add(state.key)
    receipt.keysChanged = this.#keys.size
    const inlineBytes = this.#inlineBytes
    if (applied.itemsAdded > 0 && state.items.some((item) => item.envelopeBytes > inlineBytes)) {
      this.large = true
    }
    if (applied.itemsLeftOut + state.itemsRefused > 0) {
      this.leftOpen = true
      host.itemsRefused(state.itemsRefused)
    } else if (applied.missing.length > 0) this.candidates.keys.add(state.key)
    return applied.missing
  }

  /** Items that were removed because the peer's log names them. */
  removed(items: readonly Item[]): void {
    const { receipt } = this.#channel
    for (const { key } of items) this.#keys.add(key)
    receipt.itemsRemoved += items.length
    receipt.keysChanged = this.#keys.size
  }

  /** A judge for which no dot is dead of an actor of which the peer reports more than is believed. */
  doubting(change: Change, judge: KeyStateJudge): KeyStateJudge {
    const isDead = (dot: Dot): boolean => {
      if (!judge.isDead(dot)) return false
      const believes = this.#view.believes(change, dot.actor)
      if (!believes) this.leftOpen = true
      return believes
    }
    return { ...judge, isDead }
  }
}
