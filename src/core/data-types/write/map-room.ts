/**
 * Room in the map for the commands that replace a whole key. They can take several commits, and a refusal between two of them would
 * leave the key half done. So they are checked before their first step, and are let through after it.
 *
 * An atomic write needs no such check: it is refused as a whole.
 */
import { ITEM_BYTES, sizeOf } from '../../map/item.ts'
import { cellName } from '../cells/cells.ts'
import { RANKED_BYTES } from '../cells/orders.ts'
import { isTombstone } from '../counter/item-counts.ts'
import { kindOf } from '../read/reading.ts'
import { BY_TAG, COLLECTIONS, isCollection, PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { growthOf } from './budget.ts'
import type { Command, WriteTransaction } from './transaction.ts'

/** A moved item has a new dot and timestamp, whose encoding can be longer by this much. */
const MOVE_GROWTH_MAX = 32
/** At most what a stored member takes in the map, besides its name. */
const PART_BYTES = ITEM_BYTES + 100
/** An item has its name twice: as text, and in its envelope. */
const NAME_COPIES = 2

/** Refuses to copy or move a collection that would not fit. `clearsTarget`: whether what `to` has now is freed. */
export function needRoomForTransfer(
  txn: WriteTransaction,
  { from, to, isMove }: { from: string; to: string; isMove: boolean },
  clearsTarget: boolean,
): void {
  const kind = kindOf(txn, from, txn.wall)
  if (txn.step.isAtomic || !isCollection(kind)) return
  const { committed } = txn
  const count = committed.cellCounts.of(from)?.[COLLECTIONS[kind].tag] ?? 0
  const names = NAME_COPIES * count * (to.length - from.length)
  txn.budget.needRoom(
    names + (isMove ? 0 : committed.bytes),
    () => names + (isMove ? 0 : memoryOf(txn, from)) - (clearsTarget ? memoryOf(txn, to) : 0),
  )
}

/** Refuses to replace a key by members that would not fit. `members` is called only where memory may be short. */
export function needRoomForMembers(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  members: () => Iterable<string>,
): void {
  if (txn.step.isAtomic) return
  const { bytes, size } = txn.committed
  const each = PART_BYTES + indexBytesOf(tag) + NAME_COPIES * key.length
  txn.budget.needRoom(bytes + size * each, () => {
    let needed = 0
    for (const name of members()) {
      needed += each + NAME_COPIES * name.length
      // The members of a set stay until its sorted set is whole.
      if (tag !== 'm') needed += memoryOfCell(txn, cellName(key, 'm', name))
    }
    return needed - memoryOf(txn, key)
  })
}

/**
 * Lets the later steps of a command take back what it has freed, and use the reserve for writes of peers. That is the reserve at
 * its start: its own garbage lowers the limits.
 */
export function withRoomToFinish<T>(command: Command<T>): Command<T> {
  let capacity: number | undefined
  let total = 0
  return (txn) => {
    const first = txn.mutations.length
    try {
      return command(txn)
    } finally {
      const { memory, bytes } = txn.committed
      const growth = growthOf(txn.mutations.slice(first))
      total += growth
      if (capacity === undefined) capacity = memory.capacityForPeers
      else if (total <= 0 || bytes + growth <= capacity) txn.budget.exemptFromMemoryLimit(growth)
    }
  }
}

/** Lets a full map take the move of one part, whose mutations begin at the index `first`. */
export function allowMove(txn: WriteTransaction, first: number): void {
  txn.budget.exemptFromMemoryLimit(Math.min(MOVE_GROWTH_MAX, growthOf(txn.mutations.slice(first))))
}

/** What a key takes in the map. This reads all of its cells. */
function memoryOf(txn: WriteTransaction, key: string): number {
  let bytes = memoryOfCell(txn, key)
  for (const tag of PART_TAGS) {
    for (const name of txn.cells(key, tag)) bytes += memoryOfCell(txn, name, indexBytesOf(tag))
  }
  return bytes
}

function memoryOfCell(txn: WriteTransaction, name: string, indexBytes = 0): number {
  let bytes = 0
  for (const item of txn.siblings(name)) if (!isTombstone(item)) bytes += sizeOf(item) + indexBytes
  return bytes
}

function indexBytesOf(tag: PartTag): number {
  return BY_TAG[tag].order === undefined ? 0 : RANKED_BYTES
}
