/**
 * The state of a write that takes several commits.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { Dot } from '../../map/item.ts'
import type { Ranked } from '../cells/orders.ts'
import type { Format1Progress } from '../format1/progress.ts'

/** What a write has done in its steps so far. The caller begins with `{}`, and passes the same object to each step. */
export interface Progress extends Format1Progress {
  /** The dot of the string that a put has written. */
  written?: Dot
  /** Whether a delete found only what had expired. It removes that (E4), but answers that nothing was there. */
  foundNothing?: boolean
  /** Whether EXPIRE has written its records, or has found that it is a delete. */
  hasRecords?: boolean
  isDelete?: boolean
  /** The parts that `removeRanked` has chosen, the index of the next one, and how many it has removed. */
  ranked?: { parts: readonly Ranked[]; at: number; removed: number }
}
