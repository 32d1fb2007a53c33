/**
 * The strategy interface by which a store format turns writes into items. `attempt.ts` picks one
 * per transaction: `format2.ts` is current, and `format1/rules.ts` serves fleets that still have a
 * daemon of 0.2.0 or earlier.
 *
 * The caller has checked the key's type. A method with unbounded work may yield (`step-limit.ts`),
 * and is then called again.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Collection } from '../../../api/data-types.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import type { Progress } from './progress.ts'

/** The target of a write: the user's `key`, the internal key `name`, and whether `key` exists. */
export interface Target {
  key: string
  name: string
  exists: boolean
}

/**
 * A member of a STORE command's result. `lifetime` is the TTL generation and deadline that all
 * members of the result share.
 */
export interface ResultMember {
  name: string
  value: Uint8Array | undefined
  lifetime: Lifetime
}

/**
 * The inputs of an increment: the counter's current `items`, those that the new item supersedes
 * (`gone`), and the new item's TTL.
 */
export interface IncrementBase {
  items: Item[]
  gone: Item[]
  ttl: { expiry: number } | { lifetime: Lifetime }
}

/** `Txn` is `WriteTransaction`. It is a type parameter to avoid an import cycle. */
export interface FormatRules<Txn> {
  /** Whether a delete also removes expired items (E4 delete-includes-expired). */
  readonly removesExpired: boolean
  /** Whether SET with a TTL removes the key's collection subkeys before it writes the string. */
  readonly writesExpiringStringLast: boolean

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
  /** Writes a string as `putString` does, with a fixed TTL (E18 fixed-ttl). */
  putFixedString(
    txn: Txn,
    key: string,
    value: Uint8Array,
    until: number,
    observed?: readonly Item[],
  ): Dot
  /** The string items of a key that a version token can refer to. */
  stringsOf(txn: Txn, key: string): readonly Item[]
  /** Removes a subset of the items from `stringsOf`. */
  removeStrings(txn: Txn, key: string, items: readonly Item[]): void

  /** Writes a field of a hash, or a member of a set. Returns whether it is new. */
  addPart(txn: Txn, target: Target, kind: Collection, value?: Uint8Array): boolean
  /** Removes one element of a collection. Returns whether it was visible. */
  removePart(txn: Txn, key: string, name: string): boolean
  removeAllParts(txn: Txn, key: string): void

  beginIncrement(txn: Txn, target: Target): IncrementBase

  /** DEL. Returns whether the key was visible. */
  removeKey(txn: Txn, key: string): boolean
  /** EXPIRE, and PERSIST with `until` 0. Returns whether the key exists. */
  setExpiry(txn: Txn, key: string, until: number, progress: Progress): boolean

  /**
   * This method and the next three are the phases in which a STORE command overwrites a key
   * (`replacement.ts`): prepare, write each new member, remove each old element, finish.
   */
  prepareReplacement(txn: Txn, key: string): (txn: Txn) => unknown
  putResult(txn: Txn, key: string, member: ResultMember): Lifetime
  removeReplaced(txn: Txn, key: string, name: string, old: readonly Item[]): void
  endReplacement(txn: Txn, key: string): void

  /** The generation id of an item. Writes never merge items of different generations. */
  generationOf(item: Item): string
  /** Whether compaction may rewrite the items of a key. */
  mayCompact(txn: Txn, key: string): boolean
}
