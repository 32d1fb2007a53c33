/**
 * The figures of `measurements/size.ts` for a large map, beside Redis, which reads its append-only file. Then the memory that small keys take after
 * a restart, above that of an empty daemon: the resident memory as it is, and the heap after a garbage collection.
 */
import type { Operation } from '../../../../src/api/daemon.ts'
import { bytes } from '../../../harness/daemons.ts'
import type { Workload } from '../bench-run.ts'
import { residentMiB } from '../machine.ts'
import { hearsay } from '../systems/hearsay.ts'
import type { HearsayNode } from '../systems/hearsay.ts'
import { allHold, newPuts, value } from '../systems/system.ts'
import { measureSize, rest } from '../measurements/size.ts'

const MiB = 1024 * 1024
const DAY_MS = 86_400_000
const COLLECTS_ON_SIGNAL = [
  'env',
  "NODE_OPTIONS=--expose-gc --import=data:text/javascript,process.on('SIGUSR2',()=>gc())",
]

interface Kind {
  name: string
  writes(key: Uint8Array): Operation[]
  goals?: { heap?: string; resident?: string }
}

const put = (key: Uint8Array) => ({ op: 'put', key, value: value(0, 16) }) as const

const KINDS: Kind[] = [
  { name: 'a string of 16 B', writes: (key) => [put(key)] },
  {
    name: 'with a fixed TTL',
    writes: (key) => [{ ...put(key), expiresAt: Date.now() + DAY_MS, fixed: true }],
  },
  {
    name: 'with a TTL that can be extended',
    writes: (key) => [{ ...put(key), expiresAt: Date.now() + DAY_MS }],
    goals: { heap: '≤ 400' },
  },
  {
    name: 'a hash of five fields of 20 B',
    writes: (key) =>
      [0, 1, 2, 3, 4].map((i) => ({
        op: 'hset',
        key,
        field: bytes(`field${i}`),
        value: value(i, 20),
      })),
    goals: { resident: '≤ 2500' },
  },
]

interface Memory {
  heap: number
  resident: number
}

async function memoryOf(node: HearsayNode): Promise<Memory> {
  await rest()
  const resident = residentMiB(node.pid) * MiB
  process.kill(node.pid, 'SIGUSR2')
  await rest()
  return { resident, heap: (await node.daemon.client.status()).memory.heapUsedBytes }
}

async function memoryPerKey(kind: Kind, keys: number): Promise<Memory> {
  function* writes(): Generator<Operation> {
    for (const { key } of newPuts('s', keys)) yield* kind.writes(bytes(key))
  }
  const cluster = await hearsay.open(1, {}, COLLECTS_ON_SIGNAL)
  try {
    const node = cluster.nodes[0]!
    const empty = await memoryOf(node)
    for await (const answer of node.daemon.client.write(writes())) {
      if ('error' in answer) throw answer.error
    }
    await node.stop()
    node.launch()
    await allHold([node], keys)
    const { heap, resident } = await memoryOf(node)
    return { heap: (heap - empty.heap) / keys, resident: (resident - empty.resident) / keys }
  } finally {
    await cluster.close()
  }
}

export const startWorkload: Workload = {
  id: 'start',
  title: 'cold start with a large map, and the memory of small keys',
  async run(bench) {
    const systems = [hearsay, ...bench.rivalsAmong('redis')]
    await measureSize(bench, systems, bench.size(30_000, 1_000_000))
    const keys = bench.size(5_000, 200_000)
    await bench.once(`${keys} keys`, hearsay, async ({ note }) => {
      for (const kind of KINDS) {
        const { heap, resident } = await memoryPerKey(kind, keys)
        note(`${kind.name}: heap`, 'B', heap, kind.goals?.heap)
        note(`${kind.name}: resident`, 'B', resident, kind.goals?.resident)
      }
    })
  },
}
