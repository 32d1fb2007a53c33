/**
 * W18: replication latency against offered load. One client puts new keys at a fixed rate, and does not wait for
 * acknowledgements (open loop). The latency of a put ends when the last node reports it to a watch.
 *
 * The fleet of five first does the work of W3, for its throughput.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Bench, Notes, Turn, Workload } from '../bench-run.ts'
import { metered, quantile } from '../meter.ts'
import { hearsay } from '../systems/hearsay.ts'
import { newPuts, waitFor } from '../systems/system.ts'
import type { Cluster, System, Writer } from '../systems/system.ts'
import { measureConvergence } from './w3-convergence.ts'

/** Lets a JIT compiler see the code. */
const WARM_UP = { rate: 1_000, seconds: 2 }
const THROUGHPUT_FIGURES = ['until all have all', 'wire bytes per key per other node']
const EVENT_WAIT_MS = 60_000

/** A writer at the first node, and a watch at every node. */
export class Load {
  readonly #cluster: Cluster
  readonly #writer: Writer
  #ends: (() => void)[] = []
  readonly #pending = new Map<string, { from: number; missing: number }>()
  #latencies: number[] = []
  #runs = 0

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
    for (const put of newPuts(`l${this.#runs++}-`, rate * seconds)) {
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

  async measure(rate: number, seconds: number, note: Notes): Promise<void> {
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

/** `first` runs on the fleet that has just started. */
async function measureFleet(
  bench: Bench,
  nodes: number,
  rates: readonly number[],
  first?: (cluster: Cluster, turn: Turn) => Promise<void>,
): Promise<void> {
  const systems: System[] = [hearsay, ...bench.rivalsAmong('etcd', 'NATS KV')]
  await bench.alternate(`${nodes} nodes`, systems, async (turn) => {
    const cluster = await turn.system.open(nodes)
    try {
      await first?.(cluster, turn)
      const load = await Load.on(cluster)
      await load.offer(WARM_UP.rate, bench.size(1, WARM_UP.seconds))
      for (const rate of rates) await load.measure(rate, bench.size(1, secondsAt(rate)), turn.note)
      await load.close()
    } finally {
      await cluster.close()
    }
  })
}

/** At least 150 puts, for the p99. */
function secondsAt(rate: number): number {
  return rate < 100 ? 3 : rate < 1_000 ? 2 : 1
}

export const w18: Workload = {
  id: 'W18',
  title: 'latency until the last node has a put, against offered load',
  async run(bench) {
    await measureFleet(bench, 3, bench.size([50, 500], [50, 200, 500, 1_000, 2_000]))
    if (bench.quick) return
    await measureFleet(bench, 5, [50], (cluster, turn) => {
      const note: Notes = (figure, unit, value) => {
        if (THROUGHPUT_FIGURES.includes(figure)) turn.note(figure, unit, value)
      }
      return measureConvergence(cluster, { ...turn, note }, 10_000)
    })
  },
}
