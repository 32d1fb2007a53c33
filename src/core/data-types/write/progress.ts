/**
 * The state of a write that takes several commits.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Dot } from '../../map/item.ts'
import type { Ranked } from '../cells/orders.ts'
import type { Format1Progress } from '../format1/progress.ts'

/**
 * The state that a write keeps between its steps. The caller starts with `{}`, and passes the same
 * object to each step.
 */
export interface Progress extends Format1Progress {
  /** The dot of the string that a put has written. */
  written?: Dot
  /**
   * Whether a delete found nothing visible. It still removes expired items (E4), but reports the
   * key as missing.
   */
  foundNothing?: boolean
  /** Whether EXPIRE has written its expiry records, or has turned into a delete. */
  hasRecords?: boolean
  isDelete?: boolean
  /** The parts that `removeRanked` selected, the index of the next one, and the number removed. */
  ranked?: { parts: readonly Ranked[]; at: number; removed: number }
}
