/**
 * Replaces a key with a new set or sorted set, as SUNIONSTORE and ZUNIONSTORE do. This may take
 * several commits.
 *
 * The destination may also be an input, as in `SUNIONSTORE a a b`. If `a` were cleared first, a
 * crash would lose its elements for good. So the new elements are written first, and the old ones
 * are removed last (K17 write-before-remove).
 *
 * The new elements start a new lifetime of the key, so the old TTL does not apply to them
 * (E1 incarnation-per-value).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { keyIncarnationsWithElements } from '../incarnations/item-expiry.ts'
import { newKeyLifetime, OWN_INCARNATION } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { ItemSet } from '../../items/item-identity.ts'
import { encodeSubkey, subkeyPrefix } from '../keys/subkeys.ts'
import { findSubkeysSorted } from '../keys/map-view.ts'
import { estimateElementCount } from '../keys/user-keys.ts'
import { isTombstone } from '../counter/item-state.ts'
import { visibleKeyType } from '../read/reading.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { Command, WriteTransaction } from './transaction.ts'
import { ELEMENTS_PER_PAGE, STEP_MUTATIONS_MAX, take } from './commit-work-limit.ts'
import { requireMemoryForNewMembers, withRelaxedMemoryLimit } from './memory-admission.ts'
import { removeItems } from './item-writes.ts'
import { replaceWithTombstones } from '../counter/resets.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { removeKeyTtl } from '../old-ttl/removal.ts'

/** The maximum number of old elements to scan in one commit. */
const SCANNED_ELEMENTS_MAX = 5_000

/** The members of a new set or sorted set. */
export interface NewCollection<T> {
  /**
   * Returns the new members. Called once, before the first write. The iterable must not read the
   * map lazily, because it may be consumed in later commits.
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
  let replacement: KeyReplacement | undefined
  let rest: Iterator<T>
  let page: T[] = []
  let at = 0
  return withRelaxedMemoryLimit((txn) => {
    if (replacement === undefined) {
      txn.step.yieldIfFull()
      let members = collection.read(txn)
      let newMembers: Set<string> | undefined
      requireMemoryForNewMembers(txn, key, tag, () => {
        const all = [...members]
        members = all
        return (newMembers = new Set(all.map(collection.name)))
      })
      rest = members[Symbol.iterator]()
      page = take(rest, txn.step.singleCommitMutationsMax + 1)
      outcome.existed = visibleKeyType(txn, key, txn.wall) !== undefined
      replacement = new KeyReplacement(txn, { key, tag, size: page.length }, newMembers)
    }
    replacement.beginReplacement(txn)
    for (; page.length > 0; page = take(rest, ELEMENTS_PER_PAGE), at = 0) {
      for (; at < page.length; at++, outcome.size++) {
        replacement.putMember(txn, collection.name(page[at]!), collection.value?.(page[at]!))
      }
    }
    replacement.removeOldValue(txn)
    return outcome
  })
}

/**
 * Overwrites one key with a new set or sorted set. Call `beginReplacement`, then `putMember` for
 * each member, then `removeOldValue`. Each call may throw `Yield` to end a full commit. In that
 * case, repeat the call in the next commit.
 */
class KeyReplacement {
  readonly #key: string
  readonly #tag: PartTag
  readonly #makeRoom: Command<void> | undefined
  readonly #removeRemaining = this.#makeRemoveCommand(() => false)
  #isOldItem: ((item: Item) => boolean) | undefined
  #lifetime = newKeyLifetime(0)
  /**
   * Whether the key's old or new collection is so large that writing may take several commits.
   * Otherwise the key is overwritten atomically.
   */
  readonly #isLarge: boolean
  readonly #mutationsMin: number

  /**
   * Pass `newMembers`, all members of the new collection, only if memory is low. In that case, old
   * members that are not in `newMembers` are removed before any write, to make room.
   */
  constructor(
    txn: WriteTransaction,
    { key, tag, size }: { key: string; tag: PartTag; size: number },
    newMembers?: ReadonlySet<string>,
  ) {
    this.#key = key
    this.#tag = tag
    this.#mutationsMin = Math.max(size, estimateElementCount(txn, key))
    this.#isLarge = this.#mutationsMin > STEP_MUTATIONS_MAX
    this.#makeRoom =
      newMembers &&
      this.#makeRemoveCommand(
        (of, name) => isValidSetOperationInput(of, tag) && newMembers.has(name),
      )
  }

