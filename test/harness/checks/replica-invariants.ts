/**
 * The invariants of a replica that take a scan of all its items to check. The simulator asserts
 * them between commits; a daemon does not.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { isSummaryExact } from './exact-summary.ts'
import { invariant } from '../../../src/core/base/invariant.ts'
import * as intervals from '../../../src/core/dots/intervals.ts'
import type { Replica } from '../../../src/core/map/replica.ts'
import { WATERMARK_ENTRIES_MAX } from '../../../src/core/map/watermarks/watermarks.ts'

export function assertReplicaInvariants(replica: Replica): void {
  assertContext(replica)
  assertItems(replica)
  assertWatermarks(replica)
  for (const key of replica.counters.keys()) assertSummary(replica, key)
}

function assertContext({ context }: Replica): void {
  let [dots, gaps] = [0, 0]
  for (const [, seen] of context) {
    const isCanonical = seen.length > 0 && intervals.isValid(seen)
    invariant(isCanonical, 'R9 dot-per-change', 'equal sets of dots may have different hashes')
    dots += intervals.count(seen)
    gaps += intervals.count(intervals.gaps(seen))
  }
  const isCounted = dots === context.dots && gaps === context.gapCount
  invariant(isCounted, 'R9 dot-per-change', 'the context miscounts its dots or gaps')
}

function assertItems(replica: Replica): void {
  const countByKey = new Map<string, number>()
  let count = 0
  for (const { key, actor, counter } of replica.fromKey('')) {
    invariant(replica.context.covers(actor, counter), 'R3 removals-last', 'an item has no dot')
    const isIndexed = replica.held(actor, counter)?.key === key
    invariant(isIndexed, 'R4 seen-before-removed', 'a stored item looks dead')
    countByKey.set(key, (countByKey.get(key) ?? 0) + 1)
    count++
  }
  const isSummed = count === replica.size && count === replica.sum(undefined, undefined).count
  invariant(isSummed, 'R8 loss-detection', 'the indexes have different items')
  for (const [key, siblings] of countByKey) {
    const isCounted = replica.siblingCount(key) === siblings
    invariant(isCounted, 'R5 atomic-replacement', 'a pull would not list all siblings of a key')
  }
}

function assertSummary(replica: Replica, key: string): void {
  const isExact = isSummaryExact(replica.condensedSiblings(key), replica.siblings(key))
  invariant(isExact, 'K22 exact-summary', 'a counter differs from the merge of its items')
}

function assertWatermarks({ watermarks }: Replica): void {
  const { marks, isVerified } = watermarks.state
  const entriesMax = isVerified ? WATERMARK_ENTRIES_MAX : 0
  invariant(marks.size <= entriesMax, 'O6 exact-watermarks', 'there are too many watermarks')
}
