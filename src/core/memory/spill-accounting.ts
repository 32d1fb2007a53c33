/**
 * What a write costs if memory is the limit of a map, and values can leave it.
 *
 * Rules: docs/internals/store.md#values-on-disk
 */
import { headLength } from '../items/item-head.ts'
import { KIND_REGISTER } from '../items/item.ts'
import type { Item } from '../items/item.ts'
import { overwriteGrowth } from './overwrite-growth.ts'

/** A map with values that are on a disk, or could go there. */
export interface DiskUsage {
  /** The bytes of the values that are on the disk. */
  bytes: number
  spillableBytes: number
  roomBytes: number
  freeBytes: number
  valueBytesMin: number
}

export function canSpill(item: Item, valueBytesMin: number): boolean {
  return (
    item.kind === KIND_REGISTER &&
    !item.hasCounts &&
    item.envelopeBytes - headLength(item) >= valueBytesMin
  )
}

/**
 * By how much the memory that a write needs exceeds its growth in size. Values that can leave memory
 * need none, and make no room for keys (V5 spillable-is-free). If the file may not grow, an added
 * value can only take the place of a removed one. On a full disk it stays in memory, and those
 * removed from the disk make no room at all (V6 full-disk).
 */
export function memoryBeyondSize(
  { roomBytes, freeBytes, valueBytesMin }: DiskUsage,
  added: readonly Item[],
  removed: readonly Item[],
): number {
  let [addedLarge, addedSmall, removedLarge, removedOnDisk] = [0, 0, 0, 0]
  for (const item of added) {
    if (canSpill(item, valueBytesMin)) addedLarge += bytesBesideKey(item)
    else addedSmall += bytesBesideKey(item)
  }
  for (const item of removed) {
    if (canSpill(item, valueBytesMin)) removedLarge += bytesBesideKey(item)
    removedOnDisk += item.bytesOnDisk
  }
  // A full map still takes a small value in the place of a large one.
  const ifSpilled = Math.max(0, removedLarge - addedSmall) - addedLarge
  if (addedLarge < roomBytes) return ifSpilled
  const takesTheirPlace =
    addedLarge < freeBytes && addedLarge <= removedLarge + overwriteGrowth(added, removed)
  return takesTheirPlace ? Math.min(ifSpilled, removedOnDisk) : removedOnDisk
}

function bytesBesideKey({ envelopeBytes, key }: Item): number {
  return envelopeBytes - key.length
}
