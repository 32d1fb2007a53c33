/**
 * The key reconciliation phase of a session: requests the peer's version of each key that may
 * differ (`key-reconciliation.ts`), and merges the responses.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { decodeActors } from '../../dots/codec.ts'
import type { Change } from '../../map/change.ts'
import { dotToMapKey } from '../../map/item.ts'
import type { Dot } from '../../map/item.ts'
import type { LinkMessage } from '../../wire/link.ts'
import type { Resolved } from '../../wire/messages.ts'
import type { SessionChannel } from '../session-channel.ts'
import { decodeKeyState } from '../key-state.ts'
import type { KeyState } from '../key-state.ts'
import type { PeerView } from '../peer-view.ts'
import { encodeResolve } from './resolve.ts'
import type { SessionProgress } from '../session-progress.ts'
import type { PullOrder } from '../pull/pull-order.ts'
import type { PullStep } from '../pull/pull-step.ts'

export class ResolveStep {
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #progress: SessionProgress
  readonly #done: () => void
  #pull: PullStep | undefined
  #asked: { keys: string[]; dots: Dot[] } = { keys: [], dots: [] }

  constructor(
    channel: SessionChannel,
    view: PeerView,
    progress: SessionProgress,
    done: () => void,
  ) {
    this.#channel = channel
    this.#view = view
    this.#progress = progress
    this.#done = done
  }

  /**
   * Queries the peer about the next batch of keys that may differ, or ends the phase if none is
   * left. `pull` is the session's latest pull.
   */
  begin(pull: PullStep | undefined): void {
    this.#pull = pull
    const { keys, dots } = this.#progress.candidates
    if (keys.size + dots.length === 0) return this.#done()
    const { id, host } = this.#channel
    const count = host.sizes.candidates
    this.#asked = { keys: [...keys].slice(0, count), dots: dots.slice(0, count) }
    const { keys: named, dots: unknown } = this.#asked
    const asOfPull = this.#pull?.isCovered === true
    this.#channel.sendRequest('resolve', encodeResolve(host.replica, id, named, unknown, asOfPull))
  }

  handle(message: LinkMessage): void {
    if (message.type === 'resolved') this.#onResolved(message.body)
  }

  #onResolved(wire: Resolved): void {
    const asked = this.#asked
    if (asked.keys.length + asked.dots.length === 0) return
    const actors = decodeActors(wire.actors)
    if (actors === undefined || wire.answered === 0)
      return this.#channel.abortAsMalformed('resolved')
    const states: KeyState[] = []
    for (const key of wire.keys) {
      const state = decodeKeyState(key, actors, this.#channel.host.hash)
      if (state === undefined) return this.#channel.abortAsMalformed('resolved')
      states.push(state)
    }
    this.#asked = { keys: [], dots: [] }
    const { candidates } = this.#progress
    for (const key of asked.keys.slice(0, wire.answered)) candidates.keys.delete(key)
    const dotsAnswered = Math.max(0, wire.answered - asked.keys.length)
    candidates.dots.splice(0, Math.min(dotsAnswered, asked.dots.length))
    const pull = this.#pull
    const order =
      pull?.order?.recordExposedWatermarks(wire.exposure) === true ? pull.order : undefined
    const accepted =
      pull?.isCovered === true && order
        ? states.flatMap((one) => this.#restrictToPullSnapshot(one, order))
        : states
    this.#channel.commit(0, (change) => {
      const before = this.#progress.changedItemCount
      this.#applyKeys(change, accepted, wire.catchingUp)
      if (this.#progress.changedItemCount === before) return
      if (order === undefined) change.watermarks.markUnverified()
      else order.expose(change)
    })
    this.#channel.whenCommitted(() => this.begin(pull))
  }

  /**
   * Drops from the peer's version of a key the items that the peer received after this session's
   * pull. Such an item may be only a part of a multi-key write, or depend on writes that are
   * missing here (O7 search-as-of-pull).
   */
  #restrictToPullSnapshot(state: KeyState, order: PullOrder): KeyState[] {
    const isOld = (dot: Dot): boolean => this.#view.hasSeen(dot) === true
    // A peer that applied writes out of order may have removed an item before the pull, but
    // received its replacement only afterwards. Skip such a key, so that the removal is not applied
    // without the replacement (R5 atomic-replacement).
    const isDoubtful = !(order.isVerified && order.isInOrder) && state.removed.some(isOld)
    if (isDoubtful && !state.held.every(isOld)) {
      this.#progress.isUndecided = true
      return []
    }
    return [{ ...state, held: state.held.filter(isOld), items: state.items.filter(isOld) }]
  }

  #applyKeys(change: Change, states: readonly KeyState[], catchingUp: boolean): void {
    const { keys } = this.#progress.candidates
    const unresolved = new Set(keys)
    for (const state of states) {
      const removed = new Set(state.removed.map(dotToMapKey))
      if (state.hearsay.some((dot) => !removed.has(dotToMapKey(dot))))
        this.#progress.isUndecided = true
      const judge = this.#progress.withPlausibilityCheck(change, {
        isDead: (dot) => removed.has(dotToMapKey(dot)) && this.#view.hadSeenAtSnapshot(dot),
        judgeUnprovenRemovals: (items, vouched) => this.#view.judgeUnprovenRemovals(items, vouched),
        catchingUp,
        hasExpired: (item) => this.#view.hasExpired(item),
      })
      this.#progress.applyKey(change, state, judge)
    }
    // Leave unresolved keys to the next session: a retry now would get the same response.
    for (const key of keys) {
      if (unresolved.has(key)) continue
      keys.delete(key)
      this.#progress.isUndecided = true
    }
  }
}
