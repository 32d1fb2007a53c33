/**
 * Decides when the dead dots that a pull reports enter the context (R3 removals-last).
 *
 * A dead dot names no key, so any item of the responder may be the one that replaced it. It is
 * taken only once all of those are here, or if a logged delete explains it. Until then it stays
 * unseen: a peer that still stores its item sends that, and is never told to remove it.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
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

export class DeadDots {
  /** The dots of the ranges that have arrived whole. Those that the context lacks are dead. */
  readonly reported = new MutableDotSet()
  readonly #peerView: PeerView

  constructor(peerView: PeerView) {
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
    if (change.markSeenIfRoom(removed)) change.markSeenIfRoom(mutation)
  }

  /**
   * Takes the reported dead dots, unless an item of the responder is still missing. Returns whether
   * it took any.
   *
   * @param lacked the dots of the responder that this replica lacked when the pull began
   */
  takeIfAllItemsArrived(change: Change, lacked: DotsByActor): boolean {
    const dead = new Map<ActorId, Intervals>()
    for (const [actor, dots] of lacked) {
      const unseen = change.findUnseenDots(actor, dots)
      if (unseen.length > 0) dead.set(actor, unseen)
    }
    // Every actor is checked, so that the timeouts of all doubtful ones run together (R15 far-range).
    const open = [...dead].filter(
      ([actor, dots]) =>
        !this.#isPlausible(change, actor) || this.reported.countersNotInSet(actor, dots).length > 0,
    )
    if (open.length > 0) return false
    for (const [actor, dots] of dead) change.markDeadSecondHand(actor, dots)
    return dead.size > 0
  }

  /**
   * The number of reported dead dots that are not taken yet, together with those of `exposed`. Each
   * may be a delete whose removal key reconciliation finds (R13 removal-guard).
   */
  countUntaken(change: Change, exposed: DotsByActor): number {
    const told = new Map(exposed)
    for (const [actor, dots] of this.reported)
      told.set(actor, intervals.union(intervalsOfActor(told, actor), dots))
    let count = 0
    for (const [actor, dots] of told) {
      const unseen = intervals.count(change.findUnseenDots(actor, dots))
      if (unseen > 0 && this.#isPlausible(change, actor)) count += unseen
    }
    return count
  }

  #isPlausible(change: Change, actor: ActorId): boolean {
    return this.#peerView.isMaxCounterPlausible(change, actor)
  }
}
