/**
 * How a format of the store turns a write into items. `attempt.ts` chooses the rules for each transaction: `format2.ts` has today's, and
 * `format1/rules.ts` those of a fleet that still has a daemon of 0.2.0 or earlier.
 *
 * The caller has checked the type of the key. A method that can be large may yield (`step-limit.ts`), and is then called again.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Collection } from '../../../api/data-types.ts'
import type { Dot, Item, Lifetime } from '../../map/item.ts'
import type { Progress } from './progress.ts'

/** The cell `name` of a key. `exists`: whether the key does. */
export interface Target {
  key: string
  name: string
  exists: boolean
}

/** A member of the result of a STORE command. `lifetime` is what `putResult` has returned for the member before it. */
export interface ResultMember {
  name: string
  value: Uint8Array | undefined
  lifetime: Lifetime
}

/** The items whose counts an increment adds to, those of them that it replaces, and its TTL. */
export interface IncrementBase {
  items: Item[]
  gone: Item[]
  ttl: { expiry: number } | { lifetime: Lifetime }
}

/** `Txn` is the `WriteTransaction`, which imports this file. */
export interface FormatRules<Txn> {
  /** Whether a delete also removes what has expired (E4). */
  readonly removesExpired: boolean
  /** Whether a string with a TTL is written after the parts that it replaces are gone. */
  readonly writesExpiringStringLast: boolean

  /** Writes a string in the place of `observed`, or of all strings of the key. `until` is 0 for no TTL. Returns its dot. */
  putString(
    txn: Txn,
    key: string,
    value: Uint8Array,
    until: number | 'keep',
    observed?: readonly Item[],
  ): Dot
  /** Writes a string as `putString` does, with a fixed TTL (E18). */
  putFixedString(
    txn: Txn,
    key: string,
    value: Uint8Array,
    until: number,
    observed?: readonly Item[],
  ): Dot
  /** The strings of a key that a version token can name. */
  stringsOf(txn: Txn, key: string): readonly Item[]
  /** Removes some of `stringsOf`. */
  removeStrings(txn: Txn, key: string, items: readonly Item[]): void

  /** Writes a field of a hash, or a member of a set. Returns whether it is new. */
  addPart(txn: Txn, target: Target, kind: Collection, value?: Uint8Array): boolean
  /** Removes one part of a collection. Returns whether it was visible. */
  removePart(txn: Txn, key: string, name: string): boolean
  removeAllParts(txn: Txn, key: string): void

  beginIncrement(txn: Txn, target: Target): IncrementBase

  /** DEL. Returns whether the key was visible. */
  removeKey(txn: Txn, key: string): boolean
  /** EXPIRE, and PERSIST with `until` 0. Returns whether the key exists. */
  setExpiry(txn: Txn, key: string, until: number, progress: Progress): boolean

  /** The steps of `replacement.ts`: what comes before the first member, each member, each old cell, and the end. */
  prepareReplacement(txn: Txn, key: string): (txn: Txn) => unknown
  putResult(txn: Txn, key: string, member: ResultMember): Lifetime
  removeReplaced(txn: Txn, key: string, name: string, old: readonly Item[]): void
  endReplacement(txn: Txn, key: string): void

  /** Writes never merge items of different generations. */
  generationOf(item: Item): string
  /** Whether compaction may write the items of a key again. */
  mayCompact(txn: Txn, key: string): boolean
}
