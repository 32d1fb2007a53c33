/**
 * Replication latency against offered load. One client puts new keys at a fixed rate, and does not wait for
 * acknowledgements (open loop). The latency of a put ends when the last node reports it to a watch.
 *
 * Each system starts one fleet, which is measured once while it is cold. It then works for a while, because V8 optimises only
 * code that has run often. The warm fleets take turns, and the others are idle meanwhile. At the end the warm fleets of five do
 * the work of `convergence`, for their throughput.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Bench, Notes, Turn, Workload } from '../bench-run.ts'
import { besideBusyCore } from '../machine.ts'
import { metered, quantile } from '../meter.ts'
import { withFleets } from '../running-fleets.ts'
import type { FleetWork, RunningFleets } from '../running-fleets.ts'
import { hearsay } from '../systems/hearsay.ts'
import { newPuts, waitFor } from '../systems/system.ts'
import type { Cluster, Writer } from '../systems/system.ts'
import { measureConvergence } from './convergence.ts'

/**
 * Every fleet gets the burst. Only hearsay has a JIT compiler, so only its fleets get the steady load too. That load must leave
 * CPU time to the compiler, and last until most of its work is done: the measurement pays for the rest.
 */
const BURST = { rate: 1_000, seconds: 2 }
const STEADY = { rate: 50, seconds: 60 }
const EVENT_WAIT_MS = 60_000

/** Makes the keys of each run new. */
let runs = 0

/** A writer at the first node, and a watch at every node. */
export class Load {
  readonly #cluster: Cluster
  readonly #writer: Writer
  #ends: (() => void)[] = []
  readonly #pending = new Map<string, { from: number; missing: number }>()
  #latencies: number[] = []

  private constructor(cluster: Cluster, writer: Writer) {
    this.#cluster = cluster
    this.#writer = writer
  }

  static async on(cluster: Cluster): Promise<Load> {
    const load = new Load(cluster, await cluster.nodes[0]!.writer())
    load.#ends = await Promise.all(
      cluster.nodes.map((node) => node.watch((key) => load.#arrived(key))),
    )
    return load
  }

  /** The latency of each put, milliseconds. */
  async offer(rate: number, seconds: number): Promise<number[]> {
    this.#latencies = []
    const acknowledged: Promise<void>[] = []
    const begun = performance.now()
    for (const put of newPuts(`l${runs++}-`, rate * seconds)) {
      const early = begun + (acknowledged.length * 1000) / rate - performance.now()
      if (early > 0) await sleep(early)
      this.#pending.set(put.key, { from: performance.now(), missing: this.#cluster.nodes.length })
      const writing = this.#writer.put(put)
      // A failure is thrown below.
      writing.catch(() => undefined)
      acknowledged.push(writing)
    }
    await Promise.all(acknowledged)
    await waitFor('event for every put', async () => this.#pending.size === 0, EVENT_WAIT_MS)
    return this.#latencies
  }

  async measure(rate: number, note: Notes): Promise<void> {
    // At least 150 puts, for the p99.
    const seconds = rate < 100 ? 3 : 2
    const { result, window } = await metered(this.#cluster.nodes, () => this.offer(rate, seconds))
    note(`p50 at ${rate} writes/s`, 'ms', quantile(result, 0.5))
    note(`p99 at ${rate} writes/s`, 'ms', quantile(result, 0.99))
    note(`CPU per write at ${rate} writes/s`, 'ms', (window.cpuSeconds * 1000) / result.length)
  }

  async close(): Promise<void> {
    await this.#writer.close()
    for (const end of this.#ends) end()
  }

  #arrived(key: string): void {
    const put = this.#pending.get(key)
    if (put === undefined || --put.missing > 0) return
    this.#pending.delete(key)
    this.#latencies.push(performance.now() - put.from)
  }
}

async function underLoad(cluster: Cluster, work: (load: Load) => Promise<void>): Promise<void> {
  const load = await Load.on(cluster)
  try {
    await work(load)
  } finally {
    await load.close()
  }
}

/** Starts a fleet of each system, measures it at `coldRate`, and warms it up. */
async function warmUp(
  bench: Bench,
  fleets: RunningFleets,
  nodes: number,
  coldRate: number,
): Promise<void> {
  for (const system of [hearsay, ...bench.rivalsAmong('etcd', 'NATS KV')]) {
    await bench.once(`${nodes} nodes, cold`, system, async ({ note }) => {
      await underLoad(await fleets.open(system, nodes), async (load) => {
        await load.measure(coldRate, note)
        await load.offer(BURST.rate, BURST.seconds)
        if (system.isHearsay === true) await load.offer(STEADY.rate, bench.size(1, STEADY.seconds))
      })
    })
  }
}

function latencyAt(...rates: number[]): FleetWork {
  return (cluster, { note }) =>
    underLoad(cluster, async (load) => {
      for (const rate of rates) await load.measure(rate, note)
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
