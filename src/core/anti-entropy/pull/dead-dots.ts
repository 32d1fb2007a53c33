/**
 * Decides when the dead dots that a pull reports enter the context (R3 removals-last).
 *
 * A dead dot names no key, so any item of the responder may be the one that replaced it. It is
 * taken only once all of those are here, or if a logged delete explains it. Until then it stays
 * unseen: a peer that still stores its item sends that, and is never told to remove it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { UNPROVEN_GAPS } from '../../contract/repair-sizes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import type { DotRange } from '../../dots/codec.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { MutableDotSet } from '../../dots/mutable-sets.ts'
import type { Change } from '../../map/change.ts'
import type { LoggedRemoval } from '../key-state.ts'
import type { PeerView } from '../peer-view.ts'
import type { SessionHost } from '../session-host.ts'

export class DeadDots {
  /** The dots of the ranges that have arrived whole. Those that the context lacks are dead. */
  readonly reported = new MutableDotSet()
  /** By how many keys these dots have raised the mass-deletion limit (R13 removal-guard). */
  limitRaise = 0
  readonly #host: SessionHost
  readonly #peerView: PeerView

  constructor(host: SessionHost, peerView: PeerView) {
    this.#host = host
    this.#peerView = peerView
  }

  /** @param undelivered the dots whose items the responder stores, but which did not arrive */
  addRanges(ranges: readonly DotRange[], undelivered: DotsByActor): void {
    for (const { actor, from, to } of ranges)
      this.reported.add(actor, intervals.subtract([from, to], intervalsOfActor(undelivered, actor)))
  }

  /** Takes the dots of a delete that the responder has logged, and of the item that it removed. */
  takeLoggedDelete(change: Change, { mutation, removed }: LoggedRemoval): void {
    if (![mutation, removed].every(({ actor }) => this.#isPlausible(change, actor))) return
    change.markSeen(mutation.actor, mutation.counter)
    if (change.covers(removed.actor, removed.counter)) return
    change.markSeen(removed.actor, removed.counter)
    // The deleted put may have overwritten an item that is still stored here.
    this.#host.adjustMassDeletionLimit(1)
    this.limitRaise++
  }

  /**
   * Takes the reported dead dots, unless an item of the responder is still missing. Returns whether
   * it took any.
   *
   * @param lacked the dots of the responder that this replica lacked when the pull began
   */
  takeIfAllItemsArrived(change: Change, lacked: DotsByActor): boolean {
    const dead = new Map<ActorId, Intervals>()
    let hasAllItems = true
    for (const [actor, dots] of lacked) {
      const unseen = change.findUnseenDots(actor, dots)
      if (unseen.length === 0) continue
      const open = this.#isPlausible(change, actor)
        ? this.reported.countersNotInSet(actor, unseen)
        : unseen
      hasAllItems &&= open.length === 0
      const reported = intervals.subtract(unseen, open)
      if (reported.length > 0) dead.set(actor, reported)
    }
    if (dead.size === 0) return false
    const mayTake = hasAllItems || this.#hasTooManyGaps(dead)
    // Key reconciliation finds the removals also if their dots stay unseen.
    this.limitRaise += this.#host.countPossibleDeletes(dead, mayTake)
    if (!mayTake) return false
    if (!hasAllItems) change.replica.hearsay.hasUnproven = true
    for (const [actor, dots] of dead) change.markDeadSecondHand(actor, dots)
    return true
  }

  #hasTooManyGaps(dead: DotsByActor): boolean {
    const gaps = [...dead.values()].reduce((sum, dots) => sum + dots.length / 2, 0)
    const { sizes, replica } = this.#host
    return gaps > (sizes.unprovenGaps ?? UNPROVEN_GAPS) && replica.memory.isSkippingItems
  }

  #isPlausible(change: Change, actor: ActorId): boolean {
    return this.#peerView.isMaxCounterPlausible(change, actor)
  }
}
