/** Shapes of simulated fleets. */
import { TUNING_DEFAULTS } from '../../src/net/tuning.ts'
import { Seeded } from './seeded.ts'

/** Who is linked with whom, both ways, by number. */
export type Topology = readonly ReadonlySet<number>[]

const RING_LINKS_PER_SIDE = 2

export function topologyOf(count: number, isLinked: (a: number, b: number) => boolean): Topology {
  const all = Array.from({ length: count }, (_, index) => index)
  return all.map((a) => new Set(all.filter((b) => a !== b && (isLinked(a, b) || isLinked(b, a)))))
}

/** As daemons link themselves (`src/net/policy/neighbourhood.ts`): a ring in the order of the numbers, and random links. */
export function meshOf(count: number, linksWanted = TUNING_DEFAULTS.linksWanted): Topology {
  const links = Array.from({ length: count }, () => new Set<number>())
  const link = (a: number, b: number): void => {
    links[a]!.add(b)
    links[b]!.add(a)
  }
  for (let a = 0; a < count; a++) {
    for (let step = 1; step <= RING_LINKS_PER_SIDE; step++) link(a, (a + step) % count)
  }
  const random = new Seeded(1, 'links')
  for (let a = 0; a < count; a++) {
    while (links[a]!.size < Math.min(linksWanted, count - 1)) {
      const b = random.int(0, count - 1)
      if (b !== a) link(a, b)
    }
  }
  return links
}

/** Only the first `hubs` members can be dialled. */
export function hubsOf(count: number, hubs: number): Topology {
  return topologyOf(count, (a) => a < hubs)
}
