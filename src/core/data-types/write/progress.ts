/**
 * The state of a write that takes several commits.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Dot } from '../../map/item.ts'
import type { Ranked } from '../keys/orders.ts'

/** The progress of an EXPIRE or PERSIST of a format 1 key that spans several commits. */
export interface Format1Progress {
  /** The new expiry of the rewritten subkeys. */
  expiry?: number
  /** The last subkey that was rewritten. */
  subkey?: string | undefined
  /** The previous expiry times of the rewritten subkeys, which identify their generations. */
  generations?: Set<number>
  /** How many of `generations` the key's new TTL lists. Absent until that TTL is written. */
  generationsNamed?: number
  /** Whether all subkeys that existed at the start have been rewritten. */
  isRenewed?: boolean

  /**
   * The wall clock when the conversion to format 2 began. Items visible then are converted even if
   * their old TTL ends meanwhile.
   */
  convertsAt?: number
  /** The last subkey that was converted. */
  converted?: string
}

/**
 * The state that a write keeps between its steps. The caller starts with `{}`, and passes the same
 * object to each step.
 */
export interface Progress extends Format1Progress {
  /** The dot of the string that a put has written. */
  written?: Dot
  /**
   * Whether a delete found nothing visible. It still removes expired items
   * (E4 delete-includes-expired), but reports the key as missing.
   */
  foundNothing?: boolean
  /** Whether EXPIRE has already stored the new TTL, or has decided to delete the key instead. */
  hasRecords?: boolean
  isDelete?: boolean
  /**
   * The elements that `removeElementsByRank` selected, the index of the next one, and the number
   * removed.
   */
  ranked?: { parts: readonly Ranked[]; at: number; removed: number }
}
