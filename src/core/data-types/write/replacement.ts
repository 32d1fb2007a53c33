/**
 * Replaces a key with a new set or sorted set, as SUNIONSTORE and ZUNIONSTORE do. This may take
 * several commits.
 *
 * The destination may also be an input, so a crash must not lose the members that it keeps.
 * Therefore new members are written first, and old ones are removed last (K17 write-before-remove).
 *
 * The new members start a new lifetime of the key, so the old TTL does not apply to them
 * (E1 generation-per-value).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { subkeyGenerations } from '../../expiry/expiring.ts'
import { newLifetime } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { encodeSubkey, subkeyPrefix } from '../keys/subkeys.ts'
import { findSubkeysSorted } from '../keys/map-view.ts'
import { estimateElementCount } from '../keys/user-keys.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { visibleKeyType } from '../read/reading.ts'
import { BY_TAG, PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import { PAGE_PARTS, STEP_MUTATIONS_MAX, take } from './step-limit.ts'
import { requireCapacityForMembers, withMemoryOverdraft } from './map-room.ts'
import { requireFormat2 } from './refusals.ts'

/** The maximum number of old elements to scan in one commit. */
const VISITED_MAX = 5_000

/** The members of a new set or sorted set. */
export interface NewCollection<T> {
  /**
   * Called once, before the first write. The result may be iterated in later commits, so it must
   * not depend on the map.
   */
  read: (txn: WriteTransaction) => Iterable<T>
  tag: PartTag
  name: (part: T) => string
  value?: (part: T) => Uint8Array
}

/**
 * A command that replaces `key` with `collection`, in one commit if both are small. It returns the
 * new size, and whether the key existed.
 */
export function makeReplaceCommand<T>(
  key: string,
  collection: NewCollection<T>,
): Command<{ size: number; existed: boolean }> {
  const { tag } = collection
  const outcome = { size: 0, existed: false }
  let replacement: Replacement | undefined
  let rest: Iterator<T>
  let page: T[] = []
  let at = 0
  return withMemoryOverdraft((txn) => {
    if (replacement === undefined) {
      txn.step.yieldIfFull()
      let parts = collection.read(txn)
      let names: Set<string> | undefined
      requireCapacityForMembers(txn, key, tag, () => {
        const all = [...parts]
        parts = all
        return (names = new Set(all.map(collection.name)))
      })
      rest = parts[Symbol.iterator]()
      page = take(rest, txn.step.wholeMax + 1)
      const { label, format } = BY_TAG[tag]
      if (format > 1 && page.length > 0) requireFormat2(txn, `${label}s`)
      outcome.existed = visibleKeyType(txn, key, txn.wall) !== undefined
      replacement = new Replacement(txn, { key, tag, size: page.length }, names)
    }
    replacement.begin(txn)
    for (; page.length > 0; page = take(rest, PAGE_PARTS), at = 0) {
      for (; at < page.length; at++, outcome.size++) {
        replacement.put(txn, collection.name(page[at]!), collection.value?.(page[at]!))
      }
    }
    replacement.end(txn)
    return outcome
  })
}

/**
 * Overwrites one key with a new set or sorted set. Call `prepareKey`, then `putMember` for each
 * member, then `removeOldValue`. If a call yields, repeat it in the next commit.
 */
class Replacement {
  readonly #key: string
  readonly #tag: PartTag
  readonly #prepare: Command<unknown>
  readonly #makeRoom: Command<void> | undefined
  readonly #removeRest = this.#makeRemoveCommand(() => false)
  #isOld: ((item: Item) => boolean) | undefined
  #lifetime = newLifetime(0)
  /** Whether the replacement may be split over several commits. A small one is atomic. */
  readonly #isLarge: boolean
  readonly #mutationsMin: number

