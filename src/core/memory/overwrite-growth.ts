/**
 * An overwrite with a value of the same size can still enlarge its item: the dot and the timestamp
 * get longer, an element names the incarnation of its key, and a counter's total gains a digit or a
 * shard. A client controls none of that, so a full map does not charge for it.
 */
import { encodingLength } from 'uint8-varint'
import { dotToKeyIncarnationId, INCARNATION_BYTES, KIND_COUNTER, NEVER } from '../items/item.ts'
import type { Item } from '../items/item.ts'

/** Enough for one more shard of a counter, beside the longest header. */
const ITEM_GROWTH_MAX = 128

/** By how much the added items have more metadata than the items of the same key and kind that they replace. */
export function overwriteGrowth(added: readonly Item[], removed: readonly Item[]): number {
  if (added.length === 0 || removed.length === 0) return 0
  const idOf = ({ kind, key }: Item): string => `${kind} ${key}`
  const replacedBytes = new Map<string, number[]>()
  for (const item of removed) {
    const sizes = replacedBytes.get(idOf(item)) ?? []
    sizes.push(metadataBytes(item))
    replacedBytes.set(idOf(item), sizes)
  }
  let growth = 0
  for (const item of added) {
    const before = replacedBytes.get(idOf(item))?.shift() ?? Infinity
    growth += Math.min(Math.max(0, metadataBytes(item) - before), ITEM_GROWTH_MAX)
  }
  return growth
}

/** The encoded bytes that can differ between two writes of the same value. A counter has only such bytes. */
function metadataBytes(item: Item): number {
  if (item.kind === KIND_COUNTER) return item.envelopeBytes
  const { counter, tick, incarnation } = item
  const stampBytes = encodingLength(counter) + (tick === 0 ? 0 : 1 + encodingLength(tick))
  const deadline = item.deadline()
  const deadlineBytes = deadline === NEVER ? 0 : 1 + encodingLength(deadline)
  // The item that begins an incarnation leaves its id out.
  const namesIncarnation = incarnation !== undefined && incarnation !== dotToKeyIncarnationId(item)
  return stampBytes + deadlineBytes + (namesIncarnation ? INCARNATION_BYTES : 0)
}
