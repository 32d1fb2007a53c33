/**
 * The part of key reconciliation for keys that may have changed their data type (O13 type-change).
 *
 * A candidate is requested after the elements of other types that its user key has here. So the elements
 * that the peer has removed are gone when the value arrives that would hide them.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import {
  findElementsOfOtherTypes,
  hasElementsOfAnotherType,
  mayHideAnotherType,
  typeIdOf,
  userKeyOf,
} from '../../data-types/hooks/type-changes.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../items/item.ts'
import type { KeyState } from '../key-state.ts'
import type { PeerView } from '../peer-view.ts'
import type { RepairHost } from '../repair-host.ts'

export interface RequestedKey {
  key: string
  /** False for an element that is compared only because the next candidate may hide it. */
  isCandidate: boolean
}

export class TypeComparison {
  readonly #host: RepairHost
  readonly #peerView: PeerView
  /** By type id, the last element that the peer has answered for. */
  readonly #cursors = new Map<string, string>()
  /** The user keys of the elements that the latest response lists as stored. The peer may have removed those of earlier ones. */
  readonly #withElementsAtPeer = new Set<string>()

  constructor(host: RepairHost, peerView: PeerView) {
    this.#host = host
    this.#peerView = peerView
  }

  /** Returns up to `count` keys for the next request. */
  chooseKeys(candidates: Iterable<string>, count: number): RequestedKey[] {
    const chosen: RequestedKey[] = []
    const cursors = new Map<string, string>()
    const cursorOf = (id: string): string | undefined => cursors.get(id) ?? this.#cursors.get(id)
    // This session cannot remove a later element. One is still requested, to see if the peer has the type.
    const isWanted = (item: Item): boolean =>
      this.#peerView.wasDotInFetchedContext(item) || cursorOf(typeIdOf(item.key)) === undefined
    for (const candidate of candidates) {
      for (const key of findElementsOfOtherTypes(
        this.#host.replica,
        candidate,
        cursorOf,
        isWanted,
      )) {
        // The last place is left free, so that a candidate shares its request with an element.
        if (chosen.length > 0 && chosen.length + 1 >= count) return chosen
        chosen.push({ key, isCandidate: false })
        cursors.set(typeIdOf(key), key)
      }
      if (chosen.length === count || chosen.push({ key: candidate, isCandidate: true }) === count)
        break
    }
    return chosen
  }

  /** Returns the candidates among the keys that the peer has answered for. */
  onAnswered(keys: readonly RequestedKey[], states: readonly KeyState[]): Set<string> {
    const [candidates, elements] = [new Set<string>(), new Set<string>()]
    for (const { key, isCandidate } of keys) (isCandidate ? candidates : elements).add(key)
    for (const key of elements) this.#cursors.set(typeIdOf(key), key)
    this.#withElementsAtPeer.clear()
    for (const { key, held } of states)
      if (elements.has(key) && held.length > 0) this.#withElementsAtPeer.add(userKeyOf(key))
    return candidates
  }

  /**
   * Returns the state without the items that may hide an element which the peer has removed. An item
   * that is later than the pull may have replaced elements after their comparison.
   */
  withoutUnsafeItems(change: Change, state: KeyState, isCandidate: boolean): KeyState {
    const { key, held, items } = state
    const isConcurrent =
      held.length > 0 &&
      this.#withElementsAtPeer.has(userKeyOf(key)) &&
      hasElementsOfAnotherType(change, key)
    if (isCandidate && isConcurrent) this.#host.concurrentTypes.add(typeIdOf(key))
    if (!mayHideAnotherType(change, items)) return state
    const isSafe = isCandidate && items.every((one) => this.#peerView.wasDotInFetchedContext(one))
    return isSafe ? state : { ...state, items: [] }
  }
}