  /**
   * `newMembers` lists all members of the new collection, and is given only when memory is low. The
   * key's other members are then removed first, to make room.
   */
  constructor(
    txn: WriteTransaction,
    { key, tag, size }: { key: string; tag: PartTag; size: number },
    names?: ReadonlySet<string>,
  ) {
    this.#key = key
    this.#tag = tag
    this.#mutationsMin = Math.max(size, estimateElementCount(txn, key))
    this.#isLarge = this.#mutationsMin > STEP_MUTATIONS_MAX
    this.#prepare = txn.rules.prepareReplacement(txn, key)
    this.#makeRoom =
      names && this.#makeRemoveCommand((of, name) => canBeStoreInput(of, tag) && names.has(name))
  }

  begin(txn: WriteTransaction): void {
    txn.step.expect(this.#mutationsMin)
    if (this.#isOld === undefined) {
      this.#prepare(txn)
      this.#isOld = createExistingItemFilter(txn, this.#key)
    }
    this.#makeRoom?.(txn)
  }

  put(txn: WriteTransaction, member: string, value?: Uint8Array): void {
    if (this.#isLarge) txn.step.yieldIfFull()
    const key = this.#key
    const name = encodeSubkey(key, this.#tag, member)
    this.#lifetime = txn.rules.putResult(txn, key, { name, value, lifetime: this.#lifetime })
  }

  end(txn: WriteTransaction): void {
    this.#removeRest(txn)
    txn.rules.endReplacement(txn, this.#key)
  }

  /**
   * Returns a command that removes the items that the key had when the replacement began. Items
   * that peers add later stay, because they were not inputs of the new collection.
   */
  #makeRemoveCommand(isSpared: (tag: PartTag, member: string) => boolean): Command<void> {
    let at = 0
    let after: string | undefined
    return (txn) => {
      const key = this.#key
      let visited = 0
      for (; at < PART_TAGS.length; at++, after = undefined) {
        const tag = PART_TAGS[at]!
        if (!this.#hasOldElements(txn, tag)) continue
        const start = subkeyPrefix(key, tag).length
        for (const name of findSubkeysSorted(txn, { key, tag, after }, () => true)) {
          if (this.#isLarge) txn.step.yieldIfFull()
          if (this.#mutationsMin > txn.step.wholeMax && ++visited > VISITED_MAX) txn.step.yieldNow()
          if (!isSpared(tag, name.slice(start))) this.#removeOldItems(txn, name)
          after = name
        }
      }
      // If the key has both a string and a collection, reads show the string. Remove the string
      // last, so that no old elements show meanwhile.
      this.#removeOldItems(txn, key)
    }
  }

  #hasOldElements(txn: WriteTransaction, tag: PartTag): boolean {
    return subkeyGenerations(txn, this.#key).some(
      ({ id, counts }) => id !== this.#lifetime.generation && counts.byTag[tag] + counts.old > 0,
    )
  }

  #removeOldItems(txn: WriteTransaction, name: string): void {
    const old = txn.siblings(name).filter(this.#isOld!)
    if (!old.every(isTombstone)) txn.rules.removeReplaced(txn, this.#key, name, old)
  }
}

/**
 * Whether a collection of type `tag` can be an input of a command such as ZUNIONSTORE whose result
 * has the type `resultTag`. A set (`m`) is a valid input for both sets and sorted sets.
 */
function canBeStoreInput(tag: PartTag, result: PartTag): boolean {
  return tag === result || tag === 'm'
}

/**
 * Returns a predicate that tells whether an item of the key already existed at the time of this
 * call. The predicate may be used in later commits.
 */
function createExistingItemFilter(txn: WriteTransaction, key: string): (item: Item) => boolean {
  const { committed } = txn
  const seen =
    committed.subkeyCounts.of(key) === undefined ? undefined : committed.context.snapshot()
  const changed = PART_TAGS.flatMap((tag) => txn.changed(key, tag)).flatMap((names) => [...names])
  const others = new Set([key, ...changed].flatMap((name) => txn.siblings(name)))
  return (item) => others.has(item) || seen?.covers(item.actor, item.counter) === true
}
