/**
 * What a full daemon deletes without asking anybody, rather than refuse a write (E11).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { peerOf } from '../../data-types/counter/shards.ts'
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
