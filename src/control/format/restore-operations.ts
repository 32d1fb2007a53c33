/** The writes that create a counter or a collection again, as it is in an export or a backup. */
import { parseRedisInteger } from '../../core/data-types/index.ts'
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Part } from '../../api/data-types.ts'
import type { Operation, SiblingView } from '../../api/daemon.ts'

export interface Restorable {
  kind: SiblingView['kind']
  value: Uint8Array
  expiresAt?: number
  parts?: readonly Part[]
  /** More of the key has been written before. */
  continued: boolean
}

/**
 * The siblings that can be restored: the winner, and the strings beside it. Hidden values of other types would come back as
 * strings.
 */
export function restorableSiblings<T extends Pick<SiblingView, 'kind'>>(
  siblings: readonly T[],
): T[] {
  return siblings.filter(({ kind }, at) => at === 0 || kind === 'register' || kind === 'unknown')
}

/** The writes that replace a key with this counter or collection. Undefined for a string, which a put restores. */
export function buildRestoreOperations(
  key: Uint8Array,
  whole: Restorable,
): Operation[] | undefined {
  const { kind, value, expiresAt, parts = [], continued } = whole
  const expiry = expiresAt === undefined ? {} : { expiresAt }
  if (kind === 'counter') {
    // If nothing were added to it, the string would not be a counter.
    const isWhole = parseRedisInteger(value) !== undefined
    return [
      { op: 'put', key, value, ...expiry },
      isWhole ? { op: 'incr', key, by: 0n } : { op: 'incrfloat', key, by: '0' },
    ]
  }
  if (!isCollection(kind)) return undefined
  const op = COLLECTIONS[kind].add
  const [first, ...rest] = parts.map((part) => ({ op, key, ...part }) as Operation)
  if (first === undefined) return undefined
  if (continued) return [first, ...rest]
  // As soon as the key exists: later writes keep its expiry.
  const expire: Operation[] = expiresAt === undefined ? [] : [{ op: 'expire', key, expiresAt }]
  return [{ op: 'delete', key }, first, ...expire, ...rest]
}