  beginReplacement(txn: WriteTransaction): void {
    txn.step.allowMultipleCommitsIfLarge(this.#mutationsMin)
    this.#isOldItem ??= makeIsOldItemPredicate(txn, this.#key)
    this.#makeRoom?.(txn)
  }

  putMember(txn: WriteTransaction, member: string, value?: Uint8Array): void {
    if (this.#isLarge) txn.step.yieldIfFull()
    const key = this.#key
    const name = encodeSubkey(key, this.#tag, member)
    const lifetime = this.#lifetime
    const gone = replaceWithTombstones(txn, key, name, txn.siblings(name))
    const item = txn.replaceItems(name, gone, { lifetime, ...(value && { value }) })!
    // The first member starts a new key incarnation, which the others share.
    if (lifetime.incarnation === OWN_INCARNATION)
      this.#lifetime = { ...lifetime, incarnation: keyIncarnationIdOf(item) }
  }

  removeOldValue(txn: WriteTransaction): void {
    this.#removeRemaining(txn)
    removeKeyTtl(txn, this.#key)
  }

  /**
   * Returns a command that removes the key's old items, except for the members that `shouldKeep`
   * accepts. An item is old if it existed at the first call of `beginReplacement`. Items that
   * arrive from peers later are concurrent writes, and must survive.
   */
  #makeRemoveCommand(shouldKeep: (tag: PartTag, member: string) => boolean): Command<void> {
    let at = 0
    let after: string | undefined
    return (txn) => {
      const key = this.#key
      let visited = 0
      for (; at < PART_TAGS.length; at++, after = undefined) {
        const tag = PART_TAGS[at]!
        if (!this.#hasElementsToReplace(txn, tag)) continue
        const start = subkeyPrefix(key, tag).length
        for (const name of findSubkeysSorted(txn, { key, tag, after }, () => true)) {
          if (this.#isLarge) txn.step.yieldIfFull()
          if (
            this.#mutationsMin > txn.step.singleCommitMutationsMax &&
            ++visited > SCANNED_ELEMENTS_MAX
          )
            txn.step.yieldNow()
          if (!shouldKeep(tag, name.slice(start))) this.#removeOldItems(txn, name)
          after = name
        }
      }
      // If the key has both a string and a collection, reads show the string. Remove the string
      // last, so that no old elements show meanwhile.
      this.#removeOldItems(txn, key)
    }
  }

  #hasElementsToReplace(txn: WriteTransaction, tag: PartTag): boolean {
    return keyIncarnationsWithElements(txn, this.#key).some(
      ({ id, counts }) =>
        id !== this.#lifetime.incarnation && counts.format2ByType[tag] + counts.format1Count > 0,
    )
  }

  #removeOldItems(txn: WriteTransaction, internalKey: string): void {
    const old = txn.siblings(internalKey).filter(this.#isOldItem!)
    if (!old.every(isTombstone)) removeItems(txn, this.#key, internalKey, old)
  }
}

/**
 * Whether a collection of type `tag` can be an input of a command such as ZUNIONSTORE whose result
 * has the type `resultTag`. A set (`m`) is a valid input for both sets and sorted sets.
 */
function isValidSetOperationInput(tag: PartTag, resultTag: PartTag): boolean {
  return tag === resultTag || tag === 'm'
}

/**
 * Returns a predicate that tells whether an item of the key already existed at the time of this
 * call. The predicate may be used in later commits.
 */
function makeIsOldItemPredicate(txn: WriteTransaction, key: string): (item: Item) => boolean {
  const { committed } = txn
  const seen =
    committed.subkeyCounts.of(key) === undefined ? undefined : committed.context.snapshot()
  const changed = PART_TAGS.flatMap((tag) => txn.changed(key, tag)).flatMap((names) => [...names])
  const others = new ItemSet([key, ...changed].flatMap((name) => txn.siblings(name)))
  return (item) => others.has(item) || seen?.covers(item.actor, item.counter) === true
}
