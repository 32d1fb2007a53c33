/**
 * In a fleet of two, a node that has shown a value of its peer never shows a value of another data type that the peer had removed before.
 * `shown-values.ts` judges one internal key at a time, and the types of a user key have different ones.
 */
import { COLLECTIONS, isCollection, isPartTag } from '../../../src/api/data-types.ts'
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { isTombstone } from '../../../src/core/data-types/counter/item-state.ts'
import { unexpiredSiblings } from '../../../src/core/data-types/incarnations/item-expiry.ts'
import { parseSubkey, userKeyOf } from '../../../src/core/data-types/keys/subkeys.ts'
import {
  createCommittedView,
  hasVisibleValue,
  visibleKeyType,
} from '../../../src/core/data-types/read/reading.ts'
import type { Delta } from '../../../src/core/map/delta.ts'
import { short } from '../fleet-text.ts'
import type { Observer, SimCluster, SimNode } from '../fleet.ts'
import { check } from './check-failure.ts'
import { covers, hasExpired } from './mutations.ts'
import type { Mutation } from './mutations.ts'

/** The tag of a collection, or the empty string for a string or a counter. */
const tagOf = (internalKey: string): string => parseSubkey(internalKey)?.tag ?? ''

export class ShownTypes implements Observer {
  readonly #fleet: SimCluster
  readonly #tagsByKey = new Map<string, Set<string>>()
  /** The user keys that have had more than one type. */
  readonly #retyped = new Set<string>()
  /** By node and user key, the values of the other node that it has shown. */
  readonly #shown = new Map<SimNode, Map<string, Set<Mutation>>>()

  constructor(fleet: SimCluster) {
    this.#fleet = fleet
  }

  wrote(_writer: SimNode, deltas: readonly Delta[]): void {
    for (const { key } of deltas.flatMap(({ item }) => item ?? [])) {
      const [userKey, tag] = [userKeyOf(key), tagOf(key)]
      if (tag !== '' && !isPartTag(tag)) continue
      const tags = (this.#tagsByKey.get(userKey) ?? new Set()).add(tag)
      this.#tagsByKey.set(userKey, tags)
      if (tags.size > 1) this.#retyped.add(userKey)
    }
  }

  /** A crash takes back the gossip that was not synced (R18), and a lost disk everything. */
  started(node: SimNode): void {
    for (const values of this.#shown.get(node)?.values() ?? [])
      for (const one of values) if (!covers(node, one)) values.delete(one)
  }

  damaged(node: SimNode): void {
    this.#shown.delete(node)
  }

  after(node: SimNode, event: CoreEvent): void {
    if (event.type !== 'committed' || this.#fleet.nodes.length !== 2) return
    this.#fleet.audit.judge('commits', () => {
      for (const key of this.#retyped) this.#checkKey(node, key)
    })
  }

  #checkKey(node: SimNode, key: string): void {
    const { audit, mutations } = this.#fleet
    const byKey = this.#shown.get(node) ?? new Map<string, Set<Mutation>>()
    const earlier = byKey.get(key) ?? new Set()
    this.#shown.set(node, byKey.set(key, earlier))
    for (const shown of this.#visibleValues(node, key)) {
      const later = [...earlier].find((one) => this.#hasReplaced(one, shown))
      if (shown.writer !== node) earlier.add(shown)
      if (later === undefined) continue
      const excuses = { ...mutations.excusesOfReturn(shown), 'bad-memory': node.broken }
      check(audit.excuses(excuses), 'no old value', () => {
        return `${node.id} shows ${short(shown)} of ${key} after ${short(later)} of another type`
      })
    }
  }

  /** Whether the run that wrote `later` had removed `old` by the end of that write. */
  #hasReplaced(later: Mutation, old: Mutation): boolean {
    if (tagOf(later.item!.key) === tagOf(old.item!.key)) return false
    const ofRun = this.#fleet.mutations.of(later.actor)
    const end = ofRun.slice(later.counter).find(({ endsWrite }) => endsWrite)!
    return old.supersededBy.some(
      ({ actor, counter }) => actor === later.actor && counter <= end.counter,
    )
  }

  #visibleValues(node: SimNode, key: string): Mutation[] {
    const view = createCommittedView(node.live.replica)
    const { wall } = this.#fleet.now(node)
    const type = visibleKeyType(view, key, wall)
    if (type === undefined) return []
    const names = isCollection(type) ? [...view.subkeys(key, COLLECTIONS[type].tag)] : [key]
    return names
      .map((name) => unexpiredSiblings(view, key, name, wall, view.siblings(name)))
      .filter((items) => hasVisibleValue(items, wall))
      .flat()
      .filter((item) => !isTombstone(item) && !hasExpired(item, wall))
      .flatMap((item) => this.#fleet.mutations.get(item) ?? [])
      .filter(({ item }) => item !== undefined)
  }
}
