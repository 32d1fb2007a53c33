/** The sum of many counter items, in a form that readers can merge like one of them. */
import { Item, KIND_COUNTER } from '../../items/item.ts'
import type { Dot, Stamp } from '../../items/item.ts'
import { ItemHeader } from '../../items/item-header.ts'
import { NO_SHARDS } from './shards.ts'
import type { CounterShard, CounterState } from './shards.ts'

const NO_HASH = { lane0: 0, lane1: 0, lane2: 0, lane3: 0 }
const NO_BYTES = new Uint8Array(0)

export interface ItemSum extends Pick<CounterShard, 'sum' | 'decimal'> {
  readonly incarnation: string
  /** The number of the summed items, and their size by `estimateItemBytes`. */
  readonly itemCount: number
  readonly itemBytes: number
  /** The deadlines that the summed items carry. */
  readonly deadlines: { keys(): Iterable<number> }
}

/** It has the dot and the timestamp of the latest summed item, and is never stored, sent or removed. */
export class SumItem extends Item {
  readonly total: ItemSum
  readonly counts: CounterState

  constructor(key: string, { actor, counter, ms, tick }: Dot & Stamp, total: ItemSum) {
    const { incarnation, sum, decimal } = total
    const header = Object.assign(new ItemHeader(), { key, actor, counter, ms, tick, incarnation })
    header.kind = KIND_COUNTER
    header.hasCounterShards = true
    super(header, NO_HASH, NO_BYTES)
    this.total = total
    // No daemon has the empty actor, and no real shard has this id.
    const shard = { actor: '', start: 1, at: 1, sum, decimal, ms: Infinity }
    this.counts = { plus: new Map([[`sum of ${incarnation}`, shard]]), minus: NO_SHARDS }
  }

  override deadline(): number {
    let latest = 0
    for (const deadline of this.total.deadlines.keys()) latest = Math.max(latest, deadline)
    return latest
  }
}
