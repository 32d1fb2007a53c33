/**
 * Replication latency against offered load. One client puts new keys at a fixed rate, and does not wait for
 * acknowledgements (open loop). The latency of a put ends when the last node reports it to a watch.
 *
 * Each system starts one fleet, which is measured once while it is cold. It then works for a while, because V8 optimises only
 * code that has run often. The warm fleets take turns, and the others are idle meanwhile. At the end the warm fleets of five do
 * the work of `measurements/convergence.ts`, for their throughput.
 */
import type { Bench, Notes, Turn, Workload } from '../bench-run.ts'
import { underLoad } from '../load.ts'
import type { Load } from '../load.ts'
import { besideBusyCore } from '../machine.ts'
import { metered, quantile } from '../meter.ts'
import { withFleets } from '../running-fleets.ts'
import type { FleetWork, RunningFleets } from '../running-fleets.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { Cluster } from '../systems/system.ts'
import { measureConvergence } from '../measurements/convergence.ts'

/**
 * Every fleet gets the burst. Only hearsay has a JIT compiler, so only its fleets get the steady load too. That load must leave
 * CPU time to the compiler, and last until most of its work is done: the measurement pays for the rest.
 */
const BURST = { rate: 1_000, seconds: 2 }
const STEADY = { rate: 50, seconds: 60 }
/**
 * Builds take turns under the steady load. Otherwise only the first would idle for a minute before
 * it is measured, and the result would depend on their order.
 */
const STEADY_TURN_SECONDS = 5

async function measure(cluster: Cluster, load: Load, rate: number, note: Notes): Promise<void> {
  // At least 150 puts, for the p99.
  const seconds = rate < 100 ? 3 : 2
  const { result, window } = await metered(cluster.nodes, () => load.offer(rate, seconds))
  const latencies = result.map(({ visibleMs }) => visibleMs)
  note(`p50 at ${rate} writes/s`, 'ms', quantile(latencies, 0.5))
  note(`p99 at ${rate} writes/s`, 'ms', quantile(latencies, 0.99))
  note(`CPU per write at ${rate} writes/s`, 'ms', (window.cpuSeconds * 1000) / result.length)
}

/** Starts a fleet of each system, measures it at `coldRate`, and warms it up. */
async function warmUp(
  bench: Bench,
  fleets: RunningFleets,
  nodes: number,
  coldRate: number,
): Promise<void> {
  const builds: Cluster[] = []
  for (const system of [hearsay, ...bench.rivalsAmong('etcd', 'NATS KV')]) {
    await bench.once(`${nodes} nodes, cold`, system, async ({ note }) => {
      const cluster = await fleets.open(system, nodes)
      await underLoad(cluster, 1, async (load) => {
        await measure(cluster, load, coldRate, note)
        await load.offer(BURST.rate, BURST.seconds)
      })
      if (system.isHearsay === true) builds.push(cluster)
    })
  }
  for (let left = bench.size(1, STEADY.seconds); left > 0; left -= STEADY_TURN_SECONDS) {
    const seconds = Math.min(left, STEADY_TURN_SECONDS)
    for (const cluster of builds)
      await underLoad(cluster, 1, async (load) => void (await load.offer(STEADY.rate, seconds)))
  }
}

function latencyAt(...rates: number[]): FleetWork {
  return (cluster, { note }) =>
    underLoad(cluster, 1, async (load) => {
      for (const rate of rates) await measure(cluster, load, rate, note)
    })
}

function throughput(cluster: Cluster, turn: Turn): Promise<void> {
  const note: Notes = (figure, unit, value) => {
    if (figure === 'until all have all') turn.note(figure, unit, value)
  }
  const costs: Turn['costs'] = ({ cpuSeconds }) =>
    turn.note('CPU of all processes', 's', cpuSeconds)
  return measureConvergence(cluster, { ...turn, note, costs }, 10_000)
}

export const latencyWorkload: Workload = {
  id: 'latency',
  title: 'latency until the last node has a put, against offered load',
  async run(bench) {
    await withFleets(bench, async (fleets) => {
      await warmUp(bench, fleets, 3, 500)
      await fleets.alternate(
        '3 nodes',
        latencyAt(...bench.size([50, 500], [50, 200, 500, 1_000, 2_000])),
      )
      await besideBusyCore(() => fleets.alternate('3 nodes, one core busy', latencyAt(500)))
    })
    bench.compare('3 nodes', 'p50 at 500 writes/s', 'etcd', '≤ 1.6')
    bench.compare('3 nodes, one core busy', 'p50 at 500 writes/s', 'etcd', '≤ 3')
    if (bench.quick) return
    await withFleets(bench, async (fleets) => {
      await warmUp(bench, fleets, 5, 50)
      await fleets.alternate('5 nodes', latencyAt(50))
      await fleets.alternate('5 nodes, all write', throughput)
    })
    bench.compare('5 nodes', 'p50 at 50 writes/s', 'etcd', '≤ 1.1')
  },
}
