/** The writes that create a counter, a hash or a set again, as it is in an export or a backup. */
import type { Operation, SiblingView } from '../../api/daemon.ts'

export interface Restorable {
  kind: SiblingView['kind']
  value: Uint8Array
  expiresAt?: number
  /** `beside`: one more value of the same field. The one that is shown comes last. */
  fields?: { field: Uint8Array; value: Uint8Array; beside?: boolean }[]
  members?: Uint8Array[]
  /** More of the key has been written before. */
  continued: boolean
}

/** Replaces what the key has. Undefined for kinds that are created by writing their values. */
export function restoreOperations(key: Uint8Array, whole: Restorable): Operation[] | undefined {
  const { kind, value, expiresAt, fields = [], members = [], continued } = whole
  const life = expiresAt === undefined ? {} : { expiresAt }
  if (kind === 'counter') {
    // If nothing were added to it, the string would not be a counter.
    return [
      { op: 'put', key, value, ...life },
      { op: 'incr', key, by: 0n },
    ]
  }
  if (kind !== 'hash' && kind !== 'set') return undefined
  const [first, ...rest]: Operation[] = [
    ...fields.map((one) => ({ op: 'hset' as const, key, ...one })),
    ...members.map((member) => ({ op: 'sadd' as const, key, member })),
  ]
  if (first === undefined) return undefined
  if (continued) return [first, ...rest]
  // As soon as the key exists: later writes keep its expiry.
  const expiry: Operation[] = expiresAt === undefined ? [] : [{ op: 'expire', key, expiresAt }]
  return [{ op: 'delete', key }, first, ...expiry, ...rest]
}
