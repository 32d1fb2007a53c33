/** A commit for the checks: read from the records of its batch, not from the reports of the core. */
import { toBinaryString } from '../../../src/core/dots/bytes.ts'
import { decodeIntervals } from '../../../src/core/dots/intervals.ts'
import type { Intervals } from '../../../src/core/dots/intervals.ts'
import { decodeItem } from '../../../src/core/items/item.ts'
import type { Dot, Item } from '../../../src/core/items/item.ts'
import type { RawBatch } from '../../../src/core/map/records/raw-batch.ts'
import { check, CheckFailure } from './check-failure.ts'
import type { Fact } from './facts.ts'
import { quickHash } from '../quick-hash.ts'

const CONTEXT = 'c'.charCodeAt(0)
const ITEM = 'i'.charCodeAt(0)
const ACTOR_END = 17
const HASH_BYTES = 16

export interface StoredItem extends Dot {
  envelope: Uint8Array
}

export function decoded({ envelope }: StoredItem): Item {
  const item = decodeItem(envelope, quickHash)
  check(item !== undefined, 'one content', () => 'a stored item does not decode')
  return item
}

export interface BatchAccount {
  /** Of the disk. */
  number: number
  items: StoredItem[]
  deletes: Dot[]
  context: [string, Intervals][]
  /** Puts that the node sees for the first time, held or not. */
  seen: Fact[]
  /** Removals that were held back for the longest allowed time and are applied now, each with an alarm (R13). */
  overdue: number
  /** Keys that lost items because a peer said so, within the limit. */
  unproven: number
  /** New mutations of this node. */
  own: Fact[]
  /** What they replace. */
  kills: Fact[]
}

export function readBatch(batch: RawBatch, number: number): BatchAccount {
  const account: BatchAccount = {
    number,
    items: [],
    deletes: batch.deletes.filter((key) => key[0] === ITEM).map(dotOfKey),
    context: batch.deletes.flatMap((key) =>
      key[0] === CONTEXT ? [[toBinaryString(key.subarray(1)), []]] : [],
    ),
    seen: [],
    overdue: 0,
    unproven: 0,
    own: [],
    kills: [],
  }
  for (const { key, value } of batch.puts) {
    if (key[0] === ITEM) {
      account.items.push({ ...dotOfKey(key), envelope: value.subarray(HASH_BYTES) })
    } else if (key[0] === CONTEXT) {
      const set = decodeIntervals(value)
      if (set === undefined) {
        throw new CheckFailure('stored context', 'a stored context does not decode')
      }
      account.context.push([toBinaryString(key.subarray(1)), set])
    }
  }
  return account
}

function dotOfKey(key: Uint8Array): Dot {
  const view = new DataView(key.buffer, key.byteOffset + ACTOR_END)
  return {
    actor: toBinaryString(key.subarray(1, ACTOR_END)),
    counter: view.getUint32(0) * 2 ** 32 + view.getUint32(4),
  }
}
