/**
 * The strategy interface by which a data format turns writes into items. `command-step.ts` picks
 * the implementation for each transaction. `format2.ts` is the current format, and
 * `format1/rules.ts` serves fleets that still have a daemon of 0.2.0 or earlier.
 *
 * The caller has checked the key's type. A method with unbounded work may yield
 * (`commit-work-limit.ts`), and is then called again in the next commit.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Collection } from '../../../api/data-types.ts'
import type { Increment } from '../counter/shards.ts'
import type { Dot, Item, KeyLifetime } from '../../items/item.ts'

/** The target of a write: the user's `key`, the internal key `name`, and whether `key` exists. */
export interface WriteTarget {
  key: string
  name: string
  exists: boolean
}

/**
 * One member that a command such as SUNIONSTORE writes to its destination. `name` is the member's
 * internal key. All members of one result share the same `lifetime`.
 */
export interface ReplacementMember {
  name: string
  value: Uint8Array | undefined
  lifetime: KeyLifetime
}

/** `Txn` is `WriteTransaction`. It is a type parameter to avoid an import cycle. */
export interface FormatRules<Txn> {
  /** Whether a delete also removes expired items (E4 delete-includes-expired). */
  readonly removesExpired: boolean
  /**
   * Whether SET deletes any collection under the key before it writes the string. A string only hides
   * elements, so any that a crash or a slow link has left would reappear when it ends (O13 type-change).
   */
  readonly writesStringLast: boolean

  /**
   * Writes a string that supersedes the items in `observed`, by default all string values of the
   * key. `until` is its deadline; 0 for no TTL. Returns the string's dot.
   */
  putString(
    txn: Txn,
    key: string,
    value: Uint8Array,
    until: number | 'keep',
    observed?: readonly Item[],
  ): Dot
  /**
   * Like `putString`, but with a fixed TTL: one that no later command can change (E18 fixed-ttl).
   */
  putStringWithFixedTtl(
    txn: Txn,
    key: string,
    value: Uint8Array,
    until: number,
    observed?: readonly Item[],
  ): Dot
  /**
   * The siblings stored under the key itself, without collection elements. A put or delete with a
   * version token supersedes only those of them that the token names.
   */
  stringSiblings(txn: Txn, key: string): readonly Item[]
  /** Removes some of the items that `stringSiblings` returned. */
  removeStrings(txn: Txn, key: string, items: readonly Item[]): void

  /** Writes a field of a hash, or a member of a set. Returns whether it is new. */
  addElement(txn: Txn, target: WriteTarget, kind: Collection, value?: Uint8Array): boolean
  /** Removes one element of a collection. Returns whether it was visible. */
  removeElement(txn: Txn, key: string, subkey: string): boolean
  removeAllElements(txn: Txn, key: string): void

  /** Adds `by` to this daemon's running total in a counter, a hash field or a score. */
  writeIncrement(txn: Txn, target: WriteTarget, by: Increment): void

  /** DEL. Returns whether the key was visible. */
  removeKey(txn: Txn, key: string): boolean
  /** Implements EXPIRE, or PERSIST if `until` is 0. The command returns whether the key exists. */
  makeExpireCommand(key: string, until: number): (txn: Txn) => boolean

  /**
   * This method and the next three are the phases in which a command such as SUNIONSTORE overwrites
   * a key (`key-replacement.ts`): prepare, write each new member, remove each old element, finish.
   */
  prepareReplacement(txn: Txn, key: string): (txn: Txn) => unknown
  putReplacementMember(txn: Txn, key: string, member: ReplacementMember): KeyLifetime
  removeReplacedItems(txn: Txn, key: string, internalKey: string, oldItems: readonly Item[]): void
  endReplacement(txn: Txn, key: string): void

  /**
   * The id of the key incarnation (one lifetime of a key) to which an item belongs. Writes never
   * merge items of different incarnations.
   */
  incarnationOf(item: Item): string
  /** Whether the background compaction of counters and TTLs may rewrite this key's items now. */
  mayCompact(txn: Txn, key: string): boolean
}

/** EXPIRE or PERSIST by the rules of each step. It begins again if the data format changes in between. */
export function expireInCurrentFormat<Txn extends { rules: FormatRules<Txn> }>(
  key: string,
  until: number,
): (txn: Txn) => boolean {
  let rules: FormatRules<Txn> | undefined
  let expire: (txn: Txn) => boolean
  return (txn) => {
    if (rules !== txn.rules) expire = (rules = txn.rules).makeExpireCommand(key, until)
    return expire(txn)
  }
}
