import type { ActorId } from '../../src/core/dots/bytes.ts'
import type { CausalContext } from '../../src/core/dots/context.ts'
import type { PackedVersionVector } from '../../src/core/dots/packed-version-vector.ts'

/** Raises the highest counter of an actor as bad memory would: the hashes of the context do not follow. */
export function flipCounter(context: CausalContext, actor: ActorId, by: number): void {
  context.hash()
  const counters = context.get(actor) as number[]
  const flipped = (counters[counters.length - 1]! += by)
  // The counters of a packed actor are a copy, so the flip must go into the version vector.
  if (context.covers(actor, flipped)) return
  const tiers = context as unknown as { packed: PackedVersionVector }
  tiers.packed = tiers.packed.withEntries([[actor, flipped]])
}
