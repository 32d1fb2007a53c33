/**
 * The key reconciliation phase of a session: requests the peer's version of each key that may
 * differ (`key-reconciliation.ts`), and merges the responses.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { dotToLookupKey } from '../../items/item.ts'
import type { Dot } from '../../items/item.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Resolved } from '../../wire/messages.ts'
import type { RepairChannel } from '../repair-channel.ts'
import type { KeyState } from '../key-state.ts'
import type { PeerView } from '../peer-view.ts'
import { decodeKeyStateResponse, encodeKeyStateRequest } from './key-reconciliation.ts'
import type { RepairProgress } from '../repair-progress.ts'
import type { KeyContext } from '../pull/key-contexts.ts'
import type { PeerWatermarks } from '../pull/peer-watermarks.ts'
import type { PullPhase } from '../pull/pull-phase.ts'
import { TypeComparison } from './type-comparison.ts'
import type { RequestedKey } from './type-comparison.ts'

export class KeyReconciliationPhase {
  readonly #channel: RepairChannel
  readonly #peerView: PeerView
  readonly #progress: RepairProgress
  readonly #onDone: () => void
  readonly #types: TypeComparison
  #pull: PullPhase | undefined
  #requested: { keys: RequestedKey[]; dots: Dot[]; asOfPull?: boolean } = { keys: [], dots: [] }
  /** See `OvertakenKeys`. */
  #requestNumber = 0

  constructor(
    channel: RepairChannel,
    peerView: PeerView,
    progress: RepairProgress,
    onDone: () => void,
  ) {
    this.#channel = channel
    this.#peerView = peerView
    this.#progress = progress
    this.#onDone = onDone
    this.#types = new TypeComparison(channel.host, peerView)
  }

  /**
   * Queries the peer about the next batch of keys that may differ, or ends the phase if none is
   * left. `pull` is the session's latest pull.
   */
  requestNextBatch(pull: PullPhase | undefined): void {
    this.#pull = pull
    const { keys, dots } = this.#progress.candidates
    if (keys.size + dots.length === 0) return this.#onDone()
    const { id, host } = this.#channel
    const count = host.sizes.candidates
    const asOfPull = pull?.isAnyDotStillMissing === false
    const [chosen, unknown] = [this.#types.chooseKeys(keys, count), dots.slice(0, count)]
    this.#requested = { keys: chosen, dots: unknown, asOfPull }
    this.#requestNumber = this.#channel.overtaken.numberRequest()
    const named = chosen.map(({ key }) => key)
    this.#channel.sendRequest(
      'resolve',
      encodeKeyStateRequest(host.replica, id, named, unknown, asOfPull),
    )
  }

  handleMessage(message: LinkMessage): void {
    if (message.type === 'resolved') this.#onKeyStateResponse(message.body)
  }

  #onKeyStateResponse(wire: Resolved): void {
    const requested = this.#requested
    if (requested.keys.length + requested.dots.length === 0) return
    const response = decodeKeyStateResponse(wire, this.#channel.host.hash)
    if (response === undefined) return this.#channel.abortAsMalformed('resolved')
    const { states, contexts } = response
    this.#requested = { keys: [], dots: [] }
    const { candidates } = this.#progress
    const answered = this.#types.onAnswered(requested.keys.slice(0, wire.answered), states)
    for (const key of answered) candidates.keys.delete(key)
    const dotsAnswered = Math.max(0, wire.answered - requested.keys.length)
    candidates.dots.splice(0, Math.min(dotsAnswered, requested.dots.length))
    const pull = this.#pull
    const peerWatermarks =
      pull?.peerWatermarks?.tryUpdateExposedWatermarks(wire.exposure) === true
        ? pull.peerWatermarks
        : undefined
    // A responder that has hidden its later removals always sends `exposure`.
    const accepted =
      requested.asOfPull === true && wire.exposure !== undefined
        ? states.flatMap((one) => this.#excludeWritesAfterPull(one, peerWatermarks))
        : contexts.length > 0
          ? states
          : states.map((one) => this.#excludeItemsOfUnknownPast(one))
    this.#channel.commit(0, (change) => {
      const before = this.#progress.changedItemCount
      const current = this.#channel.overtaken.withoutItems(accepted, this.#requestNumber)
      this.#mergeKeyStates(change, current, contexts, wire.catchingUp, answered)
      if (this.#progress.changedItemCount === before) return
      if (peerWatermarks === undefined) change.watermarks.markWriteOrderUnknown()
      else peerWatermarks.markPeerWritesVisible(change)
    })
    this.#channel.whenCommitted(() => this.requestNextBatch(pull))
  }

  /**
   * Filters out the items that the peer received after this session's pull. Such an item may be
   * only a part of a multi-key write, or depend on writes that are missing here
   * (O7 search-as-of-pull).
   */
  #excludeWritesAfterPull(state: KeyState, peerWatermarks: PeerWatermarks | undefined): KeyState[] {
    const predatesPull = (dot: Dot): boolean => this.#peerView.hasSeen(dot) === true
    // Suppose item B overwrote item A. A peer that applies writes out of order may have removed A
    // before this session's pull, and received B after it. The filter below would drop B but keep
    // A's removal, so leave the key to the next session (R5 atomic-replacement).
    const isDoubtful =
      !(peerWatermarks?.isVerified === true && peerWatermarks.areAllWritesInOrder) &&
      state.removed.some(predatesPull)
    if (isDoubtful && !state.held.every(predatesPull)) {
      this.#progress.hasUnresolvedDifference = true
      return []
    }
    return [
      { ...state, held: state.held.filter(predatesPull), items: state.items.filter(predatesPull) },
    ]
  }

  /**
   * Without key contexts, nothing tells what a value has replaced that the peer received after the
   * contexts were compared. Such a value is left to the next pull (R3 removals-last).
   */
  #excludeItemsOfUnknownPast(state: KeyState): KeyState {
    const items = state.items.filter((item) => this.#peerView.wasDotInFetchedContext(item))
    return { ...state, items }
  }

  #mergeKeyStates(
    change: Change,
    states: readonly KeyState[],
    contexts: readonly KeyContext[],
    isPeerCatchingUp: boolean,
    answeredCandidates: ReadonlySet<string>,
  ): void {
    const { keys } = this.#progress.candidates
    const queuedBeforeMerge = new Set(keys)
    const possibleDeletes = this.#pull?.countPossibleDeletes(change) ?? 0
    const recorded = this.#pull?.evidence.recordResponse(change, states, contexts)
    for (const state of states) {
      const removed = new Set(state.removed.map(dotToLookupKey))
      if (state.hearsay.some((dot) => !removed.has(dotToLookupKey(dot))))
        this.#progress.hasUnresolvedDifference = true
      const checks = this.#progress.addDotPlausibilityCheck(change, {
        pulls: recorded?.pulls ?? [],
        isDead: (dot) =>
          (removed.has(dotToLookupKey(dot)) && this.#peerView.wasDotInFetchedContext(dot)) ||
          recorded?.showsReplaced(dot, state) === true,
        checkMassDeletionGuard: (items, isFirstHand) =>
          this.#channel.host.judgeUnprovenRemovals({ change, items, isFirstHand, possibleDeletes }),
        isPeerCatchingUp,
        mayHavePurged: (item) => this.#peerView.mayHavePurged(item),
      })
      const safe = this.#types.withoutUnsafeItems(change, state, answeredCandidates.has(state.key))
      this.#progress.mergePeerKeyState(change, safe, checks)
    }
    // The merge has queued again the keys that it could not resolve. Drop them from the queue and
    // leave them to the next session, because a retry now would get the same response.
    for (const key of keys) {
      if (queuedBeforeMerge.has(key)) continue
      keys.delete(key)
      this.#progress.hasUnresolvedDifference = true
    }
  }
}
