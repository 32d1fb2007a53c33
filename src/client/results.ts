/** What the calls of the client return, and how that is made of the daemon's answers. */
import { hash } from 'node:crypto'
import type { SiblingView } from '../api/daemon.ts'
import { COLLECTIONS, isCollection } from '../api/data-types.ts'
import type { Collection, KindWritten } from '../api/data-types.ts'
import { HearsayError } from '../errors.ts'
import { decodeKey, decodeUtf8 } from './text.ts'
import type { Value } from './text.ts'
import type { KeyChange } from './watch.ts'

/** The result of a write. It duplicates the daemon's type, so that the client's types do not depend on zod. */
export interface Written extends KindWritten {
  /** The id of the change: its writer and a counter. Absent if nothing was written, as by a delete of no key. */
  dot?: { actor: string; counter: number }
  /** The version token of the key right after this write. A later call can wait for it, or replace what it names. */
  token: string
  /** How many values this write replaced. */
  superseded: number
  /** With `wait`: the peers that have it on their disks. */
  durableOn?: string[]
  /** After a put with a TTL: why the clock of the daemon may be wrong. */
  clockDoubt?: string
}

/**
 * The type of a key that is no string. A counter's value is its digits. A collection's value is empty: `hgetall`,
 * `smembers` and so on read it.
 */
export type Kind = 'counter' | Collection

export interface Entry<V = string> {
  key: string
  value: V
  /** Absent for a string. */
  kind?: Kind
  /** The fields of a hash, with the option `fields`. */
  fields?: Record<string, V>
  /** With the option `delimiter`: this entry stands for all keys that begin with `key`, and its value is empty. */
  folder?: true
}

/** `value` is undefined if the key no longer exists: it was deleted or has expired. */
export interface Change<V = string> {
  key: string
  value: V | undefined
  /** Absent for a string. */
  kind?: Kind
  /** Set with `changesOnly` if the watch cannot tell whether a collection changed across a restart of the daemon. */
  uncertain?: true
}

export interface Scored<V = string> {
  member: V
  score: number
}

export interface ChangeBatch<V = string> {
  /** Each changed key appears once, with its latest value. */
  changes: Change<V>[]
  /**
   * `kept` means that a copy with this batch applied shows each daemon's writes whole and in their order. The daemon
   * cannot promise that while it is `catching-up`.
   */
  order: 'kept' | 'catching-up'
}

/**
 * The concurrent values of a key. A write with their `token` replaces only them. `getAll` always sets it, also for an absent key;
 * it is optional so that any array fits a variable of this type.
 */
export type Siblings<V = string> = V[] & { readonly token?: string }

/** The token is not enumerable, so the result still equals a plain array of its values. */
export function withToken<V>(values: V[], token: string): Siblings<V> {
  return Object.defineProperty(values, 'token', { value: token })
}

/** The token that names no value: a write with it replaces nothing. A daemon sends none for an absent key. `daemon/data/token.ts` has the format. */
export function tokenOfAbsentKey(key: Uint8Array): string {
  const checksum = hash('sha256', Buffer.concat([key, Buffer.of(0)]), 'buffer').subarray(0, 4)
  return Buffer.concat([Buffer.of(1), checksum]).toString('base64url')
}

type Form = 'text' | 'bytes' | undefined

export function decodeValue(bytes: Uint8Array, as: Form): Value {
  return as === 'bytes' ? bytes : decodeUtf8(bytes)
}

export function decodeHashFields(
  fields: readonly { field: Uint8Array; value: Uint8Array }[],
  as: Form,
): Record<string, Value> {
  return Object.fromEntries(
    fields.map(({ field, value }) => [decodeUtf8(field), decodeValue(value, as)]),
  )
}

export function decodePoppedValue({ value, valueBase64 }: Written, as: Form): Value | undefined {
  if (value !== undefined) return decodeValue(Buffer.from(value), as)
  return valueBase64 === undefined ? undefined : decodeValue(Buffer.from(valueBase64, 'base64'), as)
}

/** @internal Throws WRONG_KIND for a collection, which has no value of its own. */
export function throwIfCollection(key: string, kind: SiblingView['kind'] | undefined): void {
  if (!isCollection(kind)) return
  const { label, reader } = COLLECTIONS[kind]
  throw new HearsayError('WRONG_KIND', `${key} is a ${label}: read it with ${reader}`)
}

/** @internal */
export function kindOf(kind: SiblingView['kind'] | undefined): { kind?: Kind } {
  return kind === 'counter' || isCollection(kind) ? { kind } : {}
}

/** @internal Undefined if the key is not UTF-8. */
export function decodeChange(
  { key, value, kind, uncertain }: KeyChange,
  as: Form,
): Change<Value> | undefined {
  const name = decodeKey(key)
  if (name === undefined) return undefined
  return {
    key: name,
    value: value === undefined ? undefined : decodeValue(value, as),
    ...kindOf(kind),
    ...(uncertain && { uncertain }),
  }
}

export interface SyncState {
  /** Whether the daemon has a link to another member. */
  connected: boolean
  /** Whether a member has lately confirmed that the map lacks nothing. The only member of a fleet is always complete. */
  complete: boolean
  /** Since when writes of others may be missing. Undefined while the map is complete, and before its first sync. */
  completeAsOf: Date | undefined
  /**
   * At most this many writes of this daemon, one for each changed key or element, have reached no other member. It falls
   * with each comparison, and outlasts a restart. Undefined with a daemon of 0.9.0.
   */
  waitingWrites: number | undefined
}
