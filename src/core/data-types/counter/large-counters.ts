/** Finds the counters in which many daemons have left an item, so that an operator can reset them. */
import { databaseOf, stripDatabasePrefix } from '../keys/databases.ts'
import { parseSubkey } from '../keys/subkeys.ts'
import type { CounterSummaryIndex } from './summary-index.ts'

/** That many take about 0.4 MB of memory on every daemon. */
const LARGE_COUNTER_ITEMS = 1000
const REPORTED_COUNTERS_MAX = 5

export interface LargeCounter {
  database: number
  key: string
  /** Absent if the key itself is the counter. */
  part?: { kind: 'field' | 'score'; name: string }
  items: number
}

/** The largest first. The tombstones of a reset do not count, because they expire by themselves. */
export function findLargeCounters(counters: CounterSummaryIndex): LargeCounter[] {
  const large: LargeCounter[] = []
  for (const internalKey of counters.keys()) {
    const items = counters.get(internalKey)!.summedCount
    if (items < LARGE_COUNTER_ITEMS) continue
    const subkey = parseSubkey(internalKey)
    const key = subkey?.key ?? internalKey
    const counter: LargeCounter = {
      database: databaseOf(key),
      key: stripDatabasePrefix(key),
      items,
    }
    if (subkey) counter.part = { kind: subkey.tag === 'f' ? 'field' : 'score', name: subkey.field }
    large.push(counter)
  }
  return large.sort((a, b) => b.items - a.items).slice(0, REPORTED_COUNTERS_MAX)
}
