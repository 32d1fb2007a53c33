/** Time from a put until the last node of an idle fleet reports it to a watch. One process measures both. */
import type { Turn } from '../bench-run.ts'
import { metered, quantile } from '../meter.ts'
import { newPuts } from '../systems/system.ts'
import type { Cluster, Node, Put, Writer } from '../systems/system.ts'

/** Long enough for the previous put to be finished everywhere. */
const PAUSE_MS = 20
const EVENT_WAIT_MS = 30_000

class Arrivals {
  readonly #nodes: readonly Node[]
  #key = ''
  #missing = 0
  #done: () => void = () => undefined

  constructor(nodes: readonly Node[]) {
    this.#nodes = nodes
  }

  async open(): Promise<() => void> {
    const ends = await Promise.all(
      this.#nodes.map((node) =>
        node.watch((key) => {
          if (key === this.#key && --this.#missing === 0) this.#done()
        }),
      ),
    )
    return () => {
      for (const end of ends) end()
    }
  }

  /** Resolves with the time when the last node has reported the key. */
  async of(key: string): Promise<number> {
    this.#key = key
    this.#missing = this.#nodes.length
    let deadline: NodeJS.Timeout | undefined
    try {
      return await new Promise<number>((resolve, reject) => {
        this.#done = () => resolve(performance.now())
        const text = `${key} did not reach every node`
        deadline = setTimeout(() => reject(new Error(text)), EVENT_WAIT_MS)
      })
    } finally {
      clearTimeout(deadline)
    }
  }
}

interface Delays {
  acknowledged: number[]
  last: number[]
}

async function propagate(arrivals: Arrivals, writer: Writer, puts: Iterable<Put>): Promise<Delays> {
  const delays: Delays = { acknowledged: [], last: [] }
  for (const put of puts) {
    const all = arrivals.of(put.key)
    const from = performance.now()
    await Promise.all([
      all.then((at) => delays.last.push(at - from)),
      writer.put(put).then(() => delays.acknowledged.push(performance.now() - from)),
    ])
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
  return delays
}

/** One put at a time, and from each until the last node of an idle fleet reports it. */
export async function measurePropagation(
  cluster: Cluster,
  { note, repetition }: Turn,
  puts: number,
): Promise<void> {
  const arrivals = new Arrivals(cluster.nodes)
  const end = await arrivals.open()
  const writer = await cluster.nodes.find(({ writable }) => writable)!.writer()
  await propagate(arrivals, writer, newPuts(`warm${repetition}-`, 30))
  const { result, window } = await metered(cluster.nodes, () =>
    propagate(arrivals, writer, newPuts(`p${repetition}-`, puts)),
  )
  await writer.close()
  end()
  const five = cluster.nodes.length === 5
  note('p50 to the last', 'ms', quantile(result.last, 0.5), five ? '≤ 3' : undefined)
  note('p99 to the last', 'ms', quantile(result.last, 0.99), five ? '≤ 10' : undefined)
  note('p50 to the acknowledgement', 'ms', quantile(result.acknowledged, 0.5))
  note('CPU of all per put', 'ms', (window.cpuSeconds * 1000) / puts)
}
