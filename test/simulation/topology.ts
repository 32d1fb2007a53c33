/** Which nodes of a world know each other's addresses. */
import type { SimNode } from '../harness/fleet.ts'
import { Seeded } from '../harness/seeded.ts'
import { membersOf } from './scenario.ts'
import type { World } from './scenario.ts'

const SPARSE_LINKS = 4

export function topologyOf(world: World, seed: number): (a: SimNode, b: SimNode) => boolean {
  const { topology, hidden = 0 } = world
  const nodes = membersOf(world)
  // If neither of two nodes is dialled, they cannot find each other.
  const isDialled = ({ index }: SimNode): boolean => index < nodes - hidden
  if (hidden > 0) return (a, b) => isDialled(a) || isDialled(b)
  if (topology === 'full' || (world.isLegacy === true && nodes < 4)) return () => true
  if (topology === 'star') return (a, b) => a.index === 0 || b.index === 0
  if (topology === 'chain') return (a, b) => Math.abs(a.index - b.index) === 1
  const isNext = (a: SimNode, b: SimNode): boolean => {
    const apart = Math.abs(a.index - b.index)
    return apart === 1 || apart === nodes - 1
  }
  if (topology === 'ring') return isNext
  // A ring, so that all are connected, and some links across it.
  const random = new Seeded(seed, 'topology')
  const across = new Set<number>()
  for (let i = 0; i < (nodes * (SPARSE_LINKS - 2)) / 2; i++) {
    across.add(random.int(0, nodes - 1) * nodes + random.int(0, nodes - 1))
  }
  return (a, b) =>
    isNext(a, b) || across.has(a.index * nodes + b.index) || across.has(b.index * nodes + a.index)
}
