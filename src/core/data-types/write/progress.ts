/**
 * The state of a write that takes several commits.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Dot } from '../../map/item.ts'
import type { RankedElement } from '../keys/rank-indexes.ts'

/**
 * The progress of a multi-commit EXPIRE or PERSIST. Only keys in data format 1 need it, because
 * there a TTL change rewrites the key's items.
 */
export interface TtlRewriteProgress {
  /** The new expiry time that the key's items are given. */
  expiry?: number
  /** The cursor for resuming: the last internal key whose items were given the new expiry. */
  subkey?: string | undefined
  /**
   * The old expiry times of the rewritten items. Data format 1 encodes a key incarnation id in each
   * expiry time. The new TTL item stores these ids, to tell peers that those incarnations have not
   * expired.
   */
  incarnations?: Set<number>
  /**
   * The size of `incarnations` when the new TTL was last written; absent before the first write. If
   * the set has grown since, the TTL is written again.
   */
  incarnationsNamed?: number
  /**
   * Whether the first pass of rewriting the items' expiry times is done. A second pass then
   * rewrites the items that other writers added in the meantime.
   */
  isRenewed?: boolean

  /**
   * The wall-clock time at which the conversion to data format 2 began. Expiry is checked against
   * this time, so that no item expires in the middle of the conversion.
   */
  convertsAt?: number
  /** The cursor for resuming: the last internal key that was converted to data format 2. */
  converted?: string
}

/**
 * The state that a write keeps between its commits. The caller starts with `{}`, and passes the
 * same object each time that it resumes the write.
 */
export interface WriteProgress extends TtlRewriteProgress {
  /** The dot of the string that a put has written. */
  written?: Dot
  /**
   * Whether a delete found nothing visible. It still removes expired items
   * (E4 delete-includes-expired), but reports the key as missing.
   */
  foundNothing?: boolean
  /**
   * Whether EXPIRE or PERSIST has written its expiry records, or found that it needs none. A
   * resumed command then skips that step.
   */
  hasRecords?: boolean
  /** Whether EXPIRE was given a deadline in the past, and so deletes the key. */
  isDelete?: boolean
  /**
   * The elements that `removeElementsByRank` selected, the index of the next one, and the number
   * removed.
   */
  ranked?: { parts: readonly RankedElement[]; at: number; removed: number }
}
