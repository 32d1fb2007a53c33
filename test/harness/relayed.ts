/** Two daemons with relays between them: a partition that works on every machine. */
import { PARTITION_SETTINGS } from './partition-cases.ts'
import type { Sides } from './partition-cases.ts'
import type { ProcessCluster } from './daemons.ts'
import { Relays } from './network.ts'

export async function relayedSides(fleet: ProcessCluster): Promise<Sides> {
  const network = await Relays.create(fleet)
  const daemons = await fleet.startMany(2, PARTITION_SETTINGS, (i) => network.options(i))
  return { network, daemons, left: [0], right: [1] }
}
