/** An open-loop load: puts of new keys at a fixed rate, with a watch at every node. */
import { setTimeout as sleep } from 'node:timers/promises'
import { newPuts, waitFor } from './systems/system.ts'
import type { Cluster, Writer } from './systems/system.ts'

const EVENT_WAIT_MS = 60_000

/** The latencies of one put, from its request. */
export interface Sample {
  /** The index of the node that took the put. */
  node: number
  acknowledgedMs: number
  /** Until the last node has reported the put to its watch. */
  visibleMs: number
}

/** Makes the keys of each run new. */
let runs = 0

export class Load {
  readonly #nodes: number
  readonly #writers: readonly Writer[]
  readonly #pending = new Map<string, { from: number; missing: number; sample: Sample }>()

  constructor(nodes: number, writers: readonly Writer[]) {
    this.#nodes = nodes
    this.#writers = writers
  }

  /** The writers take turns. Resolves when every put is acknowledged and visible on all nodes. */
  async offer(rate: number, seconds: number): Promise<Sample[]> {
    const samples: Promise<Sample>[] = []
    const begun = performance.now()
    for (const put of newPuts(`l${runs++}-`, rate * seconds)) {
      const early = begun + (samples.length * 1000) / rate - performance.now()
      if (early > 0) await sleep(early)
      const node = samples.length % this.#writers.length
      const sample = { node, acknowledgedMs: NaN, visibleMs: NaN }
      const from = performance.now()
      this.#pending.set(put.key, { from, missing: this.#nodes, sample })
      const writing = this.#writers[node]!.put(put).then(() => {
        sample.acknowledgedMs = performance.now() - from
        return sample
      })
      // A failure is thrown below.
      writing.catch(() => undefined)
      samples.push(writing)
    }
    const acknowledged = await Promise.all(samples)
    await waitFor('event for every put', async () => this.#pending.size === 0, EVENT_WAIT_MS)
    return acknowledged
  }

  onEvent(key: string): void {
    const put = this.#pending.get(key)
    if (put === undefined || --put.missing > 0) return
    this.#pending.delete(key)
    put.sample.visibleMs = performance.now() - put.from
  }
}

/** Runs `work` with a load that writes to the first `writing` nodes. */
export async function underLoad(
  { nodes }: Cluster,
  writing: number,
  work: (load: Load) => Promise<void>,
): Promise<void> {
  const writers = await Promise.all(nodes.slice(0, writing).map((node) => node.writer()))
  const load = new Load(nodes.length, writers)
  const ends = await Promise.all(nodes.map((node) => node.watch((key) => load.onEvent(key))))
  try {
    await work(load)
  } finally {
    await Promise.all(writers.map((writer) => writer.close()))
    for (const end of ends) end()
  }
}
