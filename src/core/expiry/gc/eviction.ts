/**
 * What a full daemon deletes without asking anybody, rather than refuse a write (E11).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { peerOf } from '../../dots/dot.ts'
import type { Item } from '../../map/item.ts'
import { sizeOf } from '../../map/item.ts'
import { boundAt } from '../../map/replica.ts'
import type { Replica } from '../../map/replica.ts'
import { creatorOf } from '../generation.ts'
import type { Generation } from '../generation-index.ts'

/**
 * Garbage that takes about `bytes`, or all of it. What was written last goes first: absent members are least likely to know it.
 * `creator`: only what this daemon has created.
 */
export function generationsToEvict(
  { generations }: Replica,
  wall: number,
  bytes: number,
  creator: string | undefined,
): Generation[] {
  const garbage = [...generations.allGarbage(wall)].filter(
    ({ id }) => creator === undefined || peerOf(creatorOf(id).actor) === creator,
  )
  garbage.sort((a, b) => b.writtenAt - a.writtenAt)
  let count = 0
  for (let left = bytes; left > 0 && count < garbage.length; count++) left -= garbage[count]!.bytes
  return garbage.slice(0, count)
}

/** The same for strings whose fixed TTL is over. Nobody can have extended them, so the oldest go first (E18). */
export function fixedToEvict(
  replica: Replica,
  wall: number,
  bytes: number,
  creator: string | undefined,
): Item[] {
  const items: Item[] = []
  let left = bytes
  for (const item of replica.hasFixed ? replica.fromBound(boundAt(1, 0)) : []) {
    if (left <= 0 || item.expiry > wall) break
    if (!item.isFixed || (creator !== undefined && peerOf(item.actor) !== creator)) continue
    items.push(item)
    left -= sizeOf(item)
  }
  return items
}
