/** One running fleet of each system. They take short turns, because the speed of a machine drifts. */
import type { Bench, Turn } from './bench-run.ts'
import type { Cluster, System } from './systems/system.ts'

export type FleetWork = (cluster: Cluster, turn: Turn) => Promise<unknown>

export interface RunningFleets {
  open(system: System, nodes: number): Promise<Cluster>
  alternate(setting: string, work: FleetWork): Promise<void>
}

/** Closes at the end all fleets that `use` has opened. */
export async function withFleets(
  bench: Bench,
  use: (fleets: RunningFleets) => Promise<void>,
): Promise<void> {
  const clusters = new Map<System, Cluster>()
  try {
    await use({
      async open(system, nodes) {
        const cluster = await system.open(nodes)
        clusters.set(system, cluster)
        return cluster
      },
      alternate: (setting, work) =>
        bench.alternate(setting, [...clusters.keys()], async (turn) => {
          await work(clusters.get(turn.system)!, turn)
        }),
    })
  } finally {
    await Promise.all(Array.from(clusters.values(), (cluster) => cluster.close()))
  }
}
