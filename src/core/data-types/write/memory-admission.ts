/**
 * Memory admission for commands that replace a whole key. They can span several commits, and a
 * rejection in between would leave the key half written. So memory is checked before their first
 * commit, and their later commits may exceed the normal limit.
 *
 * An atomic write needs no such check, because it is rejected as a whole.
 */
import { ITEM_OVERHEAD_BYTES, estimateItemBytes } from '../../items/item.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import { RANKED_ELEMENT_BYTES } from '../keys/rank-indexes.ts'
import { isTombstone } from '../counter/item-state.ts'
import { visibleKeyType } from '../read/reading.ts'
import { BY_TAG, COLLECTIONS, isCollection, PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { netGrowthBytes } from './transaction-memory.ts'
import type { Command, WriteTransaction } from './transaction.ts'

/** A moved item has a new dot and timestamp, whose encoding can be longer by this much. */
const MOVE_GROWTH_MAX = 32
/** An upper bound on the memory of one set or sorted set member, excluding its internal key. */
const MEMBER_BYTES = ITEM_OVERHEAD_BYTES + 100
/** An item stores its internal key twice: as a string, and in its encoded form. */
const KEY_COPIES = 2

/**
 * Rejects a copy or move of a collection that would not fit. `clearsTarget`: whether the current
 * contents of `to` are freed.
 */
export function requireMemoryForCopyOrRename(
  txn: WriteTransaction,
  { from, to, isMove }: { from: string; to: string; isMove: boolean },
  clearsTarget: boolean,
): void {
  const kind = visibleKeyType(txn, from, txn.wall)
  if (txn.step.isAtomic || !isCollection(kind)) return
  const { committed } = txn
  const count = committed.subkeyCounts.of(from)?.[COLLECTIONS[kind].tag] ?? 0
  const keyGrowthBytes = KEY_COPIES * count * (to.length - from.length)
  // A move brings values into memory, where they stay unless the disk has room.
  const roomBytes = committed.diskBytes > 0 ? committed.disk!.roomBytes : 0
  const movedBytes = (): number => Math.max(0, unfreedBytes(txn, from) - roomBytes)
  txn.budget.requireCapacity(
    keyGrowthBytes + (isMove ? Math.max(0, committed.diskBytes - roomBytes) : committed.bytes),
    () =>
      keyGrowthBytes +
      (isMove ? movedBytes() : keyMemoryBytes(txn, from)) -
      (clearsTarget ? keyMemoryBytes(txn, to) - unfreedBytes(txn, to) : 0),
  )
}

/**
 * Rejects a command such as SUNIONSTORE if overwriting `key` with the result would exceed the map's
 * memory limit. `members` lists the result. That can be slow, so it is called only if the map is
 * near the limit.
 */
export function requireMemoryForNewMembers(
  txn: WriteTransaction,
  key: string,
  tag: PartTag,
  members: () => Iterable<string>,
): void {
  if (txn.step.isAtomic) return
  const { bytes, size } = txn.committed
  const bytesPerMember = MEMBER_BYTES + rankIndexBytesPerElement(tag) + KEY_COPIES * key.length
  txn.budget.requireCapacity(bytes + size * bytesPerMember, () => {
    let needed = 0
    for (const name of members()) {
      needed += bytesPerMember + KEY_COPIES * name.length
      // If a sorted set replaces a plain set (tag `m`) that also has `name`, the two members have
      // different subkeys and coexist until the command ends. So count the old member too.
      if (tag !== 'm') needed += internalKeyMemoryBytes(txn, encodeSubkey(key, 'm', name))
    }
    return needed - keyMemoryBytes(txn, key) + unfreedBytes(txn, key)
  })
}

/**
 * Wraps a multi-commit command so that the memory limit does not reject it halfway. After the first
 * commit, a commit is exempt from the normal limit if either condition holds:
 *
 * - The command as a whole has not grown the map: it only uses memory that it freed earlier.
 * - The map stays within the higher limit that applies to writes from peers.
 *
 * The higher limit is read only once, in the first commit. That limit depends on the free V8 heap,
 * so the command's temporary allocations would otherwise lower it midway.
 */
export function withRelaxedMemoryLimit<T>(command: Command<T>): Command<T> {
  let capacity: number | undefined
  let totalGrowth = 0
  return (txn) => {
    const firstMutationIndex = txn.mutations.length
    try {
      return command(txn)
    } finally {
      const { memory, bytes } = txn.committed
      const growth = netGrowthBytes(txn.mutations.slice(firstMutationIndex), txn.committed)
      totalGrowth += growth
      if (capacity === undefined) capacity = memory.capacityForPeers
      else if (totalGrowth <= 0 || bytes + growth <= capacity)
        txn.budget.exemptFromMemoryLimit(growth)
    }
  }
}

/**
 * Lets RENAME move one element even if the map is at its memory limit. The moved item can be a few
 * bytes larger, because it has a new dot and timestamp. The move consists of the mutations from
 * `firstMutationIndex` on.
 */
export function exemptRenameFromMemoryLimit(
  txn: WriteTransaction,
  firstMutationIndex: number,
): void {
  txn.budget.exemptFromMemoryLimit(
    Math.min(
      MOVE_GROWTH_MAX,
      netGrowthBytes(txn.mutations.slice(firstMutationIndex), txn.committed),
    ),
  )
}

/** The memory that a key takes, including all its elements. Scans the whole key. */
function keyMemoryBytes(txn: WriteTransaction, key: string): number {
  let bytes = internalKeyMemoryBytes(txn, key)
  for (const tag of PART_TAGS) {
    for (const name of txn.subkeys(key, tag))
      bytes += internalKeyMemoryBytes(txn, name, rankIndexBytesPerElement(tag))
  }
  return bytes
}

/** The part of a key whose removal makes no room: its values on disk, if memory is the limit. */
function unfreedBytes(txn: WriteTransaction, key: string): number {
  if (txn.committed.diskBytes === 0 || !txn.committed.memory.isBoundByMemory) return 0
  const bytesIn = (name: string): number =>
    txn.siblings(name).reduce((sum, item) => sum + item.bytesOnDisk, 0)
  let bytes = bytesIn(key)
  for (const tag of PART_TAGS) for (const name of txn.subkeys(key, tag)) bytes += bytesIn(name)
  return bytes
}

function internalKeyMemoryBytes(
  txn: WriteTransaction,
  internalKey: string,
  indexBytes = 0,
): number {
  let bytes = 0
  for (const item of txn.siblings(internalKey))
    if (!isTombstone(item)) bytes += estimateItemBytes(item) + indexBytes
  return bytes
}

function rankIndexBytesPerElement(tag: PartTag): number {
  return BY_TAG[tag].order === undefined ? 0 : RANKED_ELEMENT_BYTES
}
