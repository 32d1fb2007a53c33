/**
 * The state of a write that takes several commits.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Dot } from '../../map/item.ts'
import type { RankedElement } from '../keys/rank-indexes.ts'

/**
 * The progress of an EXPIRE or PERSIST on a key in data format 1. Such a command rewrites the key's
 * items, which can take several commits.
 */
export interface TtlRewriteProgress {
  /** The new expiry time that the key's items are given. */
  expiry?: number
  /** The cursor for resuming: the last internal key whose items were given the new expiry. */
  subkey?: string | undefined
  /**
   * The old expiry times of the items rewritten so far. Each identifies a key incarnation (see
   * `format1/expiry.ts`). The new TTL item must list these incarnations as live: a peer that saw
   * the old TTL run out would otherwise keep hiding their items.
   */
  incarnations?: Set<number>
  /**
   * The size of `incarnations` when this command last wrote the TTL item; absent before that. If
   * the set has grown by the end of the first pass, the TTL item is written again.
   */
  incarnationsNamed?: number
  /**
   * Whether EXPIRE or PERSIST has finished its first pass, which gives the key's items their new
   * expiry. A second pass handles the items that other writers added in the meantime.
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
   * Whether EXPIRE or PERSIST is past its first step, so that later commits skip that step. The
   * step stores the new deadline in expiry records, or sets `isDelete` if the deadline has passed.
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
